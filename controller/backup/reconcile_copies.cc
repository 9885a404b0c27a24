// SPDX-License-Identifier: Apache-2.0
//
// The rules of reconcile() for streams that a mirror has written (docs/formats/copies.md). A mirror gives a stream the
// segment numbers of its source, which a deleted stream of that name may have had too.
#include "common/base/text.h"
#include "common/model/copy.h"
#include "controller/backup/reconciler.h"

namespace millrace::controller::backup {

namespace {

// A store's clock dates a segment's last change, and a controller's clock the creation of a copy.
constexpr std::int64_t kClocksDifferMs = 3'600'000;

}  // namespace

std::vector<SegmentId> Reconciler::mirrored(const StreamName& name, const std::set<SegmentId>& ids) const {
    std::vector<SegmentId> some;
    for (const SegmentId id : ids) {
        if (segments_.at(segment_name(name, id)).is_mirrored) some.push_back(id);
    }
    return some;
}

// A snapshot that is older than the copy still has the deleted stream. Writers alone may have filled a segment of a
// finished copy too, but only after the copy's creation.
void Reconciler::drop_predecessor(const StreamName& name, const records::StreamRecord& record, std::uint32_t retired,
                                  std::set<SegmentId>& found) {
    if (record.copied_from().empty() || record.copied_from() == kUnknownSource || is_whole()) return;
    std::size_t dropped = 0;
    std::size_t doubted = 0;
    std::erase_if(found, [&](SegmentId id) {
        const auto segment = segments_.find(segment_name(name, id));
        const SegmentState& state = segment->second;
        if (std::cmp_greater_equal(id.number(), retired) || state.modified_ms <= 0) return false;
        const bool has_events = state.length > state.first_position();
        const bool is_older = state.modified_ms < record.created_ms();
        if (is_older && !state.is_mirrored && !is_replayed(segment->first)) {
            if (has_events) ++dropped;
            segments_.erase(segment);
            return true;
        }
        const bool may_be_older = !state.is_mirrored && state.modified_ms - kClocksDifferMs < record.created_ms();
        if (has_events && (is_older || may_be_older)) ++doubted;
        return false;
    });
    if (dropped > 0) {
        note("stream", name,
             "the recovery drops " + counted(dropped, "segment") +
                 " of a deleted stream of this name. If the nodes' clocks differed, events that writers added just "
                 "after the mirror may be among them");
    }
    if (doubted > 0) {
        note("stream", name,
             counted(doubted, "segment") +
                 " may have the events of a deleted stream of this name. Check them, or delete the stream and mirror "
                 "it again");
    }
}

// Whole logs are newer than the record. So a segment that lacks a completed change belongs to a later copy.
bool Reconciler::is_mirrored_again(const StreamName& name, const records::StreamRecord& record,
                                   const std::set<SegmentId>& found) const {
    if (!is_whole() || record.has_topic()) return false;
    const Result<StreamHistory> history = StreamHistory::read(copy_, name, record);
    if (!history) return false;
    const std::map<SegmentId, std::int64_t> readable = history->readable();
    // Only a scale and a truncation together, or a deletion, remove a current segment. A deletion seals all first.
    const auto is_gone = [&](const auto& one) { return !found.contains(store::to_segment(one).id); };
    const auto is_later = [&](SegmentId id) { return std::cmp_greater(id.epoch().number(), record.current().epoch()); };
    const auto is_open = [&](SegmentId id) { return !segments_.at(segment_name(name, id)).sealed; };
    if (record.state() != records::StreamRecord::CREATING &&
        std::ranges::any_of(record.current().segments(), is_gone) && std::ranges::none_of(found, is_later) &&
        std::ranges::any_of(found, is_open))
        return true;
    const bool has_truncated = !record.has_truncate() && record.state() != records::StreamRecord::CREATING;
    return std::ranges::any_of(mirrored(name, found), [&](SegmentId id) {
        const SegmentState& segment = segments_.at(segment_name(name, id));
        const auto head = readable.find(id);
        const bool is_before_head = head != readable.end() ? segment.start < head->second
                                                           : id.epoch() <= history->epoch() && segment.length > 0;
        const bool was_closed =
            record.state() == records::StreamRecord::SEALED || (!record.has_copy() && is_copy(segment.policy));
        return (has_truncated && is_before_head) || (was_closed && !segment.sealed);
    });
}

// The record of the copy is lost, so no mirror can go on with it.
void Reconciler::note_unfinished(const StreamName& name, const std::set<SegmentId>& ids) {
    const auto is_unfinished = [&](SegmentId id) {
        const SegmentState& segment = segments_.at(segment_name(name, id));
        return !segment.sealed && is_copy(segment.policy);
    };
    if (std::ranges::none_of(ids, is_unfinished)) return;
    note("stream", name,
         "it was a mirror stream, and now takes writers. Unless the mirror had finished, delete it, and mirror it "
         "again");
}

// Without whole logs, a mirror's segment with a used number may belong to a deleted stream or to a later one.
void Reconciler::doubt_mirrored(const StreamName& name, const std::set<SegmentId>& found,
                                const std::optional<StreamHistory>& history, std::uint32_t alive_from) {
    const auto is_used = [&](SegmentId id) { return history || std::cmp_less(id.number(), alive_from); };
    if (std::ranges::none_of(mirrored(name, found), is_used)) return;
    note("stream", name,
         "a mirror has written segments with the numbers of another stream of this name. If it did so after the "
         "copy of the metadata, its events are lost in whole or in part, unless --node-dir names all old disks");
}

// Only the finish gives the segments of a copy another policy. Writers may have added events since.
void Reconciler::follow_finish(const StreamName& name, records::StreamRecord& record, const std::set<SegmentId>& found,
                               std::uint32_t retired) {
    if (record.copy().finishing()) return;
    const auto is_finished = [&](SegmentId id) {
        const std::string segment = segment_name(name, id);
        // An older snapshot may still have the segments of a deleted stream.
        return !is_copy(segments_.at(segment).policy) &&
               (std::cmp_greater_equal(id.number(), retired) || is_replayed(segment));
    };
    if (std::ranges::any_of(found, is_finished)) {
        record.clear_copy();
        note("stream", name, "its mirror was finished after the copy of the metadata, so it takes writers");
    } else if (!is_whole()) {
        note("stream", name,
             "it is a mirror stream or topic, and may have gaps. If it was finished, finish it again with "
             "'millrace mirror --finish --source-lost'. Otherwise delete it, and mirror it again");
    }
}

}  // namespace millrace::controller::backup
