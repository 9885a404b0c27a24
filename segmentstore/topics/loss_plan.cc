// SPDX-License-Identifier: Apache-2.0
#include "segmentstore/topics/loss_plan.h"

#include <algorithm>
#include <map>
#include <set>
#include <utility>

#include "common/telemetry/log.h"
#include "segmentstore/container/borders.h"
#include "segmentstore/container/transient.h"
#include "segmentstore/topics/resumption.h"
#include "segmentstore/topics/transactions.h"

namespace millrace::topics {

using container::Loss;

namespace {

constexpr std::size_t kPlanAhead = 256 * 1024;

// Returns the remedy if readers of this segment cannot skip a loss, or else null.
const char* other_remedy(const container::Segment& segment) {
    if (container::is_internal_name(segment.name))
        return segment.topic || segment.name.ends_with(" kafka-groups") ? nullptr : "delete the tables that fail";
    const bool will_move =
        container::is_transient(segment.name) || segment.name.find("#transaction.") != std::string::npos;
    return will_move ? "end the transaction first" : nullptr;
}

// Plans the losses of one segment. Each step sees the results of the earlier ones as if they were accepted.
class SegmentPlan {
public:
    SegmentPlan(container::Container& container, SegmentHandle segment)
        : container_{container}, segment_{std::move(segment)}, all_{container.losses(segment_->key)} {}

    // Call this for each damaged range, in order.
    Task<Result<void>> cover(std::int64_t begin, std::int64_t end) {
        while ((begin = all_.first_kept(std::max(begin, segment_->committed.start_offset))) < end) {
            const Loss* const later = all_.next(begin);
            const std::int64_t until = later != nullptr ? std::min(end, later->from.stored.number()) : end;
            MR_CO_TRY(const Loss loss, co_await (segment_->topic ? frames_around(begin, until)
                                                                 : borders_.loss_around(begin, until, all_)));
            // Otherwise a recovery from the storage could end the segment inside the loss, and hide new events.
            if (loss.to.stored.number() > segment_->tiered.end()) {
                container_.tier_now();
                co_return Error{ErrorCode::kUnavailable, "the events behind a loss are not yet in long-term storage"};
            }
            all_.add(loss);
            planned_.push_back(loss);
        }
        co_return ok();
    }

    Task<Result<void>> add_to(LossPlan& plan) {
        for (const Loss& loss : planned_) {
            std::string line = container_.scrubber().title_of(segment_->name) + ": bytes " +
                               to_string(loss.from.event) + " to " + to_string(loss.to.event);
            if (segment_->topic) {
                line += ", offsets " + to_string(loss.from.offset) + " to " + to_string(loss.to.offset);
                MR_CO_TRY(const std::vector<Loss> aborted, co_await aborted_in(loss));
                for (const Loss& batches : aborted) all_.add(plan.losses.emplace_back(batches));
                if (!aborted.empty())
                    line += ", and transactions that count as aborted from offset " +
                            to_string(aborted[0].from.offset) + " to " + to_string(aborted.back().to.offset);
            }
            plan.losses.push_back(loss);
            plan.lines.push_back(std::move(line));
        }
        co_return ok();
    }

private:
    StoredFrames open_frames() const { return {container_, segment_, kPlanAhead, &all_}; }

    Task<Result<Loss>> frames_around(std::int64_t begin, std::int64_t end) {
        StoredFrames frames = open_frames();
        const StoredPosition damaged{begin};
        MR_CO_TRY(const auto spans, co_await spans_of(frames, damaged, damaged + 1));
        TopicPlace from = std::ranges::max(spans.front().begin, frames.state().start.frame, {}, &TopicPlace::stored);
        for (FrameHead head; from.stored < damaged; from = container::place_after(from, head)) {
            Result<void> loaded = ok();
            while (loaded && !frames.head(from, head)) loaded = co_await frames.load();
            // Only a head that reaches into the damage may fail.
            if (!loaded && !(loaded.error().is(ErrorCode::kCorrupt) &&
                             damaged - from.stored < std::int64_t{container::kFrameHeadBytesMax}))
                co_return loaded.error();
            if (!loaded || from.stored + head.stored_bytes > damaged) break;
        }
        MR_CO_TRY(const TopicPlace known, co_await next_known_place(frames, StoredPosition{end}));
        MR_CO_TRY(auto likely, co_await borders_.guesses(end, known.stored.number(), from.stored.number()));
        MR_CO_TRY(const TopicPlace to, co_await count_back(frames, std::move(likely), known));
        co_return Loss{segment_->key, from, to.event >= from.event && to.offset >= from.offset ? to : known};
    }

