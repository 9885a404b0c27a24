// SPDX-License-Identifier: Apache-2.0
#include "controller/retention/choice.h"

#include <algorithm>
#include <utility>

namespace millrace::controller::retention {

using stream::Cut;

namespace {

// The bytes to delete of `left`, so that at most `most` stay, but never fewer than `least` and never none.
Drop drop_for_maximum(std::int64_t left, std::int64_t most, std::int64_t least) {
    const std::int64_t aim = left - most;
    const std::int64_t limit = left - std::max<std::int64_t>(least, 1);
    return {.aim = aim, .low = aim, .high = std::min(aim + stream::precision_of(most), limit), .limit = limit};
}

}  // namespace

Task<Result<std::size_t>> count_cuts(store::StreamStore& store, StreamName name, store::SharedStream stream,
                                     const std::vector<records::RetentionCutRecord>& cuts,
                                     std::function<bool(const Cut&)> is_true) {
    std::size_t first = 0;
    std::size_t count = cuts.size();
    while (count > 0) {
        const std::size_t half = count / 2;
        MR_CO_TRY(const Cut cut, co_await store::accepted_cut(store, name, stream, cuts[first + half].cut()));
        if (is_true(cut)) {
            first += half + 1;
            count -= half + 1;
        } else {
            count = half;
        }
    }
    co_return first;
}

Task<Result<Choice::Outcome>> Choice::run(std::vector<Release> releases) {
    if (policy.least <= 0) {
        MR_CO_TRY(Cut cut, co_await for_maximum());
        co_return outcome(std::move(cut));
    }
    const bool by_time = policy.by == stream::RetentionPolicy::By::kTime;
    const std::optional<std::size_t> allowed = stream::newest_that_leaves(policy, marks, end, policy.least);
    if (by_time && !allowed) co_return Outcome{};

    std::vector<Cut> places;           // of the releases
    std::size_t passed = cuts.size();  // the number of recorded cuts that all subscribers have passed
    std::vector<std::pair<std::size_t, std::size_t>>
        slowest;  // for each release: the cuts that it has passed, its index
    for (const Release& release : releases) {
        Result<Cut> place = head;
        if (release.cut.segments_size() > 0) place = co_await store::find_cut(store, name, stream, release.cut);
        // An invalid cut belongs to an earlier stream of this name, and a truncated one lies far before the head.
        if (!place && !place.error().is(ErrorCode::kInvalidArgument) && !place.error().is(ErrorCode::kTruncated))
            co_return place.error();
        const Cut& at = places.emplace_back(place ? std::move(*place) : head);
        MR_CO_TRY(const std::size_t count, co_await count_cuts(store, name, stream, cuts,
                                                               [&at](const Cut& cut) { return at.at_or_after(cut); }));
        slowest.emplace_back(count, slowest.size());
        passed = std::min(passed, count);
    }

    // The exact place for a size does not matter while a subscriber is behind the recorded cut before it.
    MR_CO_TRY(Cut wanted, co_await recorded(allowed));
    if (!by_time && (!allowed || passed > *allowed)) {
        MR_CO_TRY(wanted, co_await by_size(policy.least, false));
    }
    std::erase_if(slowest, [&](const auto& one) { return places[one.second].at_or_after(wanted); });
    if (slowest.empty()) co_return outcome(std::move(wanted));

    std::optional<std::size_t> safe;
    if (allowed && passed > 0) safe = std::min(*allowed, passed - 1);
    MR_CO_TRY(const Cut lower, co_await recorded(safe));
    // The maximum age needs the times of the recorded cuts, and the stream forgets those that its head passes in part.
    Cut upper = wanted;
    if (by_time && policy.most > 0) {
        MR_CO_TRY(upper, co_await recorded(std::min(passed, *allowed)));
    }
    MR_CO_TRY(Cut cut, co_await finder.released(lower, upper, places));
    if (policy.most > 0) {
        MR_CO_TRY(Cut forced, co_await for_maximum());
        if (!cut.at_or_after(forced) && (by_time || forced.at_or_after(cut))) {
            cut = std::move(forced);
        } else if (!cut.at_or_after(forced)) {
            // Each cut is ahead in some segment. Released events go first, so count the excess from the release.
            const std::size_t next = allowed ? *allowed + 1 : 0;
            const records::StreamCutRecord& beyond = next < cuts.size() ? cuts[next].cut() : tail;
            MR_CO_TRY(upper, co_await store::accepted_cut(store, name, stream, beyond));
            MR_CO_TRY(const std::int64_t between, co_await finder.bytes_between(cut, upper));
            const std::int64_t left = between + (next < cuts.size() ? stream::left_by(policy, marks[next], end) : 0);
            const Drop drop = drop_for_maximum(left, std::max(policy.most, policy.least), policy.least);
            if (drop.aim > 0) {
                MR_CO_TRY(cut, co_await finder.after(cut, upper, drop));
            }
        }
    }
    const bool is_held = !cut.at_or_after(wanted);
    Outcome result = outcome(std::move(cut));
    if (is_held) result.kept_for = releases[std::ranges::min(slowest).second].group;
    co_return result;
}

Choice::Outcome Choice::outcome(Cut cut) const {
    if (head.at_or_after(cut)) return {};
    return {.cut = std::move(cut)};
}

Task<Result<Cut>> Choice::recorded(std::optional<std::size_t> index) {
    if (!index) co_return head;
    co_return co_await store::accepted_cut(store, name, stream, cuts[*index].cut());
}

Task<Result<Cut>> Choice::for_maximum() {
    if (policy.by == stream::RetentionPolicy::By::kSize)
        co_return co_await by_size(std::max(policy.most, policy.least), true);
    std::optional<std::size_t> index = stream::cut_for_maximum(policy, marks, end);
    // An empty optional is the smallest.
    if (policy.least > 0) index = std::min(index, stream::newest_that_leaves(policy, marks, end, policy.least));
    co_return co_await recorded(index);
}

Task<Result<Cut>> Choice::by_size(std::int64_t bytes, bool is_maximum) {
    const std::optional<std::size_t> index = stream::newest_that_leaves(policy, marks, end, bytes);
    const std::size_t next = index ? *index + 1 : 0;
    const records::StreamCutRecord& upper_record = next < cuts.size() ? cuts[next].cut() : tail;
    MR_CO_TRY(const Cut lower, co_await recorded(index));
    MR_CO_TRY(const Cut upper, co_await store::accepted_cut(store, name, stream, upper_record));
    const std::int64_t after_upper = next < cuts.size() ? stream::left_by(policy, marks[next], end) : 0;

    std::int64_t after_lower = after_upper;
    if (index) {
        after_lower = stream::left_by(policy, marks[*index], end);
    } else {
        std::string key = std::to_string(stream->record.nonce()) + name.to_string() +
                          stream->record.head().SerializeAsString() + upper_record.SerializeAsString();
        if (const std::int64_t* const known = old_bytes.find(key)) {
            after_lower += *known;
        } else {
            MR_CO_TRY(const std::int64_t counted, co_await finder.bytes_between(lower, upper));
            after_lower += counted;
            const std::size_t weight = key.size();
            if (lower.first_epoch() != upper.last_epoch()) old_bytes.put(std::move(key), counted, weight);
        }
    }

    const std::int64_t aim = after_lower - bytes;
    if (aim <= 0) co_return lower;
    Drop drop{.aim = aim, .low = aim - stream::precision_of(bytes), .high = aim, .limit = aim};
    if (is_maximum) drop = drop_for_maximum(after_lower, bytes, policy.least);
    if (drop.low <= 0) co_return lower;
    if (after_lower - after_upper <= drop.high) co_return upper;
    co_return co_await finder.after(lower, upper, drop);
}

}  // namespace millrace::controller::retention
