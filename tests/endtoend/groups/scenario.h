// SPDX-License-Identifier: Apache-2.0
//
// The fixture of the scripted reader group tests.
#pragma once

#include <gtest/gtest.h>

#include "tests/endtoend/groups/group_world.h"

namespace millrace::testing {

using namespace std::chrono_literals;

template <class T>
std::optional<ErrorCode> code_of(const Result<T>& result) {
    return result ? std::nullopt : std::optional{result.error().code()};
}

class GroupScenario : public ::testing::Test, public GroupWorld {
protected:
    using Shares = std::multiset<std::size_t>;

    void TearDown() override { EXPECT_EQ(violation(), ""); }

    void create_group(std::size_t segments, GroupConfig config = {}) {
        add_stream(kFirst, {});
        if (segments > 1) must(scale(kFirst, 0, 1, segments));
        config.streams = {{kFirst}};
        ASSERT_TRUE(must(groups.create(kGroup, config)));
    }
    GroupApp& joined_reader(GroupReaderOptions options = {}) {
        GroupApp& app = start_reader(std::move(options));
        world.run_for(1s);
        return app;
    }
    Shares shares() {
        Shares sizes;
        for (const auto& reader : must(groups.describe(kGroup)).readers) sizes.insert(reader.segments.size());
        return sizes;
    }
    bool reads_everything() {
        return world.run_until([this] { return everything_read(); }, 1min);
    }
    std::optional<ErrorCode> failure_of(const GroupApp& app) {
        world.run_until([&] { return app.gone; }, 1min);
        return app.error ? std::optional{app.error->code()} : std::nullopt;
    }
    // Writes to the group's log as a Java client would.
    void inject(client::group::Updates updates) {
        client::group::Replica replica{operator_process.core, kGroup};
        must(replica.refresh());
        must(replica.write([&](const auto&) { return updates; }));
        world.run([&] { return replica.close(); });
    }
};

}  // namespace millrace::testing
