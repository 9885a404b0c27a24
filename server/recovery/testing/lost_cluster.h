// SPDX-License-Identifier: Apache-2.0
//
// The storage and the nodes' directories of a lost cluster with one container, and a recovery from them.
// Thread rule: the world's thread.
#pragma once

#include <gtest/gtest.h>

#include <functional>
#include <map>
#include <memory>
#include <string>
#include <vector>

#include "common/base/text.h"
#include "common/sim/world.h"
#include "common/wire/event.h"
#include "segmentstore/container/container.h"
#include "segmentstore/container/testing/fake_log.h"
#include "segmentstore/storage/open/open_storage.h"
#include "server/node/identity.h"
#include "server/recovery/leftovers.h"
#include "server/recovery/old_disks.h"

namespace millrace::recovery::testing {

inline constexpr ContainerId kContainer{0};

inline std::string framed(const std::string& payload) {
    ByteBuffer event;
    wire::encode_event(as_bytes(payload), event);
    return std::string{as_text(event.view())};
}

// A container with its resources.
struct Owner {
    Owner(Runtime runtime, log::DurableLog& log, container::ContainerOptions options)
        : container{runtime.executor, runtime.clock, log, credits, cache, std::move(options), [](Error) {}} {}

    container::AppendOutcome append(const std::string& segment, const std::string& data, std::int64_t number) {
        container::SetupOutcome setup = container.setup_append(segment, WriterId{{std::byte{7}}});
        const Bytes bytes = Bytes::copy_of(data);
        const container::AppendOutcome outcome = container.append(setup.handle, {number, number, 1}, {&bytes, 1});
        container.release(setup.handle);
        return outcome;
    }

    container::AdmissionCredits credits{64 << 20};
    container::DataCache cache{16 << 20};
    container::Container container;
};

// What a node of the new cluster finds.
struct Recovered {
    struct Segment {
        std::int64_t start = 0;
        std::string bytes;  // with '!' for each that cannot be read
        std::int64_t last_event_number = 0;
        std::optional<container::SegmentFrames> frames{};
    };

    SalvagedContainer salvaged;
    std::map<std::string, Segment> segments;
    container::Partitions partitions;
    std::vector<storage::ObjectName> leftovers;
};

class LostCluster {
public:
    struct Entry {
        ledger::LedgerId ledger;
        ledger::EntryId id;
        std::vector<Bytes> encoded;
    };

    explicit LostCluster(std::uint64_t seed) : world{seed} {}

    static std::string cluster() { return to_hex(server::ClusterId{}); }
    static std::string member(std::uint32_t node) { return "b" + std::to_string(node) + ":1"; }
    static std::string directory(std::uint32_t node) { return "/node" + std::to_string(node); }

    // A real bookie stores the entries.
    void write_directory(std::uint32_t number, const std::vector<Entry>& entries) {
        world.run([&]() -> Task<void> {
            const bookie::BookieOptions options{.directory = directory(number) + "/journal",
                                                .id = member(number),
                                                .password = "",
                                                .file_bytes = 8 << 20,
                                                .keep_free_bytes = 0,
                                                .reserve_bytes = 0};
            const auto bookie = (co_await bookie::Bookie::open(node.runtime(), options)).value();
            const auto connection = bookie->connect();
            for (const Entry& one : entries) {
                EXPECT_TRUE((co_await connection->add(one.ledger, one.id, one.encoded)).ok());
            }
            co_await bookie->close();
            EXPECT_TRUE((co_await server::write_identity(node.runtime().disk, directory(number), {{}, number})).ok());
        });
    }

    // Takes the steps of a recovery for the container, and keeps all its segments. Each call is a new attempt.
    Result<Recovered> try_recover(const std::vector<std::uint32_t>& nodes) {
        return world.run([&] { return recover_from(nodes); }, std::chrono::hours{1});
    }
    Recovered recover(const std::vector<std::uint32_t>& nodes) {
        Result<Recovered> result = try_recover(nodes);
        EXPECT_TRUE(result.ok()) << result.error().to_string();
        return result ? std::move(*result) : Recovered{};
    }

