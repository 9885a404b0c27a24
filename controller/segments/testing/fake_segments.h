// SPDX-License-Identifier: Apache-2.0
//
// A segment store in memory, for the controller's tests. Thread rule: one executor.
#pragma once

#include <algorithm>
#include <functional>
#include <map>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "common/runtime/executor.h"
#include "common/runtime/signal.h"
#include "controller/segments/segments.h"

namespace millrace::controller::segments {

class FakeSegments final : public Segments {
public:
    struct Segment {
        CreateOptions options;
        bool sealed = false;
        std::int64_t start = 0;
        std::int64_t length = 0;  // set by tests
    };
    enum class Outcome : std::uint8_t { kNormal, kLost, kDoneUnheard };

    // Keyed by name. Deleted segments are removed from the map.
    std::map<std::string, Segment> segments;
    std::uint64_t calls = 0;

    // Decides the outcome of every call, given a description such as "create <name>". By default, calls succeed.
    std::function<Outcome(const std::string& what)> fate;
    // Called after every change, when it is visible.
    std::function<void(const std::string& what)> changed;
    // If set, answers the requests that this class does not know.
    std::function<Result<wire::Message>(const std::string& segment, const wire::Message& request)> answer;
    // While set, every call fails like a refused connection.
    bool cut_off = false;
    // Segments whose length() call fails.
    std::set<std::string> silent;
    // Segments that a Kafka transaction still uses.
    std::set<std::string> unsealable;
    // While set, calls that change something wait (until released or cut off).
    bool hold = false;
    bool hold_lengths = false;  // length() calls wait too
    std::size_t held = 0;       // the number of waiting calls
    Signal released;

    Task<Result<void>> create(std::string segment, CreateOptions options, Deadline) override {
        return act("create " + segment, [this, segment, options] {
            if (segments.try_emplace(segment, Segment{.options = options}).second && options.partition)
                partitions_[{options.partition->topic_id, options.partition->index}].push_back(segment);
            return ok();
        });
    }
    Task<Result<void>> seal(std::string segment, Deadline, wire::CreationTicket = {}) override {
        return act("seal " + segment, [this, segment]() -> Result<void> {
            const auto found = segments.find(segment);
            if (found == segments.end()) return Error{ErrorCode::kNotFound, "no segment " + segment};
            if (unsealable.contains(segment)) return Error{ErrorCode::kInUse, "a transaction uses " + segment};
            found->second.sealed = true;
            return ok();
        });
    }
    Task<Result<void>> truncate(std::string segment, std::int64_t offset, Deadline,
                                wire::CreationTicket = {}) override {
        return act("truncate " + segment, [this, segment, offset]() -> Result<void> {
            const auto found = segments.find(segment);
            if (found == segments.end()) return Error{ErrorCode::kNotFound, "no segment " + segment};
            if (offset <= found->second.length) found->second.start = std::max(found->second.start, offset);
            return ok();
        });
    }
    Task<Result<void>> remove(std::string segment, Deadline, wire::CreationTicket = {}) override {
        return act("remove " + segment, [this, segment] {
            if (const auto gone = segments.extract(segment); gone && gone.mapped().options.partition)
                removed_[segment] = {.options = {}, .start = gone.mapped().length, .length = gone.mapped().length};
            return ok();
        });
    }
    Task<Result<void>> update_partition(std::string segment, PartitionSettings settings, Deadline) override {
        return act("settings " + segment, [this, segment, settings]() -> Result<void> {
            const auto found = segments.find(segment);
            if (found == segments.end()) return Error{ErrorCode::kNotFound, "no segment " + segment};
            PartitionSettings& own = found->second.options.partition.value().settings;
            if (settings.version > own.version) own = settings;
            return ok();
        });
    }

