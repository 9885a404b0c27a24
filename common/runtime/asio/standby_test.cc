// SPDX-License-Identifier: Apache-2.0
#include "common/runtime/asio/standby.h"

#include <future>
#include <thread>

#include <gtest/gtest.h>
#include <boost/asio/io_context.hpp>
#include <boost/asio/post.hpp>
#include <boost/asio/steady_timer.hpp>

#include "common/runtime/asio/reactor.h"

namespace millrace {
namespace {

class StandbyTest : public testing::Test {
protected:
    boost::asio::io_context io_{1};
    Standby standby_{poll_sparingly(io_)};
    std::promise<void> disk_answers_;
};

TEST_F(StandbyTest, RunsTheLoopWhileACallHangsAndHandsItBack) {
    const auto own_thread = std::this_thread::get_id();
    // The thread sanitizer reports these variables if two handlers overlap.
    bool is_in_handler = false;
    int hangs = 0;
    boost::asio::steady_timer timer{io_};
    const auto on_standby = [&](boost::system::error_code) {
        is_in_handler = true;
        EXPECT_NE(std::this_thread::get_id(), own_thread);
        standby_.cover([] { ADD_FAILURE() << "nothing could cover a second call"; });
        disk_answers_.set_value();
        // The call returns meanwhile, and its thread must wait.
        std::this_thread::sleep_for(Standby::kTick);
        is_in_handler = false;
    };
    std::function<void()> hang = [&] {
        disk_answers_ = {};
        timer.expires_after(std::chrono::milliseconds{1});
        timer.async_wait(on_standby);
        standby_.cover([answer = disk_answers_.get_future().share()] { answer.wait(); });
        EXPECT_FALSE(is_in_handler);
        EXPECT_EQ(std::this_thread::get_id(), own_thread);
        if (++hangs < 3) boost::asio::post(io_, hang);
    };
    boost::asio::post(io_, hang);
    io_.run();
    EXPECT_EQ(hangs, 3);
}

TEST_F(StandbyTest, ALoopThatStopsDuringACallEndsOnceTheCallReturns) {
    bool has_returned = false;
    boost::asio::post(io_, [&] {
        standby_.cover([&] { disk_answers_.get_future().wait(); });
        has_returned = true;
    });
    boost::asio::post(io_, [&] {
        io_.stop();
        disk_answers_.set_value();
    });
    boost::asio::post(io_, [] { ADD_FAILURE() << "the loop has stopped"; });
    io_.run();
    EXPECT_TRUE(has_returned);
}

}  // namespace
}  // namespace millrace