    std::function<void(controller::backup::SegmentStates&)> reconcile;  // stands for the copy of the metadata
    bool cuts_all = true;  // lets a lost data object stand for a lost index
    sim::World world;
    sim::Node& node = world.add_node("tool");
    const std::unique_ptr<storage::LongTermStorage> storage =
        world.run([this] { return storage::open_storage(node.runtime(), "/storage", storage::IfMissing::kFormat); })
            .value();

private:
    Task<Result<Recovered>> recover_from(std::vector<std::uint32_t> nodes) {
        std::vector<std::string> directories;
        for (const std::uint32_t number : nodes) directories.push_back(directory(number));
        records::ClusterSettings settings;
        settings.set_cluster(std::string(server::ClusterId{}.size(), '\0'));
        settings.set_copies(3);
        settings.set_acks(2);
        std::vector<controller::backup::Finding> findings;
        MR_CO_TRY(const OldDisks disks, co_await OldDisks::open(node.runtime(), directories, settings, findings));
        OldLog old{disks.stretches_of(kContainer)};
        MR_CO_TRY(const auto listed, co_await storage->list(kContainer));
        Recovered result;
        SalvagedContainer& salvaged = result.salvaged;
        MR_CO_TRY(salvaged,
                  co_await salvage(*storage, kContainer, listed, {0, false, nodes.empty() ? nullptr : &old, cuts_all}));
        MR_CO_TRY_VOID(co_await finish_transactions(*storage, kContainer, salvaged.decided, salvaged));
        finish_commits(salvaged.commits, salvaged);
        MR_CO_TRY_VOID(co_await sort_leftovers(*storage, listed, salvaged));
        if (reconcile) reconcile(salvaged.states);
        MR_CO_TRY_VOID(co_await find_raised_starts(*storage, kContainer, salvaged.states, salvaged.image));
        apply_states(salvaged.states, 1, salvaged.image);
        result.leftovers = kept_leftovers(listed, salvaged.image);
        storage::ObjectName name{kContainer, first_epoch_of(++generation_), 1};
        MR_CO_TRY_VOID(co_await old.store_bytes(*storage, name, salvaged.image));
        log::FakeLogDisk disk;
        disk.epoch = name.epoch;
        MR_CO_TRY(disk.anchor, co_await store_image(*storage, name, salvaged.image));

        log::FakeLog log{disk};
        Owner owner{node.runtime(), log, {.id = kContainer, .storage = storage.get(), .read_only = true}};
        EXPECT_TRUE((co_await owner.container.recover()).ok());
        for (const auto& segment : owner.container.segments()) {
            result.segments[segment->name] = co_await read_all(owner.container, *segment);
        }
        result.partitions = owner.container.partitions();
        co_await owner.container.close();
        co_return result;
    }

    Task<Recovered::Segment> read_all(container::Container& container, const container::Segment& segment) {
        Recovered::Segment found{segment.committed.start_offset, "",
                                 container.attribute(segment.name, WriterId{{std::byte{7}}}).value};
        if (segment.topic) found.frames = segment.topic->committed;
        while (found.start + std::ssize(found.bytes) < segment.committed.length) {
            container::ReadCursor cursor = container.open_read(segment.name, found.start + std::ssize(found.bytes));
            const container::ReadOutcome outcome = co_await container.read_back(cursor, 1 << 20);
            if (outcome.error && !cuts_all) {
                const auto extents = segment.tiered.extents();
                const auto lost = std::ranges::upper_bound(extents, found.start + std::ssize(found.bytes), {},
                                                           &container::TieredExtent::end);
                found.bytes.resize(static_cast<std::size_t>(lost->end() - found.start), '!');
                continue;
            }
            EXPECT_FALSE(outcome.data.empty()) << segment.name;
            if (outcome.data.empty()) break;
            found.bytes += as_text(outcome.data.view());
        }
        co_return found;
    }

    Generation generation_ = 0;
};

}  // namespace millrace::recovery::testing
