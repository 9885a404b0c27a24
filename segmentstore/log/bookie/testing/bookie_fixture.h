// SPDX-License-Identifier: Apache-2.0
//
// One bookie on a simulated machine, with blocking calls for tests that read as a list of steps.
#pragma once

#include <gtest/gtest.h>

#include <string>
#include <vector>

#include "common/sim/world.h"
#include "segmentstore/log/bookie/bookie.h"
#include "segmentstore/log/ledger/ledger_header.h"
#include "tests/sim/sim_loops.h"

namespace millrace::bookie::testing {

using namespace std::chrono_literals;

inline constexpr std::uint64_t kMiB = 1024 * 1024;

inline std::vector<Bytes> encoded_entry(std::int64_t ledger, std::int64_t entry, Bytes payload) {
    return ledger::encode_entry({LedgerId{ledger}, EntryId{entry}, EntryId{entry - 1}, 0, {std::move(payload)}});
}

class BookieFixture : public ::testing::Test {
protected:
    ~BookieFixture() override { close(); }

    Result<void> open() {
        close();
        MR_TRY(bookie, world.run([&] { return Bookie::open(node.runtime(), options); }));
        return ok();
    }
    void close() {
        if (bookie) world.run([&] { return bookie->close(); });
        bookie.reset();
    }
    void lose_power() {
        node.crash();
        close();
    }

    // These return "ok" or the payload, or else the error's code.
    std::string add(std::int64_t ledger, std::int64_t entry, const std::string& text,
                    Purpose purpose = Purpose::kOrdinary) {
        const auto to = bookie->connect();
        return code(world.run([&] {
            return to->add(LedgerId{ledger}, EntryId{entry}, encoded_entry(ledger, entry, Bytes::copy_of(text)),
                           purpose);
        }));
    }
    std::string read(std::int64_t ledger, std::int64_t entry, ledger::Fence fence = ledger::Fence::kNo) {
        const auto from = bookie->connect();
        const auto found = world.run([&] { return from->read(LedgerId{ledger}, EntryId{entry}, fence); });
        return found ? std::string{as_text(found->payload.at(0))} : code(found.error());
    }
    std::string fence(std::int64_t ledger) { return read(ledger, -1, ledger::Fence::kYes); }
    std::string remove(std::int64_t ledger) {
        return code(world.run([&] { return bookie->remove(LedgerId{ledger}); }));
    }
    static std::string code(const Result<void>& result) { return result ? "ok" : name_of(result.error().code()); }
    static std::string name_of(ErrorCode code) { return std::string{to_string(code)}; }

    static std::string header(const std::string& member = "mr-1") {
        return std::string{as_text(
            ledger::encode_header({.cluster = "c", .log = ContainerId{7}, .epoch = OwnerEpoch{3}, .member = member}))};
    }
    void create(std::int64_t ledger) {
        ASSERT_EQ(add(ledger, 0, header()), "ok");
        ASSERT_EQ(add(ledger, 1, "m"), "ok");
    }

    sim::World world{1};
    sim::Node& node = world.add_node("a");
    sim::SimLoops other_loops{world, node.runtime(), 4, 1};  // unused unless `options` names them
    BookieOptions options{.directory = "/data/journal",
                          .id = "mr-1",
                          .password = "secret",
                          .file_bytes = kMiB,
                          .keep_free_bytes = 0,
                          .reserve_bytes = 4 * kMiB};
    std::unique_ptr<Bookie> bookie;
};

}  // namespace millrace::bookie::testing
