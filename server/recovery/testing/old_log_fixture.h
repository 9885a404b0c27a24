// SPDX-License-Identifier: Apache-2.0
//
// For tests of a recovery: a real container writes the log, and the test lays its entries out in ledgers.
#pragma once

#include <gtest/gtest.h>

#include "segmentstore/log/ledger/ledger_header.h"
#include "segmentstore/tiering/object_writer.h"
#include "server/recovery/testing/lost_cluster.h"
#include "tests/sim/scoped_mutant.h"

namespace millrace::recovery::testing {

using namespace std::chrono_literals;  // NOLINT

inline const std::string kFirst = "s/t/0.#epoch.0";
inline const std::string kSecond = "s/t/1.#epoch.0";

class OldLogTest : public ::testing::Test, protected LostCluster {
protected:
    OldLogTest() : LostCluster{1} {
        take_over();
        create(kFirst);
    }
    ~OldLogTest() override { stop(); }

    void stop() {
        if (owner_) world.run([&] { return owner_->container.close(); });
        owner_.reset();
    }
    // The new owner does not find the last `dropped` entries.
    void take_over(std::size_t dropped = 0) {
        stop();
        disk_.entries.resize(disk_.entries.size() - dropped);
        written_.resize(disk_.entries.size());
        log_.emplace(disk_);
        owner_.emplace(node.runtime(), *log_, container::ContainerOptions{kContainer, storage.get()});
        ASSERT_TRUE(world.run([&] { return owner_->container.recover(); }).ok());
    }
    // Each step has log entries of its own.
    void settle() {
        world.run_for(1ms);
        written_.insert(written_.end(), disk_.entries.begin() + std::ssize(written_), disk_.entries.end());
    }
    void create(const std::string& name) {
        ASSERT_EQ(owner_->container.create(name, {}).status, container::Status::kOk);
        settle();
    }
    void append(const std::string& payloads, const std::string& name = kFirst) {
        for (const char payload : payloads) append_bytes(framed({payload}), name);
    }
    void append_bytes(const std::string& bytes, const std::string& name = kFirst) {
        ASSERT_EQ(owner_->append(name, bytes, ++number_).status, container::Status::kOk);
        settle();
    }
    void merge(const std::string& target, const std::string& source) {
        ASSERT_EQ(owner_->container.merge(target, source).status, container::Status::kOk);
        settle();
    }
    // Returns once a snapshot is stored, and before the log is truncated.
    void tier() {
        log_->set_unavailable(true);
        const std::size_t before = log_->truncations();
        owner_->container.tier_now();
        ASSERT_TRUE(world.run_until([&] { return log_->truncations() > before; }, 1min));
        settle();
        log_->set_unavailable(false);
        world.run_for(5s);
    }

    // Adds a ledger of the present owner with the log's entries from `begin` to `end`, counted from 0.
    void add_ledger(std::size_t begin, std::size_t end = SIZE_MAX, std::vector<std::uint32_t> nodes = {1, 2}) {
        const ledger::LedgerId id{++ledgers_};
        for (const std::uint32_t number : nodes) {
            std::vector<Bytes> payloads{
                ledger::encode_header(
                    {.cluster = cluster(), .log = kContainer, .epoch = disk_.epoch, .member = member(number)}),
                ledger::encode_mark()};
            for (std::size_t at = begin; at < std::min(end, written_.size()); ++at) payloads.push_back(written_[at]);
            for (std::int64_t at = 0; at < std::ssize(payloads); ++at) {
                const ledger::EntryId confirmed{std::max<std::int64_t>(-1, at - ledger::kWindow)};
                const Bytes& payload = payloads[static_cast<std::size_t>(at)];
                directories_[number].push_back(
                    {id, ledger::EntryId{at},
                     ledger::encode_entry({id, ledger::EntryId{at}, confirmed, 0, {payload}})});
            }
        }
    }
    // Gives these nodes the newest ledger too, without its last entry. REQUIRES: that ledger begins the log.
    void add_ledger_again_without_last(std::vector<std::uint32_t> nodes) {
        --ledgers_;
        add_ledger(0, written_.size() - 1, std::move(nodes));
    }
    Recovered recovered(const std::vector<std::uint32_t>& nodes = {1, 2}) {
        stop();
        for (const auto& [number, entries] : std::exchange(directories_, {})) write_directory(number, entries);
        return recover(nodes);
    }
    // The payloads of the events of one byte, and a question mark for each other event.
    static std::string events_of(const Recovered& result, const std::string& name = kFirst) {
        wire::EventSplitter splitter;
        std::vector<Bytes> events;
        const bool whole = splitter.feed(Bytes::copy_of(result.segments.at(name).bytes), events).ok();
        std::string text;
        for (const Bytes& event : events) text += event.size() == 1 ? as_text(event.view()) : "?";
        return whole && splitter.pending_bytes() == 0 ? text : text + " and a part";
    }
    void expect_events(const std::string& expected, const std::string& mistake) {
        EXPECT_EQ(events_of(recovered()), expected);
        const sim::ScopedMutant mutant{mistake};
        const Result<Recovered> wrong = try_recover({1, 2});
        EXPECT_TRUE(!wrong || events_of(*wrong) != expected);
    }

    // Stores an object with these bytes of the first segment.
    container::TieredExtent store_object(storage::ObjectName name, std::int64_t offset, const std::string& bytes) {
        return world.run([&]() -> Task<container::TieredExtent> {
            const auto writer = (co_await tiering::DataObjectWriter::create(*storage, name)).value();
            writer->collect(1, kFirst, offset, Bytes::copy_of(bytes));
            EXPECT_TRUE((co_await writer->flush()).ok());
            const tiering::StoredExtent extent = (co_await writer->finish()).value().extents.at(0);
            co_return extent.in(id_of(name));
        });
    }
    static storage::ObjectName name_of(std::uint64_t sequence) { return {kContainer, OwnerEpoch{1}, sequence}; }
    // Stores snapshot 50, whose segment has an object for each `step` bytes, and a time mark at each of `marks`.
    void store_segment(const std::string& bytes, std::size_t step, const std::vector<std::int64_t>& marks) {
        ContainerImage image;
        container::SnapshotSegment& row = image.segments.emplace_back();
        row.key = container::SegmentKey{1};
        row.name = kFirst;
        row.length = row.tiered_end = std::ssize(bytes);
        row.attributes = {{WriterId{{std::byte{7}}}, 9}};
        for (std::size_t at = 0; at < bytes.size(); at += step) {
            row.extents.push_back(
                store_object(name_of(at / step + 1), static_cast<std::int64_t>(at), bytes.substr(at, step)));
        }
        for (const std::int64_t mark : marks) row.times.note(mark * 1000, mark);
        ASSERT_TRUE(world.run([&] { return store_image(*storage, name_of(50), image); }).ok());
    }
    void lose(std::uint64_t sequence) {
        ASSERT_TRUE(world.run([&] { return storage->remove(name_of(sequence)); }).ok());
    }
    static std::string events(const std::string& payloads) {
        std::string bytes;
        for (const char payload : payloads) bytes += framed({payload});
        return bytes;
    }

    log::FakeLogDisk disk_;
    std::optional<log::FakeLog> log_;
    std::optional<Owner> owner_;
    std::vector<Bytes> written_;  // also the truncated entries
    std::map<std::uint32_t, std::vector<Entry>> directories_;
    std::int64_t ledgers_ = 0;
    std::int64_t number_ = 0;
};

}  // namespace millrace::recovery::testing
