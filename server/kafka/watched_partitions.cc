// SPDX-License-Identifier: Apache-2.0
#include "server/kafka/watched_partitions.h"

#include <algorithm>
#include <utility>

#include "segmentstore/state/partitions.h"
#include "segmentstore/topics/partition_view.h"
#include "server/topics/preludes.h"

namespace millrace::kafka::port {
namespace {

constexpr std::chrono::seconds kWatchSweepEvery{1};
constexpr int kKeptSweeps = 5;
// By default, a consumer may take this long between two polls.
constexpr int kDroppedReadSweeps = 300;

void wake_fetch(Waiter* one) { one->subrequest->wake(); }

// The container still gives the partition's ends.
Task<topics::Fetched> fetch_prelude(Preludes& preludes, container::Container& container,
                                    const Topic::Partition& partition, topics::FetchRequest request,
                                    WatchedPartitions::Read& read) {
    topics::Fetched fetched;
    static_cast<topics::Answer&>(fetched) = topics::Partitions::describe(container, partition.name);
    if (fetched.status != topics::Status::kOk) co_return fetched;
    const Preludes::Asked asked{read.topic, static_cast<std::int32_t>(&partition - read.topic->partitions.data()),
                                request.offset};
    read.grant = {};  // the reading takes its own memory
    Result<PreludeBatches> batches = co_await preludes.fetch(asked, request.bytes_max, request.first_whole);
    if (!batches) {
        fetched.status = topics::Status::kFailed;
        fetched.error = batches.error();
        co_return fetched;
    }
    fetched.has_more = true;
    fetched.bytes = batches->bytes.size();
    fetched.pieces.push_back(std::move(batches->bytes));
    read.grant = std::move(batches->grant);
    co_return fetched;
}

}  // namespace

void WatchedPartitions::Tail::on_readable() {
    is_current = false;
    waiters.remove_and_dispose_if([this](const Waiter& one) { return (one.tails & bit) != 0; }, wake_fetch);
}

WatchedPartitions::Tail* WatchedPartitions::refresh(container::Container& container, const TopicHandle& topic,
                                                    std::size_t index) {
    const Topic::Partition& partition = topic->partitions[index];
    const std::size_t column = index % kRowWidth;
    Row& row = *last_row_;
    if (!row.topic) row.topic = topic;
    row.tails.resize(std::min(kRowWidth, topic->partitions.size()));
    row.idle_sweeps = 0;
    if (!row.tails[column]) row.tails[column] = std::make_unique<Tail>(row.waiters, std::uint64_t{1} << column);
    Tail& tail = *row.tails[column];
    start_sweeps();
    const topics::PartitionView view{container, partition.name};
    if (view.status != topics::Status::kOk) return nullptr;
    const PartitionEnds ends{view.start.number(), view.stable.number(), view.end.number()};
    if (std::exchange(tail.ends, ends) != ends) tail.on_readable();
    // Nothing announces the successor of a sealed segment.
    tail.is_current = !view.partition->open.empty();
    tail.unlink();
    topics::Partitions::wait(container, partition.name, tail);
    return &tail;
}

std::shared_ptr<WatchedPartitions::Read> WatchedPartitions::find_read(const ReadKey& key) const {
    const auto found = reads_.find(key);
    return found == reads_.end() ? nullptr : found->second;
}

std::shared_ptr<WatchedPartitions::Read> WatchedPartitions::start_read(const ReadKey& key,
                                                                       topics::ContainerHandle container,
                                                                       TopicHandle topic, bool is_first,
                                                                       Preludes* preludes) {
    const auto& [partition, offset, bytes_max, committed] = key;
    const topics::FetchRequest request{offset, bytes_max, is_first, committed};
    const std::size_t bytes = bytes_max + kReadExtraBytes;
    const auto read = std::make_shared<Read>();
    // The rest is for the first reads of other consumers.
    if (!is_first) read->grant = read_memory_.try_take(bytes, read_memory_.bytes_max() / 4 * 3);
    if (gate_.closed() || (!is_first && !read->grant)) return nullptr;
    read->is_whole = is_first;
    read->topic = std::move(topic);
    read->container = container;
    gate_.spawn(runtime_.executor, [this, read, container, request, preludes, asked = partition]() -> Task<void> {
        if (preludes != nullptr) {
            read->fetched = co_await fetch_prelude(*preludes, *container, *asked, request, *read);
        } else {
            read->fetched = co_await fetch_paid(partitions_, container, asked->name, request, read_memory_,
                                                runtime_.clock, read->grant);
        }
        if (read->fetched->bytes == 0) read->grant = {};
        read->ended.notify_all();
        read->waiters.clear_and_dispose(wake_fetch);
    });
    start_sweeps();
    return reads_[key] = read;
}

void WatchedPartitions::start_sweeps() {
    if (std::exchange(is_sweeping_, true)) return;
    gate_.spawn(runtime_.executor, [this]() -> Task<void> {
        while (!gate_.closed() && !(rows_.empty() && reads_.empty())) {
            co_await closing_.wait_until(runtime_.clock, runtime_.clock.now() + kWatchSweepEvery);
            sweep();
        }
        is_sweeping_ = false;
    });
}

void WatchedPartitions::sweep() {
    last_key_ = nullptr;
    for (auto next = rows_.begin(); next != rows_.end();) {
        Row& row = next->second;
        // The truncation of a sealed segment moves the start, and wakes nobody.
        for (const std::unique_ptr<Tail>& tail : row.tails) {
            if (tail) tail->is_current = false;
        }
        // A container keeps proving its ownership while a tail waits in it.
        next = row.waiters.empty() && ++row.idle_sweeps > kKeptSweeps ? rows_.erase(next) : std::next(next);
    }
    const int kept = read_memory_.waiting() > 0 ? 1 : kKeptSweeps;
    std::erase_if(reads_, [kept](const auto& one) {
        Read& read = *one.second;
        if (!read.fetched || ++read.idle_sweeps <= kept) return false;
        read.is_dropped = true;
        read.fetched.emplace();
        read.grant = {};
        return read.idle_sweeps > kDroppedReadSweeps;
    });
}

Task<void> WatchedPartitions::close() {
    gate_.shut();
    closing_.notify_all();
    co_await gate_.close();
    last_key_ = nullptr;
    rows_.clear();
    reads_.clear();
}

}  // namespace millrace::kafka::port
