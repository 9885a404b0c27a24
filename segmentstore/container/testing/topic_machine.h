// SPDX-License-Identifier: Apache-2.0
//
// For tests of topics: one container with long-term storage, on a machine that can crash and whose clock can jump.
#pragma once

#include <memory>

#include "common/sim/node_clock.h"
#include "common/sim/world.h"
#include "segmentstore/container/container.h"
#include "segmentstore/container/testing/fake_log.h"
#include "segmentstore/container/testing/fake_storage.h"
#include "segmentstore/container/testing/log_history.h"
#include "segmentstore/container/testing/topic_frames.h"
#include "segmentstore/container/transient.h"

namespace millrace::container {

class TopicMachine {
public:
    explicit TopicMachine(std::uint64_t seed = 1) : world{seed} {
        disk.exclusive = false;
        options.storage = &storage;
        MR_CHECK(open().ok());
    }
    TopicMachine(const TopicMachine&) = delete;
    TopicMachine& operator=(const TopicMachine&) = delete;
    ~TopicMachine() { close(); }

    // Another owner takes over. It finds `survivors` of the entries that this one has not acknowledged.
    Result<void> take_over(std::size_t survivors = 0) {
        std::vector<Bytes> unacknowledged = log->unacknowledged();
        unacknowledged.resize(std::min(survivors, unacknowledged.size()));
        log->fail();
        close();
        disk.entries.insert(disk.entries.end(), unacknowledged.begin(), unacknowledged.end());
        return open();
    }
    void wait(std::chrono::nanoseconds duration = std::chrono::milliseconds{1}) { world.run_for(duration); }
    void jump(std::chrono::milliseconds by) {
        time->wall_offset += by;
        wait();
    }
    std::int64_t now_ms() const { return clock.wall_now().time_since_epoch().count(); }
    // Moves everything to long-term storage and a snapshot.
    bool flush() {
        wait();
        const Ticket ticket = container->flush();
        return world.run_until([&] { return container->missing(ticket).empty(); }, std::chrono::minutes{10});
    }

    Outcome create(std::int32_t number = 0, std::int32_t epoch = 0) {
        return container->topics().create_in_partition(test_segment(number, epoch), {}, test_spec(number));
    }
    AppendOutcome append(const std::string& name, ByteView bytes, std::optional<std::int64_t> expected = {}) {
        const WriterId writer{{std::byte{7}}};
        while (container->must_recall(name, {&writer, 1}))
            MR_CHECK(world.run([&] { return container->recall(name, {writer}); }).ok());
        SetupOutcome setup = container->setup_append(name, writer);
        const Bytes all{nullptr, bytes};
        const std::size_t cut = world.random().between(0, bytes.size() + 1);
        const std::vector pieces{all.slice(0, cut), all.slice(cut)};
        // The container must count the events itself.
        const AppendOutcome outcome =
            container->append(setup.handle, EventNumbers::of_one_append(++number_, 999), pieces, expected);
        container->release(setup.handle);
        return outcome;
    }
    static std::string transient_of(const std::string& parent) {
        return transient_name(parent, WriterId{}, WriterId{});
    }

    const SegmentFrames& frames(const std::string& name = test_segment()) const {
        return container->find(name)->topic->committed;
    }
    const Partition& partition(std::int32_t number = 0) const {
        return *container->partitions().find(test_segment(number));
    }
    // The committed bytes from the segment's start.
    ByteBuffer stored(const Segment& segment) {
        ByteBuffer bytes;
        for (std::int64_t at = segment.committed.start_offset; at < segment.committed.length;) {
            ReadCursor cursor = container->open_read(segment.name, at);
            const ReadOutcome outcome = world.run([&] { return container->read_back(cursor, 1 << 20); });
            if (outcome.data.empty()) break;
            bytes.append(outcome.data.view());
            at += std::ssize(outcome.data);
        }
        return bytes;
    }
    FrameList list(const std::string& name = test_segment()) {
        return list_frames(stored(*container->find(name)).view(), frames(name).start.frame);
    }
    std::size_t fronts() const {
        return static_cast<std::size_t>(
            std::ranges::count_if(container->segments(), [](const auto& one) { return is_internal_name(one->name); }));
    }

    sim::World world;
    const std::shared_ptr<sim::MachineTime> time = std::make_shared<sim::MachineTime>();
    sim::NodeClock clock{world.clock(), 1.0, time};
    log::FakeLogDisk disk;
    LogHistory history;
    storage::FakeStorage storage;
    AdmissionCredits credits{64 << 20};
    DataCache cache{4 << 20};
    ContainerOptions options{ContainerId{1}};
    std::unique_ptr<log::FakeLog> log;
    std::unique_ptr<Container> container;
    Lsn replayed;  // the last operation that the present owner has found

private:
    Result<void> open() {
        log = std::make_unique<log::FakeLog>(disk);
        options.log_refusing = [this] { return log->refusing(); };
        container = std::make_unique<Container>(world.executor(), clock, history.record(*log), credits, cache, options,
                                                nullptr);
        return world.run([this]() -> Task<Result<void>> {
            const Result<void> recovered = co_await container->recover();
            replayed = container->committed();
            co_return recovered;
        });
    }
    void close() {
        log->hold(false);
        world.run([this] { return container->close(); });
        container.reset();
    }

    std::int64_t number_ = 0;
};

}  // namespace millrace::container
