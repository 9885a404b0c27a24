// SPDX-License-Identifier: Apache-2.0
//
// The part of Mover that flushes and erases on request, and that takes snapshots for compaction.
#include <algorithm>

#include "common/runtime/mutant.h"
#include "segmentstore/tiering/mover.h"

namespace millrace::tiering {

Ticket Mover::flush(bool erases) {
    flush_through_ = parts_.table.committed();
    if (erases) erase_through_ = flush_through_;
    // A backup begins with a flush, and would have to copy each rewritten object a second time.
    if (!erases) steps_.postpone_compression(options_.grace);
    retry_soon_ = true;
    wake_.notify_all();
    return {flush_through_, erases};
}

Pins& Mover::change_pins() {
    if (snapshots_.late_removal() && anchored()) removals_due_ = true;
    wake_.notify_all();
    return snapshots_.pins();
}

void Mover::note_wishes() {
    if (parts_.table.cursor().lsn < flush_through_)
        tier_now_ = true;
    else if (is_flushing())
        snapshot_due_ = true;
    // The marks wait for the flush, because a window can still take dead bytes from a merged source.
    if (marked_through_ < erase_through_ && marked_through_ < snapshots_.truncated_through()) {
        marked_through_ = snapshots_.truncated_through();
        if (!MR_MUTANT("compaction.erase_without_marks")) compactor_.erase_now();
        erasing_ = removals_due_ = true;
    }
    if (snapshot_due_) return;
    // No window follows in a quiet container, so dead objects need a snapshot of their own.
    const bool is_quiet = untiered_bytes_ == 0 && parts_.clock.now() >= proved_at_ + options_.max_age;
    if (parts_.table.rearranged() > snapshots_.anchored_lsn() ||
        ((is_quiet || erasing_) && snapshots_.awaits_proof())) {
        snapshot_due_ = snapshot_postponed_ = true;
    } else if (compactor_.is_idle()) {
        erasing_ = false;
    }
}

std::string Mover::missing(const Ticket& ticket) const {
    if (parts_.storage == nullptr) return "there is no long-term storage";
    const auto because = [this](std::string what, const std::string& cause) {
        if (parts_.container.stopped()) return what + "; the container has stopped";
        if (parts_.container.full()) return what + "; the log is full";
        return cause.empty() ? what : what + "; " + cause;
    };
    if (snapshots_.truncated_through() < ticket.lsn || (ticket.erases && marked_through_ < ticket.lsn))
        return because("the log has not yet moved to long-term storage", trouble());
    if (!ticket.erases) return {};
    constexpr std::size_t kNamedMax = 3;
    std::size_t count = 0;
    std::string names;
    for (const auto& [id, object] : parts_.table.objects().objects()) {
        if (object.dirty_since_ms == container::ObjectTable::kEraseNow && ++count <= kNamedMax)
            names += (count > 1 ? ", " : "") + steps_.name_of(id).to_string();
    }
    if (count == 0) return {};
    if (count > kNamedMax) names += " and " + std::to_string(count - kNamedMax) + " more";
    const std::string cause = trouble().empty() ? compactor_.trouble() : trouble();
    return because((count == 1 ? "dead bytes remain in object " : "dead bytes remain in objects ") + names, cause);
}

}  // namespace millrace::tiering
