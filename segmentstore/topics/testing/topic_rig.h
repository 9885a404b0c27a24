// SPDX-License-Identifier: Apache-2.0
//
// For tests: one container with one partition and its cleaner, on a fake log and a fake storage.
#pragma once

#include <memory>
#include <string>
#include <vector>

#include "common/sim/world.h"
#include "segmentstore/container/testing/fake_log.h"
#include "segmentstore/container/testing/fake_storage.h"
#include "segmentstore/container/testing/log_history.h"
#include "segmentstore/topics/cleaner.h"
#include "segmentstore/topics/cuts.h"
#include "segmentstore/topics/event_reads.h"
#include "segmentstore/topics/partitions.h"
#include "segmentstore/topics/testing/test_records.h"

namespace millrace::topics {

using namespace std::chrono_literals;  // NOLINT

class TopicRig {
public:
    static constexpr const char* kName = "shop/orders/0.#epoch.0";

    explicit TopicRig(std::uint64_t seed = 1) : world{seed} {}
    ~TopicRig() { close(); }

    // Call this once, after setting the options.
    void start(const PartitionSettings& settings = {}) {
        open();
        commit(container->topics().create_in_partition(kName, {}, test_partition(settings)));
    }
    void open() {
        cache = caches_.emplace_back(std::make_unique<container::DataCache>(cache_bytes)).get();
        log = std::make_unique<log::FakeLog>(disk);
        const container::ContainerOptions options{.id = ContainerId{3},
                                                  .storage = &storage,
                                                  .tiering = tiering,
                                                  .is_restored = std::exchange(is_restored, false)};
        container = std::make_shared<container::Container>(world.executor(), world.clock(), history.record(*log),
                                                           credits, *cache, options, nullptr);
        world.run([this] { return container->recover(); }).value();
        shared.reset(new CleanerShared{node_.runtime(), credits, cache->pace(), cleaning});
        cleaner = std::make_unique<Cleaner>(*shared, *container);
    }
    void close() {
        if (!container) return;
        log->hold(false);
        storage.hold(false);
        storage.hold_reads(false);
        world.run([this] { return container->close(); });
        world.run([this] { return cleaner->close(); });
        cleaner.reset();
        container.reset();
    }
    // `survivors` of the unacknowledged entries reach the disk.
    void crash(std::size_t survivors = 0) {
        const std::vector<Bytes> unacknowledged = log->unacknowledged();
        log->fail();
        close();
        for (std::size_t i = 0; i < survivors && i < unacknowledged.size(); ++i)
            disk.entries.push_back(unacknowledged[i]);
        open();
    }
    // Afterwards only long-term storage has the records.
    void make_cold() {
        wait_for(container->flush());
        crash();
    }

    template <class Outcome>
    Outcome commit(Outcome outcome) {
        MR_CHECK(outcome.status == container::Status::kOk);
        MR_CHECK(world.run_until([&] { return container->settled(outcome.depends_on); }, 1min));
        return outcome;
    }
    void produce(const TestRecords& records, kafka::Compression compression = kafka::Compression::kNone) {
        commit(container->topics().produce(kName, as_batch(records, compression)));
    }
    // Each call is a new writer.
    container::AppendOutcome append(std::string_view bytes, const std::string& segment = kName) {
        WriterId writer;
        world.random().fill(writer.bytes);
        const std::vector<container::AttributeId> ids{writer};
        while (container->must_recall(segment, ids)) world.run([&] { return container->recall(segment, ids); }).value();
        const Bytes piece = Bytes::copy_of(bytes);
        return container->append(container->setup_append(segment, writer).handle,
                                 container::EventNumbers::of_one_append(1, 1), {&piece, 1});
    }
    void configure(PartitionSettings settings) {
        settings.version = ++settings_version_;
        commit(container->topics().configure_partition(kName, settings));
    }
    TopicCut cut_at(std::int64_t position) {
        return world.run([&] { return find_cut(*container, segment(), EventPosition{position}); }).value();
    }
    void truncate_at(std::int64_t position) {
        commit(container->topics().truncate_topic(*segment(), cut_at(position)));
    }

    bool try_clean() {
        cleaner->erase();
        return world.run_until([this] { return cleaner->erasure_obstacle().empty(); }, 24h);
    }
    void clean() { MR_CHECK(try_clean()); }
    // Does what `millrace storage erase` does.
    void erase() {
        clean();
        erase_dead_bytes();
    }
    void erase_dead_bytes() {
        MR_CHECK(world.run([this] { return container->wait_settled(container->fact(container->admitted())); }));
        wait_for(container->erase_now());
    }
    // All bytes of the log and of long-term storage.
    std::string files() const {
        std::string all;
        for (const Bytes& entry : disk.entries) all += as_text(entry.view());
        for (const auto& [name, bytes] : storage.objects()) all += as_text(bytes.view());
        return all;
    }

    // These two take the steps that the ports take.
    Task<Fetched> fetching(FetchRequest request) {
        Fetched fetched = partitions.fetch_now(*container, kName, request);
        if (fetched.status == Status::kNotCached) fetched = co_await partitions.fetch(container, kName, request);
        co_return fetched;
    }
    Task<container::ReadOutcome> reading(std::int64_t position, std::size_t length, ReadForm form = ReadForm::kEvents) {
        container::ReadOutcome read = events.read_now(*container, segment(), EventPosition{position}, length, form);
        if (read.status == container::ReadStatus::kNotCached)
            read = co_await events.read_back(container, segment(), EventPosition{position}, length, form);
        co_return read;
    }
    Fetched fetch(std::int64_t offset, std::size_t bytes_max = 1 << 20, bool first_whole = true) {
        return world.run([&] { return fetching({offset, bytes_max, first_whole}); });
    }
    container::ReadOutcome read(std::int64_t position, std::size_t length, ReadForm form = ReadForm::kEvents) {
        return world.run([&] { return reading(position, length, form); });
    }
    static std::string bytes_of(const container::ReadOutcome& read) {
        std::string bytes{as_text(read.data.view())};
        for (const Bytes& piece : read.more) bytes += as_text(piece.view());
        return bytes;
    }

    SegmentHandle segment() const { return container->find(kName); }
    const container::SegmentFrames& frames() const { return frames_of(*segment()); }
    std::int64_t now_ms() { return world.clock().wall_now().time_since_epoch().count(); }

    sim::World world;
    std::size_t cache_bytes = 64 * 1024 * 1024;
    container::TieringOptions tiering{.grace = 1s};
    CleanerOptions cleaning;
    bool is_restored = false;  // for the next open()
    log::FakeLogDisk disk;
    container::LogHistory history;
    storage::FakeStorage storage;
    container::AdmissionCredits credits{64 * 1024 * 1024};
    container::DataCache* cache = nullptr;

private:
    void wait_for(const container::Ticket& ticket) {
        for (int polls = 0; !container->missing(ticket).empty(); ++polls) {
            MR_CHECK(polls < 10'000);
            world.run_for(100ms);
        }
    }

    sim::Node& node_ = world.add_node("store");
    // Each process has a cache of its own. The old ones stay, because handles of segments may still point into them.
    std::vector<std::unique_ptr<container::DataCache>> caches_;
    std::int64_t settings_version_ = 0;

public:
    std::unique_ptr<log::FakeLog> log;
    ContainerHandle container;
    std::unique_ptr<CleanerShared> shared;
    std::unique_ptr<Cleaner> cleaner;
    // They outlive a crash, as they do when a container moves away and comes back.
    Partitions partitions;
    EventReads events;
};

}  // namespace millrace::topics
