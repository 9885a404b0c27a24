// SPDX-License-Identifier: Apache-2.0
//
// Fuzzes the copy of a cluster's metadata, the recovery that interprets its records, and the tails of a backup.
#include <algorithm>

#include "common/base/crc32c.h"
#include "common/sim/world.h"
#include "controller/backup/metadata_copy.h"
#include "controller/backup/reconcile.h"
#include "server/recovery/tail_part.h"
#include "tests/fuzz/entries.h"
#include "tests/fuzz/input.h"

namespace millrace::fuzz {
namespace {

void check_copy(ByteView bytes) {
    using namespace controller::backup;
    const Result<MetadataCopy> copy = decode_copy(bytes);
    if (!copy) return check_refusal(copy.error());
    MR_CHECK(std::ranges::equal(encode_copy(*copy), bytes));
    sim::World world{1};
    SegmentStates segments{{"s/t/0.#epoch.0", {.length = 10}}, {"s/t/7.#epoch.3", {.length = 10}}};
    const Result<Reconciled> reconciled = reconcile(copy->nodes, segments, world.add_node("tool").runtime().random, 1);
    MR_CHECK(reconciled || reconciled.error().is(ErrorCode::kUnsupported));
}

}  // namespace

void metadata_copy(ByteView input) {
    ByteBuffer bytes = own_buffer(input);
    check_copy(bytes);
    for (const Bytes& part : {Bytes::copy_of(input), recovery::encode_tail_part("part", input)}) {
        if (const auto entries = recovery::decode_tail_part("part", part); !entries) check_refusal(entries.error());
    }
    if (bytes.size() < 4) return;
    overwrite(bytes, bytes.size() - 4, crc32c(bytes.view().first(bytes.size() - 4)));
    check_copy(bytes);
}

}  // namespace millrace::fuzz
