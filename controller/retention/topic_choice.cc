// SPDX-License-Identifier: Apache-2.0
#include "controller/retention/topic_choice.h"

#include <algorithm>
#include <array>
#include <numeric>

#include "controller/retention/tail.h"
#include "controller/store/copied_ages.h"
#include "controller/store/topics.h"
#include "controller/time/seek.h"

namespace millrace::controller::retention {

namespace {

constexpr std::chrono::seconds kPreludeSeekTimeout{30};

void combine(std::vector<Reach>& reaches, void (Reach::*how)(const Reach&), const std::vector<Reach>& others) {
    for (std::size_t index = 0; index < reaches.size(); ++index) (reaches[index].*how)(others[index]);
}

// A partition that is younger than the cut has no end there.
std::int64_t end_at(const records::RetentionCutRecord& cut, std::size_t index) {
    return std::cmp_less(index, cut.ends_size()) ? cut.ends(static_cast<int>(index)) : -1;
}

// The size to which the largest partitions shrink, so that all together keep `bytes`.
std::int64_t common_size(std::vector<std::int64_t> sizes, std::int64_t bytes) {
    std::ranges::sort(sizes);
    for (auto others = std::ssize(sizes); const std::int64_t size : sizes) {
        const std::int64_t level = bytes / others-- + 1;
        if (size >= level) return level;
        bytes -= size;
    }
    return INT64_MAX;
}

}  // namespace

TopicChoice::TopicChoice(const Choice& whole, segments::Segments& segments, Clock& clock, PartitionCuts& partitions,
                         Ages ages)
    : whole_{whole},
      segments_{segments},
      clock_{clock},
      partitions_{partitions},
      ages_{std::move(ages)},
      topic_{whole.stream->record.topic()},
      count_{partitions.partitions().size()} {}

Task<Result<TopicChoice::Outcome>> TopicChoice::run(std::vector<Choice::Release> releases) {
    const stream::RetentionPolicy& policy = whole_.policy;
    const bool by_time = policy.by == stream::RetentionPolicy::By::kTime;
    Reaches wanted(count_);
    Reaches forced(count_);  // by the bound "at most"
    const bool limits_wait = policy.most > 0 && policy.least > 0 && !releases.empty();
    is_levelled_ = co_await needs_levels();
    const bool levels_unread = limits_wait && !by_time && is_levelled_;
    if (policy.most > 0 && (policy.least <= 0 || limits_wait) && !levels_unread) {
        // With the smallest "at least", a stream gives up all released records before it counts the excess.
        const stream::RetentionPolicy at_most{
            .by = policy.by, .least = limits_wait ? 1 : 0, .most = std::max(policy.most, policy.least)};
        auto bound =
            by_time ? by_age(stream::cut_for_maximum(policy, ages_.marks, whole_.end)) : as_stream(at_most, releases);
        MR_CO_TRY(forced, co_await std::move(bound));
    }
    if (by_time) {
        MR_CO_TRY(wanted, co_await by_wall_time());
    }
    if (policy.least > 0) {
        auto bound = by_time ? by_age(stream::newest_that_leaves(policy, ages_.marks, whole_.end, policy.least))
                             : by_size(policy);
        MR_CO_TRY(const Reaches allowed, co_await std::move(bound));
        combine(wanted, &Reach::widen, allowed);
    } else {
        combine(wanted, &Reach::widen, forced);
        forced = wanted;
    }
    if (const auto size_limit = store::size_limit(whole_.stream->record)) {
        MR_CO_TRY(const Reaches excess, co_await by_size(*size_limit));
        combine(wanted, &Reach::widen, excess);
    }
    // An open transaction stays whole.
    for (std::size_t index = 0; index < count_; ++index) wanted[index].narrow({partitions_.partitions()[index].stable});
    if (levels_unread && !std::ranges::all_of(wanted, &Reach::is_empty)) {
        // The bound only limits the wait, so released records must not cost a subscriber unread ones.
        MR_CO_TRY(Reaches released, co_await released_by_all(releases));
        forced = co_await levelled(std::max(policy.most, policy.least), std::move(released));
    }
    for (Choice::Release& release : releases) MR_CO_TRY_VOID(co_await wait_for(std::move(release), forced, wanted));
    co_await apply([&](std::size_t index) -> Task<Result<Reach>> {
        MR_CO_TRY_VOID(co_await partitions_.take(index, wanted[index]));
        co_return Reach{};
    });
    co_return outcome_;
}

Task<TopicChoice::Reaches> TopicChoice::apply(Rule rule) {
    Reaches reaches(count_);
    (void)co_await partitions_.for_each([&](std::size_t index) -> Task<Result<void>> {
        Result<Reach> reach = co_await rule(index);
        if (reach) {
            reaches[index] = std::move(*reach);
            co_return ok();
        }
        outcome_.obstacle = reach.error();
        // A timeout for each partition would hold up the whole round.
        co_return reach.error().is(ErrorCode::kTimedOut) ? reach.error() : ok();
    });
    co_return reaches;
}

Task<Result<TopicChoice::Reaches>> TopicChoice::by_age(std::optional<std::size_t> cut) {
    Reaches reaches(count_);
    if (!cut) co_return reaches;
    const records::RetentionCutRecord& aged = ages_.cuts[*cut];
    if (aged.ends().empty()) {
        MR_CO_TRY(stream::Cut place,
                  co_await store::accepted_cut(whole_.store, whole_.name, whole_.stream, aged.cut()));
        co_return co_await taken_from_all(std::move(place));
    }
    for (std::size_t index = 0; index < count_; ++index) reaches[index].offset = end_at(aged, index);
    co_return reaches;
}

// The recorded cuts do not show the age of the records that precede the limit, or that a mirror has copied. Only those
// depend on the wall clock.
Task<Result<TopicChoice::Reaches>> TopicChoice::by_wall_time() {
    if (!topic_.ages_by_offset() || ages_.expired_ms <= 0) co_return Reaches(count_);
    const auto first =
        std::find_if(ages_.cuts.rbegin(), ages_.cuts.rend(), [](const auto& cut) { return cut.is_first(); });
    const bool may_be_old = ages_.expired_ms > whole_.stream->record.created_ms();
    std::optional<stream::Cut> in_prelude;
    if (topic_.has_prelude() && may_be_old) {
        Result<stream::Cut> found =
            co_await time::cut_at(whole_.store, segments_, whole_.name, whole_.stream, ages_.expired_ms,
                                  Deadline::after(clock_, kPreludeSeekTimeout));
        if (found)
            in_prelude = std::move(*found);
        else
            outcome_.obstacle = found.error();
    }
    if (topic_.has_prelude()) outcome_.ages_unseen = true;
    co_return co_await apply([&](std::size_t index) -> Task<Result<Reach>> {
        Reach reach = in_prelude ? partitions_.prelude_before(index, *in_prelude) : Reach{};
        if (store::copied_before(topic_.copied_ages(), index, INT64_MAX) > partitions_.partitions()[index].start) {
            outcome_.ages_unseen = true;
            const std::int64_t offset = store::copied_before(topic_.copied_ages(), index, ages_.expired_ms);
            if (offset > 0) reach.widen({offset});
        }
        const std::array searches{
            std::pair{Query::Kind::kStoredBefore, first == ages_.cuts.rend() ? -1 : end_at(*first, index)},
            std::pair{Query::Kind::kStampedBefore, partitions_.record_of(index).copied_end()}};
        for (const auto& [kind, end] : searches) {
            if (end <= partitions_.partitions()[index].start) continue;
            outcome_.ages_unseen = true;
            if (kind == Query::Kind::kStoredBefore && !may_be_old) continue;
            MR_CO_TRY(const std::int64_t offset, co_await partitions_.ask(index, kind, ages_.expired_ms));
            if (offset > 0) reach.widen({std::min(offset, end)});
        }
        co_return reach;
    });
}

Task<Result<TopicChoice::Reaches>> TopicChoice::by_size(stream::RetentionPolicy policy) {
    const std::int64_t bytes = number_of(store::settings_of(topic_), "retention.bytes");
    if (bytes < 0) co_return Reaches(count_);
    // The common size is never below a partition's share.
    if (!topic_.sizes_by_offset() && is_levelled_) co_return co_await levelled(policy.least, Reaches(count_));
    Reaches excess = co_await apply([&](std::size_t index) { return leaving(index, bytes); });
    if (topic_.sizes_by_offset() || std::ranges::all_of(excess, &Reach::is_empty)) co_return excess;
    MR_CO_TRY(const Reaches agreed, co_await as_stream({.by = policy.by, .least = policy.least}, {}));
    combine(excess, &Reach::narrow, agreed);
    co_return excess;
}

Task<Result<Reach>> TopicChoice::leaving(std::size_t index, std::int64_t bytes) {
    MR_CO_TRY(const std::int64_t offset, co_await partitions_.ask(index, Query::Kind::kLeavingBytes, bytes));
    if (offset > 0) co_return Reach{offset};
    if (partitions_.partitions()[index].prelude.empty()) co_return Reach{};
    MR_CO_TRY(const std::int64_t stored, co_await partitions_.ask(index, Query::Kind::kBytes));
    if (stored >= bytes) co_return Reach{0};
    if (partitions_.record_of(index).prelude_bytes() <= bytes - stored) co_return Reach{};
    // A prelude's offsets follow its segments, so only a stream cut can take the oldest events first.
    MR_CO_TRY(const stream::Cut upper, co_await partitions_.behind_prelude(index));
    MR_CO_TRY(const std::int64_t older, co_await whole_.finder.bytes_between(whole_.head, upper));
    const std::int64_t aim = older - (bytes - stored);
    const Drop drop{.aim = aim, .low = aim - stream::precision_of(bytes), .high = aim, .limit = aim};
    if (drop.low <= 0) co_return Reach{};
    MR_CO_TRY(const stream::Cut cut, co_await whole_.finder.after(whole_.head, upper, drop));
    co_return partitions_.prelude_before(index, cut);
}

// Positions also count the records that a cleaning has dropped, and cannot cut among those that it has kept.
Task<bool> TopicChoice::needs_levels() {
    if (!topic_.is_policy_new() && !topic_.sizes_by_offset()) co_return false;
    if (store::partition_settings(topic_).compacts) co_return true;
    // Cleaned records outlast the compaction. Only a size for the whole topic is worth a question to the stores.
    const bool has_whole_size = store::has_whole_size(topic_) ||
                                (whole_.policy.by == stream::RetentionPolicy::By::kSize && whole_.policy.most > 0);
    if (!has_whole_size) co_return false;
    co_return co_await partitions_.begins_with_cleaned();
}

Task<Result<TopicChoice::Reaches>> TopicChoice::as_stream(stream::RetentionPolicy policy,
                                                          std::vector<Choice::Release> releases) {
    if (is_levelled_) co_return co_await levelled(std::max(policy.least, policy.most), Reaches(count_));
    const Choice& c = whole_;
    Choice choice{c.store, c.finder, c.old_bytes, c.name, c.stream, policy, c.head, c.cuts, c.marks, c.end, c.tail};
    MR_CO_TRY(Choice::Outcome chosen, co_await choice.run(std::move(releases)));
    if (!chosen.cut) co_return Reaches(count_);
    co_return co_await taken_from_all(std::move(*chosen.cut));
}

Task<TopicChoice::Reaches> TopicChoice::levelled(std::int64_t bytes, Reaches uncounted) {
    std::vector<std::int64_t> sizes;
    // An exact size may need reads from long-term storage, so upper bounds come first.
    for (const bool is_exact : {false, true}) {
        // A partition that does not answer counts as empty, so the others keep more.
        sizes.assign(count_, 0);
        co_await apply([&](std::size_t index) -> Task<Result<Reach>> {
            const std::int64_t from = std::max(partitions_.partitions()[index].start, uncounted[index].offset);
            MR_CO_TRY(sizes[index], co_await partitions_.ask(index, Query::Kind::kBytes, is_exact ? from : 0));
            co_return Reach{};
        });
        if (std::reduce(sizes.begin(), sizes.end()) <= bytes) co_return Reaches(count_);
    }
    const std::int64_t level = common_size(sizes, bytes);
    co_return co_await apply([&](std::size_t index) -> Task<Result<Reach>> {
        if (sizes[index] < level) co_return Reach{};
        co_return co_await leaving(index, level);
    });
}

Task<TopicChoice::Reaches> TopicChoice::taken_from_all(stream::Cut cut) {
    co_return co_await apply([&](std::size_t index) -> Task<Result<Reach>> {
        MR_CO_TRY(PartitionCuts::Within found, co_await partitions_.within(index, cut));
        MR_CO_TRY(const std::int64_t forced, co_await partitions_.forced_start(index, cut, -1));
        found.reach.narrow({std::max(forced, partitions_.partitions()[index].start)});
        co_return found.reach;
    });
}

Task<Result<stream::Cut>> TopicChoice::place_of(const Choice::Release& release) {
    Result<stream::Cut> place = whole_.head;
    if (release.cut.segments_size() > 0)
        place = co_await store::find_cut(whole_.store, whole_.name, whole_.stream, release.cut);
    // An invalid cut belongs to an earlier stream of this name, and a truncated one lies far before the head.
    if (!place && (place.error().is(ErrorCode::kInvalidArgument) || place.error().is(ErrorCode::kTruncated)))
        place = whole_.head;
    if (place && topic_.has_prelude()) {
        // A client chooses its release, and no store moves a cut in a prelude to the border of an event.
        MR_CO_TRY(const Tail tail,
                  co_await find_tail(whole_.store, segments_, clock_, whole_.name, whole_.stream, std::nullopt));
        MR_CO_TRY(const stream::Cut end,
                  co_await store::accepted_cut(whole_.store, whole_.name, whole_.stream, tail.cut));
        const std::vector places{*place};
        place = co_await whole_.finder.released(whole_.head, end, places);
    }
    co_return place;
}

Task<Result<TopicChoice::Reaches>> TopicChoice::released_by_all(const std::vector<Choice::Release>& releases) {
    Reaches by_all(count_, Reach{Query::kAll});
    for (const Choice::Release& release : releases) {
        MR_CO_TRY(const stream::Cut place, co_await place_of(release));
        const Reaches released = co_await apply([&](std::size_t index) -> Task<Result<Reach>> {
            MR_CO_TRY(const PartitionCuts::Within found, co_await partitions_.within(index, place, true));
            co_return found.reach;
        });
        combine(by_all, &Reach::narrow, released);
    }
    co_return by_all;
}

Task<Result<void>> TopicChoice::wait_for(Choice::Release release, const Reaches& forced, Reaches& wanted) {
    if (std::ranges::all_of(wanted, &Reach::is_empty)) co_return ok();
    MR_CO_TRY(const stream::Cut place, co_await place_of(release));
    // Under such a policy `forced` includes released records, and their reader must still hold its segments.
    const bool has_least_size = whole_.policy.by == stream::RetentionPolicy::By::kSize && whole_.policy.least > 0;
    const Reaches released = co_await apply([&](std::size_t index) -> Task<Result<Reach>> {
        if (has_least_size ? wanted[index].is_empty() : forced[index].covers(wanted[index])) co_return forced[index];
        MR_CO_TRY(PartitionCuts::Within found, co_await partitions_.within(index, place, true));
        if (found.reach.covers(forced[index])) partitions_.hold(index, place);
        found.reach.widen(forced[index]);
        if (!found.reach.covers(wanted[index])) outcome_.kept_for = release.group;
        co_return found.reach;
    });
    combine(wanted, &Reach::narrow, released);
    co_return ok();
}

}  // namespace millrace::controller::retention
