// SPDX-License-Identifier: Apache-2.0
#include "controller/retention/topic_visit.h"

#include <algorithm>
#include <utility>

#include "controller/retention/tail.h"
#include "controller/store/copied_ages.h"
#include "controller/store/topic_limits.h"
#include "controller/time/seek.h"

namespace millrace::controller::retention {

namespace {

// A partition that is younger than the cut has no end there.
std::int64_t end_at(const records::RetentionCutRecord& cut, std::size_t index) {
    return std::cmp_less(index, cut.ends_size()) ? cut.ends(static_cast<int>(index)) : kKeepAll;
}

bool shrinks_any(const std::vector<SizesToKeep>& sizes) {
    return std::ranges::any_of(sizes, [](const SizesToKeep& one) { return one.when_read.has_value(); });
}

}  // namespace

TopicVisit::TopicVisit(store::StreamStore& store, segments::Segments& segments, TopicFacts& source, Clock& clock,
                       const AgeClock& age_clock, const StreamName& name, const store::SharedStream& stream)
    : store_{store},
      segments_{segments},
      source_{source},
      clock_{clock},
      age_clock_{age_clock},
      name_{name},
      stream_{stream},
      record_{stream->record},
      cuts_{store, segments, clock, name, stream} {
    store::convert_limits(record_);
}

Task<Result<void>> TopicVisit::measure() {
    MR_CO_TRY_VOID(co_await cuts_.load());
    MR_CO_TRY(measured_, co_await describe([](std::size_t, Question& question) { question.set_with_offsets(true); }));
    for (std::size_t index = 0; index < measured_.size(); ++index) {
        const Facts& one = measured_[index];
        facts_.push_back(
            {.stable = one.stable(), .bytes = one.bytes() + cuts_.prelude_bytes_from(index, start(index))});
        if (one.stable() < one.end()) outcome_.may_change_unseen = true;
    }
    co_return ok();
}

std::int64_t TopicVisit::start(std::size_t index) const {
    const records::PartitionRecord& partition = cuts_.record_of(index);
    const std::int64_t start = measured_[index].start();
    return start == partition.first_offset() ? start - partition.prelude_bytes() : start;
}

std::vector<std::int64_t> TopicVisit::ends() const {
    std::vector<std::int64_t> ends;
    for (const Facts& one : measured_) ends.push_back(one.end());
    return ends;
}

std::int64_t TopicVisit::bytes() const {
    std::int64_t bytes = 0;
    for (const PartitionFacts& one : facts_) bytes += one.bytes;
    return bytes;
}

Task<Result<TopicVisit::Outcome>> TopicVisit::plan(TopicLimits limits, const Cuts& cuts,
                                                   std::vector<Choice::Release> readers,
                                                   records::StreamRecord& record) {
    if (limits.age_ms) MR_CO_TRY_VOID(co_await find_ages(kAgeSetting, *limits.age_ms, cuts));
    if (limits.max_age_ms) MR_CO_TRY_VOID(co_await find_ages(kMaxAgeSetting, *limits.max_age_ms, cuts));
    // A size for the whole topic needs exact sizes, which may take reads from long-term storage.
    if (bytes() > std::min(limits.topic_bytes.value_or(INT64_MAX), limits.max_bytes.value_or(INT64_MAX)))
        MR_CO_TRY_VOID(co_await find_bytes(&PartitionFacts::bytes, [this](std::size_t at) { return start(at); }));

    // An old mark still moves the head past segments that are empty, or that a reader group has held.
    const bool is_too_large = shrinks_any(sizes_to_keep(limits, facts_));
    bool has_marks = is_too_large;
    bool has_expired = false;
    for (std::size_t index = 0; const ChosenOffset& chosen : choose_offsets(limits, facts_)) {
        has_marks = has_marks || chosen.offset != kKeepAll;
        has_expired = chosen.offset > start(index++) || has_expired;
    }
    if (!has_marks) co_return outcome_;
    MR_CO_TRY_VOID(co_await find_readers(std::move(readers)));
    if (is_too_large || has_expired) co_await find_queues();
    if (is_too_large && limits.max_bytes && !subscribers_.empty()) {
        const auto first_unread = [this](std::size_t at) { return std::max(facts_[at].released, start(at)); };
        MR_CO_TRY_VOID(co_await find_bytes(&PartitionFacts::unread_bytes, first_unread));
    }
    MR_CO_TRY_VOID(co_await find_sizes(limits));

    const std::vector<ChosenOffset> chosen = choose_offsets(limits, facts_);
    CutFinder finder{store_, segments_, clock_, name_, stream_};
    co_await for_each([&](std::size_t index) -> Task<Result<void>> {
        const std::int64_t offset = co_await cuts_.event_begin(index, chosen[index].offset, finder);
        for (const Subscriber& one : subscribers_) {
            if (one.position && one.released[index] >= offset) cuts_.hold(index, *one.position);
            if (!chosen[index].is_held || one.released[index] != facts_[index].released) continue;
            if (!one.name.scope.empty()) outcome_.kept_for = one.name;
            if (!one.position) outcome_.may_change_unseen = true;
        }
        co_return co_await cuts_.take(index, offset, measured_[index].start());
    });
    if (finder.obstacle()) outcome_.obstacle = finder.obstacle();
    MR_CO_TRY_VOID(co_await cuts_.plan(record));
    co_return outcome_;
}

Task<Result<std::vector<TopicVisit::Facts>>> TopicVisit::describe(std::function<void(std::size_t, Question&)> fill) {
    records::PartitionsRequest request;
    std::vector<std::size_t> asked;
    for (std::size_t index = 0; index < cuts_.count(); ++index) {
        Question question;
        fill(index, question);
        if (question.ByteSizeLong() == 0) continue;
        question.set_segment(cuts_.segment_of(index));
        *request.add_questions() = std::move(question);
        asked.push_back(index);
    }
    std::vector<Facts> facts(cuts_.count());
    if (asked.empty()) co_return facts;
    MR_CO_TRY(const records::PartitionsReply reply, co_await source_.describe(std::move(request)));
    if (!reply.trouble().empty()) outcome_.obstacle = Error{ErrorCode::kUnavailable, reply.trouble()};
    for (int place = 0; const std::size_t index : asked) facts[index] = reply.facts(place++);
    co_return facts;
}

Task<void> TopicVisit::for_each(std::function<Task<Result<void>>(std::size_t)> work) {
    (void)co_await cuts_.for_each([&](std::size_t index) -> Task<Result<void>> {
        const Result<void> done = co_await work(index);
        if (done) co_return ok();
        outcome_.obstacle = done.error();
        // A timeout for each partition would hold up the whole round.
        co_return done.error().is(ErrorCode::kTimedOut) ? done : ok();
    });
}

// The recorded cuts tell ages by elapsed time. Only the records that they do not date depend on the wall clock: those
// that precede the limit, and those that a mirror has copied.
Task<Result<void>> TopicVisit::find_ages(const char* limit, std::int64_t age_ms, const Cuts& cuts) {
    const auto add_mark = [&](std::size_t index, std::int64_t offset) {
        facts_[index].ages.push_back({offset, age_ms});
    };
    const std::int64_t expired_ms = age_clock_.wall_ms_at_age(age_ms);
    const bool may_be_old = expired_ms > record_.created_ms();
    // A stream's age counts from the moment when it was set, and such a limit goes on doing so.
    const bool reaches_back = expired_ms > 0 && !store::is_carried_over(record_.topic(), limit);
    std::vector<std::int64_t> undated(cuts_.count(), kKeepAll);  // the wall clock decides below these offsets

    const auto aged = std::find_if(cuts.rbegin(), cuts.rend(), [&](const records::RetentionCutRecord& cut) {
        return age_clock_.now_ms() - age_clock_.time_ms(cut) >= age_ms;
    });
    if (aged != cuts.rend() && aged->ends().empty()) {
        // Its positions do not date the aborted records behind them, so the wall clock must agree.
        MR_CO_TRY(const stream::Cut place, co_await store::accepted_cut(store_, name_, stream_, aged->cut()));
        co_await for_each([&](std::size_t index) -> Task<Result<void>> {
            MR_CO_TRY(undated[index], co_await cuts_.offset_at(index, place, facts_[index].stable));
            add_mark(index, std::min(undated[index], cuts_.record_of(index).first_offset()));
            co_return ok();
        });
    }
    const auto first = std::find_if(cuts.rbegin(), cuts.rend(), [](const auto& cut) { return cut.is_first(); });
    for (std::size_t index = 0; index < cuts_.count(); ++index) {
        if (aged != cuts.rend()) add_mark(index, end_at(*aged, index));
        if (!reaches_back) continue;
        if (first != cuts.rend()) undated[index] = std::max(undated[index], end_at(*first, index));
        const auto& copied = record_.topic().copied_ages();
        if (const std::int64_t offset = store::copied_before(copied, index, expired_ms); offset > 0)
            add_mark(index, offset);
        if (store::copied_before(copied, index, INT64_MAX) > measured_[index].start()) outcome_.ages_unseen = true;
    }
    if (reaches_back && record_.topic().has_prelude()) {
        outcome_.ages_unseen = true;
        if (may_be_old) co_await find_ages_in_prelude(age_ms);
    }

    const auto ask = [&](std::size_t index, Question& question) {
        const bool has_undated = undated[index] > measured_[index].start();
        const bool has_copied = reaches_back && cuts_.record_of(index).copied_end() > measured_[index].start();
        if (has_undated && may_be_old) question.add_stored_before(expired_ms);
        if (has_copied) question.add_stamped_before(expired_ms);
        if (has_undated || has_copied) outcome_.ages_unseen = true;
    };
    MR_CO_TRY(const std::vector<Facts> found, co_await describe(ask));
    for (std::size_t index = 0; index < found.size(); ++index) {
        for (const std::int64_t offset : found[index].stored_before()) {
            if (offset > 0) add_mark(index, std::min(offset, undated[index]));
        }
        for (const std::int64_t offset : found[index].stamped_before()) {
            if (offset > 0) add_mark(index, std::min(offset, cuts_.record_of(index).copied_end()));
        }
    }
    co_return ok();
}

Task<void> TopicVisit::find_ages_in_prelude(std::int64_t age_ms) {
    const Result<stream::Cut> cut = co_await time::cut_at(
        store_, segments_, name_, stream_, age_clock_.wall_ms_at_age(age_ms), Deadline::after(clock_, kQueryTimeout));
    if (!cut) outcome_.obstacle = cut.error();
    for (std::size_t index = 0; cut && index < cuts_.count(); ++index) {
        if (cuts_.record_of(index).first_offset() > 0)
            facts_[index].ages.push_back({cuts_.prelude_offset_at(index, *cut), age_ms});
    }
}

void TopicVisit::add_subscriber(Subscriber subscriber) {
    for (std::size_t index = 0; index < facts_.size(); ++index)
        facts_[index].released = std::min(facts_[index].released, subscriber.released[index]);
    subscribers_.push_back(std::move(subscriber));
}

Task<Result<void>> TopicVisit::find_readers(std::vector<Choice::Release> readers) {
    for (Choice::Release& reader : readers) {
        Result<stream::Cut> place = cuts_.head();
        if (reader.cut.segments_size() > 0) place = co_await store::find_cut(store_, name_, stream_, reader.cut);
        // An invalid cut belongs to an earlier stream of this name, and a truncated one lies far before the head.
        if (!place && (place.error().is(ErrorCode::kInvalidArgument) || place.error().is(ErrorCode::kTruncated)))
            place = cuts_.head();
        if (!place) co_return place.error();
        std::vector<std::int64_t> released(cuts_.count(), kKeepAll);
        co_await for_each([&](std::size_t index) -> Task<Result<void>> {
            MR_CO_TRY(released[index], co_await cuts_.offset_at(index, *place, facts_[index].stable, true));
            co_return ok();
        });
        add_subscriber({std::move(reader.group), std::move(released), std::move(*place)});
    }
    co_return ok();
}

Task<void> TopicVisit::find_queues() {
    const std::vector<std::int64_t> none(cuts_.count(), kKeepAll);
    const Result<records::KafkaGroups> found = co_await source_.find_queues(name_.scope, record_.topic().id());
    if (!found) {
        // Any record may be unfinished, so only "at most" can delete.
        outcome_.obstacle = Error{found.error()}.while_doing("looking for queues that subscribe");
        co_return add_subscriber({{}, none, std::nullopt});
    }
    for (const records::KafkaGroup& group : found->groups()) {
        std::vector<std::int64_t> released = none;
        for (const records::KafkaGroup::Topic& topic : group.topics()) {
            for (const records::KafkaGroup::Partition& one : topic.partitions()) {
                if (std::cmp_less(one.index(), released.size()) && one.index() >= 0)
                    released[static_cast<std::size_t>(one.index())] = one.offset();
            }
        }
        add_subscriber({{group.scope(), group.id()}, std::move(released), std::nullopt});
    }
}

Task<Result<void>> TopicVisit::find_bytes(std::int64_t PartitionFacts::* bytes,
                                          std::function<std::int64_t(std::size_t)> offset) {
    // A partition that has lost no record has the measured size.
    const auto ask = [&](std::size_t index, Question& question) {
        if (offset(index) > cuts_.record_of(index).first_offset()) question.add_sizes_from(offset(index));
    };
    MR_CO_TRY(const std::vector<Facts> found, co_await describe(ask));
    for (std::size_t index = 0; index < found.size(); ++index) {
        const auto& sizes = found[index].sizes_from();
        facts_[index].*bytes =
            sizes.empty() ? measured_[index].bytes() + cuts_.prelude_bytes_from(index, offset(index)) : sizes[0];
    }
    co_return ok();
}

Task<Result<void>> TopicVisit::find_sizes(const TopicLimits& limits) {
    std::vector<std::vector<std::int64_t>> asked(cuts_.count());
    const std::vector<SizesToKeep> sizes = sizes_to_keep(limits, facts_);
    const auto ask = [&](std::size_t index, Question& question) {
        for (const std::optional<std::int64_t>& bytes : {sizes[index].when_read, sizes[index].at_most}) {
            if (!bytes) continue;
            const std::int64_t lacking = *bytes - measured_[index].bytes();
            const std::int64_t first_offset = cuts_.record_of(index).first_offset();
            if (start(index) < first_offset)
                facts_[index].sizes.push_back(
                    {lacking > 0 ? cuts_.prelude_offset_leaving(index, lacking) : first_offset, *bytes});
            if (lacking < 0) question.add_leaving(asked[index].emplace_back(*bytes));
        }
    };
    MR_CO_TRY(const std::vector<Facts> found, co_await describe(ask));
    for (std::size_t index = 0; index < found.size(); ++index) {
        for (int place = 0; const std::int64_t bytes : asked[index]) {
            const std::int64_t offset = place < found[index].leaving_size() ? found[index].leaving(place++) : 0;
            if (offset > 0) facts_[index].sizes.push_back({offset, bytes});
        }
    }
    if (!shrinks_any(sizes)) co_return ok();
    MR_CO_TRY(const auto least, co_await find_reach(kWholeSizeSetting, limits.topic_bytes));
    MR_CO_TRY(const auto most, co_await find_reach(kMaxSizeSetting, limits.max_bytes));
    for (std::size_t index = 0; index < sizes.size(); ++index) {
        for (OffsetMark& mark : facts_[index].sizes) {
            const bool is_forced = mark.amount == sizes[index].at_most;
            if (!is_forced && mark.amount == limits.partition_bytes) continue;
            mark.offset = std::min(mark.offset, (is_forced || !limits.topic_bytes ? most : least)[index]);
        }
    }
    co_return ok();
}

// A stream's size counts only values, and takes the oldest first, so the same number can keep far more there.
Task<Result<std::vector<std::int64_t>>> TopicVisit::find_reach(const char* limit, std::optional<std::int64_t> bytes) {
    const std::vector<std::int64_t> none(cuts_.count(), kKeepAll);
    if (!bytes || !store::is_carried_over(record_.topic(), limit)) co_return std::vector(cuts_.count(), INT64_MAX);
    MR_CO_TRY(const Tail tail, co_await find_tail(store_, segments_, clock_, name_, stream_, std::nullopt));
    MR_CO_TRY(const stream::Cut end, co_await store::accepted_cut(store_, name_, stream_, tail.cut));
    CutFinder finder{store_, segments_, clock_, name_, stream_};
    MR_CO_TRY(const std::int64_t stored, co_await finder.bytes_between(cuts_.head(), end));
    const std::int64_t aim = stored - *bytes;
    if (aim <= 0) co_return none;
    // A stream takes a part of a second from all its segments. Here some keep theirs, so the others would pay again in
    // each round.
    const Drop drop{.aim = aim, .low = aim, .high = aim, .limit = aim, .takes_whole_seconds = true};
    MR_CO_TRY(const stream::Cut cut, co_await finder.after(cuts_.head(), end, drop));
    if (finder.obstacle()) outcome_.obstacle = finder.obstacle();
    std::vector<std::int64_t> offsets = none;
    co_await for_each([&](std::size_t index) -> Task<Result<void>> {
        MR_CO_TRY(offsets[index], co_await cuts_.offset_at(index, cut, facts_[index].stable));
        co_return ok();
    });
    // A mirror's records have arrived in another order than at its source, so they go only all together.
    for (std::size_t index = 0; index < offsets.size(); ++index) {
        if (std::max(offsets[index], start(index)) < cuts_.record_of(index).copied_end()) co_return none;
    }
    co_return offsets;
}

}  // namespace millrace::controller::retention
