// SPDX-License-Identifier: Apache-2.0
//
// The Fetches of one loop wait for the ends of partitions, and for reads from storage. Both outlast a request, so a
// quiet partition costs a Fetch no search, and no reply needs to wait for a read.
// Thread rule: its event loop. Lifetime: close() must have completed before destruction.
#pragma once

#include <map>
#include <memory>
#include <optional>
#include <tuple>
#include <unordered_map>
#include <utility>
#include <vector>

#include "segmentstore/topics/partitions.h"
#include "server/kafka/fetch_session.h"
#include "server/topics/subrequest.h"

namespace millrace::kafka::port {

using namespace topic_service;

class WatchedPartitions {
public:
    struct Tail final : container::WaitingReader {
        Tail(Waiters& of_row, std::uint64_t its_bit) : waiters{of_row}, bit{its_bit} {}
        void on_readable() override;

        Waiters& waiters;
        const std::uint64_t bit;
        PartitionEnds ends;
        bool is_current = false;
    };
    struct Read {
        std::optional<topics::Fetched> fetched;  // set at the end; kNotCached if no memory came
        MemoryBudget::Grant grant;
        bool is_whole = false;    // see FetchRequest::first_whole
        bool is_dropped = false;  // nobody came for the records in time
        int idle_sweeps = 0;
        Waiters waiters;  // woken at the end
        Signal ended;
        TopicHandle topic;
        std::weak_ptr<container::Container> container;
    };
    // The partition, the offset, the most bytes, and whether only committed records count.
    using ReadKey = std::tuple<const Topic::Partition*, std::int64_t, std::size_t, bool>;

    // The arguments must outlive this object.
    WatchedPartitions(const Runtime& runtime, topics::Partitions& partitions, MemoryBudget& read_memory)
        : runtime_{runtime}, partitions_{partitions}, read_memory_{read_memory} {}
    // REQUIRES: the loop's containers have closed.
    Task<void> close();

    // Null if the container lacks the partition. Use the result before you suspend.
    Tail* tail_of(container::Container& container, const TopicHandle& topic, std::size_t index) {
        const Topic::Partition* const key = &topic->partitions[index - index % kRowWidth];
        if (std::exchange(last_key_, key) != key) last_row_ = &rows_[key];
        Tail* const tail = last_row_->topic ? last_row_->tails[index % kRowWidth].get() : nullptr;
        return tail != nullptr && tail->is_current && tail->is_linked() ? tail : refresh(container, topic, index);
    }

    std::shared_ptr<Read> find_read(const ReadKey& key) const;
    // Only the first read of a Fetch waits for memory, and takes a batch of any size. Without memory, another is null.
    // An offset in a prelude needs `preludes`, and the result's error is then one of theirs.
    std::shared_ptr<Read> start_read(const ReadKey& key, topics::ContainerHandle container, TopicHandle topic,
                                     bool is_first, Preludes* preludes = nullptr);
    void forget_read(const ReadKey& key) { reads_.erase(key); }

private:
    // Neighbouring partitions of a topic share a list, so that a wide Fetch needs few waiters.
    static constexpr std::size_t kRowWidth = 64;
    struct Row {
        TopicHandle topic;
        Waiters waiters;
        std::vector<std::unique_ptr<Tail>> tails;
        int idle_sweeps = 0;
    };

    Tail* refresh(container::Container& container, const TopicHandle& topic, std::size_t index);
    void start_sweeps();
    void sweep();

    const Runtime& runtime_;
    topics::Partitions& partitions_;
    MemoryBudget& read_memory_;
    // Each value holds the topic into which its key points.
    std::unordered_map<const Topic::Partition*, Row> rows_;  // by their first partitions
    const Topic::Partition* last_key_ = nullptr;
    Row* last_row_ = nullptr;
    std::map<ReadKey, std::shared_ptr<Read>> reads_;
    bool is_sweeping_ = false;
    Signal closing_;
    Gate gate_;
};

}  // namespace millrace::kafka::port
