// SPDX-License-Identifier: Apache-2.0
//
// The part of Container that serves the moments of backups. To all others, a hold looks like a slow disk.
#include "common/base/binary.h"
#include "common/runtime/mutant.h"
#include "segmentstore/container/container.h"

namespace millrace::container {

namespace {

constexpr std::size_t kTailPageBytes = 1024 * 1024;
// Each entry may cost a round trip to a bookie.
constexpr std::uint64_t kTailPageEntries = 1024;

Error not_now(std::string why) { return {ErrorCode::kUnavailable, std::move(why)}; }

}  // namespace

Result<MomentCut> Container::prepare_moment(std::uint64_t moment) {
    if (stopped_ || !writer_) return not_now("it has stopped");
    if (!mover_.change_pins().pause(moment)) return not_now("too many backups are running");
    if (mover_.takes_snapshot()) return not_now("it is taking a snapshot");
    return MomentCut{};
}

Result<MomentCut> Container::hold_commits(std::uint64_t moment) {
    if (stopped_ || !writer_ || writer_->stopped()) return not_now("it has stopped");
    if (writer_->defers_reports()) return not_now("another backup holds it");
    const std::optional<Anchor>& anchor = mover_.anchored();
    if (mover_.takes_snapshot() || !mover_.change_pins().pin(moment, anchor.value_or(Anchor{})))
        return not_now("it has moved or waited too long since the attempt began");
    held_for_ = moment;
    return MomentCut{epoch(), committed(), log_.first(), writer_->defer_reports(kHoldMax),
                     anchor ? encode_anchor(*anchor) : Bytes{}};
}

Task<Result<MomentCut>> Container::release_commits(std::uint64_t moment) {
    MR_CO_TRY(const Gate::Pass pass, gate_.enter());
    const MomentCut shown{epoch(), committed()};
    if (writer_ && held_for_ == moment) writer_->resume_reports();
    // A new owner would have shown the entries that this one has held back. Only the log knows of it.
    if (!MR_MUTANT("moment.no_proof")) MR_CO_TRY_VOID(co_await prove_ownership());
    co_return shown;
}

Task<Result<MomentCut>> Container::read_tail(std::uint64_t moment, log::Index first, log::Index end) {
    MR_CO_TRY(const Gate::Pass pass, gate_.enter());
    ByteBuffer entries;
    log::Index index = first;
    for (; index < end && entries.size() < kTailPageBytes && index.number() - first.number() < kTailPageEntries;
         index = next(index)) {
        if (stopped_ || index < log_.first()) co_return not_now("its log no longer has entry " + to_string(index));
        MR_CO_TRY(const Bytes entry, co_await log_.read(index, 0, kMaxEntryBytes));
        LittleEndianWriter{entries}.u32(static_cast<std::uint32_t>(entry.size()));
        entries.append(entry.view());
    }
    if (index >= end && !stopped_) mover_.change_pins().resume(moment);
    co_return MomentCut{.first = first, .end = index, .data = Bytes{std::move(entries)}};
}

void Container::end_moment(std::uint64_t moment) {
    if (stopped_ || !writer_) return;
    if (held_for_ == moment) writer_->resume_reports();
    mover_.change_pins().end(moment);
}

}  // namespace millrace::container
