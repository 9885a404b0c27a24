// SPDX-License-Identifier: Apache-2.0
#include "segmentstore/state/past_peaks.h"

#include <algorithm>
#include <utility>

#include "common/base/binary.h"
#include "common/base/error_reasons.h"

namespace millrace::container {

namespace {

constexpr std::uint8_t kPeaksVersion = 1;
constexpr TimeIndex::Mark kUnknownPeak{-1, 0};

}  // namespace

void add_peaks_part(const PastDigests& digests, SnapshotSegment& row) {
    if (row.past.empty()) return;
    ByteBuffer bytes;
    LittleEndianWriter out{bytes};
    out.u8(kPeaksVersion);
    for (const PastRun& run : row.past) {
        const PastDigest* const digest = digests.find(row.key, run);
        const TimeIndex::Mark peak = digest != nullptr ? digest->peak : kUnknownPeak;
        out.i64(peak.second);
        out.i64(peak.end);
    }
    row.parts.push_back({kPeaksRowPart, std::string{as_text(bytes)}});
}

Result<void> restore_peaks(const SnapshotSegment& row, PastDigests& digests) {
    const auto part = std::ranges::find(row.parts, kPeaksRowPart, &SnapshotPart::type);
    if (part == row.parts.end()) return ok();
    const auto what = [&row] { return "the peaks of segment '" + row.name + "'"; };
    LittleEndianReader in{as_bytes(part->bytes)};
    const std::uint8_t version = in.u8();
    if (version > kPeaksVersion) return Error{ErrorCode::kUnsupported, kNewerVersionWrote + what()};
    if (version == 0) in.fail();
    for (const PastRun& run : row.past) {
        PastDigest digest{{in.i64(), in.i64()}, std::nullopt};
        if (digest.peak == kUnknownPeak) continue;
        if (digest.peak.second < 0 || digest.peak.end < 0 || digest.peak.end > run.times_end) in.fail();
        if (in.failed()) break;
        if (run.attributes == 0) digest.filter.emplace();
        digests.put(row.key, run, std::move(digest));
    }
    if (in.failed() || in.remaining() > 0) return Error{ErrorCode::kCorrupt, what() + " in the snapshot are damaged"};
    return ok();
}

}  // namespace millrace::container
