// SPDX-License-Identifier: Apache-2.0
//
// Fuzzes snapshots, their anchors and shelves. The caller verifies a body's checksum, so every input reaches the
// decoder.
#include <algorithm>

#include "segmentstore/state/past_peaks.h"
#include "segmentstore/state/shelf_format.h"
#include "segmentstore/state/shelves.h"
#include "segmentstore/state/snapshot.h"
#include "tests/fuzz/allocation_bound.h"
#include "tests/fuzz/entries.h"
#include "tests/fuzz/input.h"

namespace millrace::fuzz {
namespace {

using container::Snapshot;

ByteBuffer encoded_body(const Snapshot& snapshot) {
    ByteBuffer body;
    container::encode_snapshot_head(snapshot.head, body);
    for (const auto& segment : snapshot.segments)
        container::encode_snapshot_segment(segment, body, snapshot.head.version);
    for (const auto& object : snapshot.objects) container::encode_snapshot_object(object, body);
    if (snapshot.head.version >= container::kPartedSnapshotVersion)
        container::encode_snapshot_parts(snapshot.parts, body);
    return body;
}

void check_snapshot_body(ByteView bytes) {
    const auto decoded = container::decode_snapshot(own_buffer(bytes).view());
    if (!decoded) {
        check_refusal(decoded.error());
        return;
    }
    MR_CHECK(decoded->head.segments == decoded->segments.size() && decoded->head.objects == decoded->objects.size());
    if (decoded->head.version >= container::kCompactedSnapshotVersion)
        MR_CHECK(std::ranges::equal(encoded_body(*decoded), bytes));
    container::PastDigests digests;
    for (const container::SnapshotSegment& row : decoded->segments) {
        if (const Result<void> restored = restore_peaks(row, digests); !restored) check_refusal(restored.error());
    }
}

void check_shelves(ByteView bytes) {
    const Bytes own{own_buffer(bytes)};
    if (const auto shelves = container::Shelves::decode(own.view())) {
        MR_CHECK(shelves->encode() == as_text(bytes));
    } else {
        check_refusal(shelves.error());
    }
    if (const auto directory = container::ShelfDirectory::decode(own)) {
        MR_CHECK(directory->find("s/t/0.#epoch.0").size() <= bytes.size());
    } else {
        check_refusal(directory.error());
    }
    if (const auto rows = container::decode_shelf_page(own.view())) {
        for (const auto& [row, size] : *rows) MR_CHECK(container::encode_shelf_row(row).bytes.size() == size);
    } else {
        check_refusal(rows.error());
    }
}

}  // namespace

void snapshot(ByteView input) {
    const AllocationBound bound{64 * 1024 + 32 * input.size()};
    check_snapshot_body(input);
    check_shelves(input);
    const ByteBuffer own = own_buffer(input);
    if (const auto anchor = container::decode_anchor(own.view())) {
        MR_CHECK(std::ranges::equal(container::encode_anchor(*anchor).view(), own));
    } else {
        check_refusal(anchor.error());
    }
    if (const auto end = container::decode_snapshot_end(own.view())) {
        const ByteBuffer again = container::encode_snapshot_end(end->first, end->second);
        MR_CHECK(std::ranges::equal(again, own.view().first(again.size())));
    } else {
        check_refusal(end.error());
    }
}

}  // namespace millrace::fuzz