    // Returns the earlier batches of the transactions whose abort lies in the loss. Consumers would take them for
    // committed. A mark names the first batch of each such transaction; in doubt, a lost end counts as an abort.
    Task<Result<std::vector<Loss>>> aborted_in(Loss loss) {
        StoredFrames frames = open_frames();
        MR_CO_TRY(const auto spans, co_await spans_of(frames, loss.from.stored, loss.to.stored));
        std::set<StoredPosition> firsts;
        bool is_in_doubt = false;
        for (const container::IndexMark& span : spans) {
            if (span.aborted_from >= loss.from.stored || (!span.has_index() && span.begin.stored < loss.from.stored))
                continue;
            firsts.insert(span.aborted_from);
            is_in_doubt = is_in_doubt || span.has_index();
        }
        std::vector<Loss> aborted;
        if (firsts.empty()) co_return aborted;

        std::map<std::int64_t, std::vector<Loss>> unended;  // runs of batches, by producer
        MR_CO_TRY(TopicPlace place, co_await find_place(frames, *firsts.begin()));
        for (FrameHead head; place.stored < loss.from.stored; place = container::place_after(place, head)) {
            while (!frames.head(place, head)) MR_CO_TRY_VOID(co_await frames.load());
            if (head.type == TopicFrame::kEnd) unended.erase(head.producer.id);
            if (!head.is_transactional()) continue;
            std::vector<Loss>& runs = unended[head.producer.id];
            if (runs.empty() || runs.back().to != place) runs.push_back({segment_->key, place, place, true});
            runs.back().to = container::place_after(place, head);
        }
        const auto spare = [&unended](std::int64_t producer, StoredPosition first) {
            std::erase_if(unended[producer], [first](const Loss& run) { return run.from.stored >= first; });
        };
        if (segment_->committed.deleted) co_return aborted;
        for (const auto& [producer, open] : partition_of(container_, *segment_).transactions) {
            if (const auto* const part = open.part_in(segment_->key)) spare(producer, part->first);
        }
        const EndSearch::Visit spare_committed = [&spare](const TopicPlace& at, const FrameHead& commit) {
            spare(commit.producer.id, container::WantedEnds::first_batch(at, commit));
        };
        for (EndSearch search{frames, {true, loss.to.stored, loss.from.stored}}; !search.run(spare_committed);)
            MR_CO_TRY_VOID(co_await frames.load());
        const auto is_first = [&firsts](const Loss& run) { return firsts.contains(run.from.stored); };
        // A first batch that is truncated or lost does not show its producer.
        std::ptrdiff_t shown = 0;
        for (const auto& [producer, runs] : unended) shown += std::ranges::count_if(runs, is_first);
        is_in_doubt = is_in_doubt || shown < std::ssize(firsts);
        for (const auto& [producer, runs] : unended)
            aborted.insert(aborted.end(), is_in_doubt ? runs.begin() : std::ranges::find_if(runs, is_first),
                           runs.end());
        std::ranges::sort(aborted, {}, [](const Loss& run) { return run.from.stored; });
        co_return aborted;
    }

    container::Container& container_;
    const SegmentHandle segment_;
    container::Borders borders_{container_, segment_};
    container::Losses all_;
    std::vector<Loss> planned_;
};

}  // namespace

Task<Result<LossPlan>> plan_losses(container::Container& container) {
    LossPlan plan;
    for (const container::ObjectId id : container.scrubber().others())
        plan.refusals.push_back("object " + tiering::object_name(container.id(), id).to_string() + " cannot be read");
    const std::vector<tiering::DamagedExtent> damaged = container.scrubber().extents();
    for (auto next = damaged.begin(); next != damaged.end();) {
        const tiering::DamagedExtent& first = *next;
        std::vector<std::pair<std::int64_t, std::int64_t>> ranges;
        for (; next != damaged.end() && next->key == first.key; ++next) {
            if (ranges.empty() || ranges.back().second != next->extent.offset)
                ranges.emplace_back(next->extent.offset, 0);
            ranges.back().second = next->extent.end();
        }
        while (container.must_recall(first.segment, {})) MR_CO_TRY_VOID(co_await container.recall(first.segment, {}));
        SegmentHandle segment = container.find(first.key);
        if (!segment) segment = container.find(first.segment);
        if (!segment || segment->key != first.key) continue;
        if (const char* const remedy = other_remedy(*segment)) {
            plan.refusals.push_back(container.scrubber().title_of(segment->name) + " is damaged, so " + remedy);
            continue;
        }
        SegmentPlan its_plan{container, segment};
        for (const auto& [begin, end] : ranges) MR_CO_TRY_VOID(co_await its_plan.cover(begin, end));
        MR_CO_TRY_VOID(co_await its_plan.add_to(plan));
    }
    co_return plan;
}

Task<Result<void>> accept_losses(container::Container& container, LossPlan plan) {
    const Error refused{ErrorCode::kUnavailable, "the container's log is full, or the container has stopped"};
    if (container.refusal()) co_return refused;
    const auto is_of_groups = [&container](const Loss& loss) {
        const SegmentHandle segment = container.find(loss.segment);
        return segment && !segment->topic && container::is_internal_name(segment->name);
    };
    if (std::ranges::any_of(plan.losses, is_of_groups)) {
        (void)container.remove(container::kDoubtNote);
        (void)container.create_internal(container::kDoubtNote);
    }
    for (const Loss& loss : plan.losses) (void)container.create_internal(container::note_of(loss));
    if (!co_await container.wait_settled(container.fact(container.admitted()))) co_return refused;
    for (const std::string& line : plan.lines) MR_LOG_WARN("an operator has accepted a loss", {"loss", line});
    co_return ok();
}

}  // namespace millrace::topics