    // Each byte of a partition is a record of unknown age. Its segments take their offsets in the order of creation.
    Task<Result<std::int64_t>> query_partition(std::string segment, wire::PartitionQuery query,
                                               Deadline deadline) override {
        using enum wire::PartitionQuery::Kind;
        constexpr std::int64_t kAll = wire::PartitionQuery::kAll;
        if (query.kind >= kHold) co_return 0;
        MR_CO_TRY_VOID(co_await length(segment, deadline));
        if (query.kind == kStoredBefore || query.kind == kStampedBefore) co_return 0;
        const Segment asked = segments.at(segment);
        const PartitionSpec spec = asked.options.partition.value();
        std::vector<std::string> names = partitions_[{spec.topic_id, spec.index}];
        if (std::ranges::count(names, segment) == 0) names = {segment};
        std::int64_t start = spec.first_offset;
        std::int64_t end = start;
        std::int64_t base = 0;  // the offset of the asked segment's first byte
        for (const std::string& name : names) {
            const Segment one = segments.contains(name) ? segments.at(name) : removed_[name];
            if (name == segment) base = end;
            if (start == end) start += one.start;
            const std::int64_t position = std::min(query.number - std::exchange(end, end + one.length), one.length);
            if ((query.kind == kCut || query.kind == kDelete) && position > one.start)
                MR_CO_TRY_VOID(co_await truncate(name, position, deadline));
        }
        if (query.kind == kStable || query.kind == kEnd) co_return end;
        if (query.kind == kBytes) co_return end - std::clamp(query.number, start, end);
        if (query.kind == kLeavingBytes) co_return std::max(start, end - query.number);
        if (query.kind == kFirstKept)
            co_return query.number >= asked.length ? kAll : base + std::max(query.number, asked.start);
        if (query.kind != kPositionOf) co_return std::clamp(query.number, start, end);
        if (asked.sealed && query.number >= base + asked.length) co_return kAll;
        co_return std::clamp(query.number - base, asked.start, asked.length);
    }

    Task<Result<std::int64_t>> length(std::string segment, Deadline) override {
        co_await yield();
        while (hold_lengths && !cut_off) co_await released.wait();
        if (cut_off || silent.contains(segment))
            co_return Error{ErrorCode::kUnavailable, "the segment store is cut off"};
        const auto found = segments.find(segment);
        if (found == segments.end()) co_return Error{ErrorCode::kNotFound, "no segment " + segment};
        co_return found->second.length;
    }

    // Supports only the request that workflows send. Tests of other requests use a real store.
    Task<Result<wire::Message>> ask(std::string segment, wire::Message request, Deadline) override {
        const auto* const policy = std::get_if<wire::UpdateSegmentPolicy>(&request);
        if (policy == nullptr && answer) co_return answer(segment, request);
        if (policy == nullptr) co_return Error{ErrorCode::kUnsupported, "the fake store does not know this request"};
        const Result<void> done = co_await act("policy " + segment, [this, segment, policy]() -> Result<void> {
            const auto found = segments.find(segment);
            if (found == segments.end()) return Error{ErrorCode::kNotFound, "no segment " + segment};
            found->second.options.scale_type = policy->scale_type;
            found->second.options.target_rate = policy->target_rate;
            return ok();
        });
        if (!done) co_return done.error();
        co_return wire::Message{wire::SegmentPolicyUpdated{}};
    }

private:
    Task<Result<void>> act(std::string what, std::function<Result<void>()> change) {
        co_await yield();
        ++held;
        while (hold && !cut_off) co_await released.wait();
        --held;
        const Error lost{ErrorCode::kUnavailable, "the segment store is cut off", Fate::kUnknown};
        if (cut_off) co_return lost;
        ++calls;
        const Outcome outcome = fate ? fate(what) : Outcome::kNormal;
        if (outcome == Outcome::kLost) co_return lost;
        Result<void> result = change();
        if (changed) changed(what);
        if (outcome == Outcome::kDoneUnheard) co_return lost;
        co_return result;
    }

    std::map<std::pair<std::uint64_t, std::int32_t>, std::vector<std::string>> partitions_;  // by topic and index
    std::map<std::string, Segment> removed_;                                                 // of partitions
};

}  // namespace millrace::controller::segments
