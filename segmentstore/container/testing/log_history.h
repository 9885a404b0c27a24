// SPDX-License-Identifier: Apache-2.0
//
// For tests: keeps every entry that a container's log has ever had, and replays them all. A start replays only the
// operations behind its snapshot, so a prompt snapshot hides an operation that a replay refuses or applies differently.
// Thread rule: the world's thread. Lifetime: outlives the containers that use its logs.
#pragma once

#include <list>
#include <map>
#include <string>
#include <tuple>

#include "common/sim/world.h"
#include "segmentstore/container/container.h"
#include "segmentstore/container/testing/fake_log.h"
#include "segmentstore/state/partitions.h"

namespace millrace::container {

class LogHistory {
public:
    // Each owner of the container must use the log that this returns.
    log::DurableLog& record(log::DurableLog& log) {
        // An accepted loss shortens the log.
        if (log.has_lost_tail()) disk_.entries.resize(log.next().number() - 1);
        return recorders_.emplace_back(log, disk_.entries);
    }

    // Returns how a replay of the whole log differs from the committed state of its newest owner, or nothing.
    std::string replay_problem(sim::World& world, const Container& live) const {
        return replay_problem(world, live.id(), &live);
    }
    // Without `live`, the replay only has to succeed.
    std::string replay_problem(sim::World& world, ContainerId id, const Container* live) const {
        // The owner goes on during the replay.
        const State wanted = live != nullptr ? state_of(*live) : State{};
        log::FakeLogDisk disk = disk_;
        log::FakeLog log{disk};
        AdmissionCredits credits{1 << 20};
        DataCache cache{1 << 20};
        Container replayed{world.executor(), world.clock(), log, credits, cache, {.id = id, .read_only = true},
                           nullptr};
        const Result<void> recovered = world.run([&] { return replayed.recover(); });
        std::string problem = recovered ? "" : recovered.error().to_string();
        if (recovered && live != nullptr) problem = difference(wanted, state_of(replayed));
        world.run([&] { return replayed.close(); });
        return problem.empty() ? "" : "a replay of the whole log: " + problem;
    }

private:
    class Recorder final : public log::DurableLog {
    public:
        Recorder(log::DurableLog& log, std::vector<Bytes>& entries) : log_{log}, entries_{entries} {}

        Task<Result<log::Index>> append(std::vector<Bytes> body) override {
            return append_checksummed(body, crc32c_of_pieces(body));
        }
        Task<Result<log::Index>> append_checksummed(std::vector<Bytes> body, std::uint32_t crc) override {
            Result<log::Index> index = co_await log_.append_checksummed(body, crc);
            if (index) keep(*index, body);
            co_return index;
        }
        // The next owner's replay reads the entries whose appends got no answer.
        Task<Result<Bytes>> read(log::Index index, std::size_t offset, std::size_t length) override {
            Result<Bytes> body = co_await log_.read(index, offset, length);
            if (body && offset == 0 && length == kMaxEntryBytes) keep(index, {&*body, 1});
            co_return body;
        }
        log::Index first() const override { return log_.first(); }
        log::Index next() const override { return log_.next(); }
        OwnerEpoch epoch() const override { return log_.epoch(); }
        Task<Result<void>> truncate(log::Index first, Bytes anchor) override { return log_.truncate(first, anchor); }
        const Bytes& anchor() const override { return log_.anchor(); }
        Task<Result<void>> confirm_ownership() override { return log_.confirm_ownership(); }
        bool has_lost_tail() const override { return log_.has_lost_tail(); }
        bool is_exclusive() const override { return log_.is_exclusive(); }
        Task<void> close() override { return log_.close(); }

    private:
        void keep(log::Index index, std::span<const Bytes> pieces) {
            if (entries_.size() < index.number()) entries_.resize(index.number());
            ByteBuffer body;
            for (const Bytes& piece : pieces) body.append(piece.view());
            entries_[index.number() - 1] = Bytes{std::move(body)};
        }

        log::DurableLog& log_;
        std::vector<Bytes>& entries_;
    };

    struct SegmentState {
        std::string name;
        std::tuple<std::int64_t, std::int64_t, bool, std::int64_t> shape;  // start, length, seal, policy
        std::optional<SegmentFrames> frames{};
        std::map<AttributeId, std::int64_t> attributes{};
    };
    struct State {
        Lsn lsn;
        std::size_t count = 0;
        std::map<SegmentKey, SegmentState> segments{};
        std::map<std::string, Partition, std::less<>> partitions{};
    };

    static State state_of(const Container& container) {
        State state{container.committed(), container.counts().segments, {}, container.partitions().all()};
        for (const auto& segment : container.segments()) {
            const Segment::Committed& committed = segment->committed;
            SegmentState& one = state.segments[segment->key] = {
                segment->name, {committed.start_offset, committed.length, committed.sealed, segment->policy.packed()}};
            if (segment->topic) one.frames = segment->topic->committed;
            for (const auto& [id, attribute] : segment->attributes) {
                if (attribute.committed != kNoAttributeValue) one.attributes[id] = attribute.committed;
            }
        }
        // A move to a shelf is no operation, so only the number of segments can agree.
        for (auto& [name, partition] : state.partitions) {
            partition.shelved += std::exchange(partition.segments, {}).size();
            partition.sealed.clear();
        }
        return state;
    }

    // The live container keeps some segments and attributes only in long-term storage.
    static std::string difference(const State& live, const State& replayed) {
        if (replayed.lsn != live.lsn) return "it ends at " + to_string(replayed.lsn) + ", not " + to_string(live.lsn);
        if (replayed.count != live.count) return "it has another number of segments";
        for (const auto& [key, wanted] : live.segments) {
            const auto found = replayed.segments.find(key);
            if (found == replayed.segments.end() || found->second.name != wanted.name) return "it lacks " + wanted.name;
            const SegmentState& got = found->second;
            if (got.shape != wanted.shape) return wanted.name + " has another start, length, seal or policy";
            if (got.frames != wanted.frames) return wanted.name + " has other frames";
            if (!std::ranges::includes(got.attributes, wanted.attributes)) return wanted.name + " has other attributes";
        }
        return replayed.partitions == live.partitions ? "" : "it has other partitions";
    }

    log::FakeLogDisk disk_;
    std::list<Recorder> recorders_;
};

}  // namespace millrace::container
