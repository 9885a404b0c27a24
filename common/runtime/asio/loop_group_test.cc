// SPDX-License-Identifier: Apache-2.0
#include "common/runtime/asio/loop_group.h"

#include <gtest/gtest.h>

#include <functional>
#include <numeric>
#include <thread>

#include "common/runtime/asio/asio_runtime.h"
#include "common/runtime/crossing.h"
#include "common/runtime/signal.h"

namespace millrace {
namespace {

Task<bool> runs_on_this_thread(const Runtime& loop) {
    const std::thread::id here = std::this_thread::get_id();
    co_return co_await on(loop.executor, [here]() -> Task<bool> { co_return std::this_thread::get_id() == here; });
}

TEST(LoopGroup, AlwaysUsesItsOwnThreadsIfNoLoadIsShared) {
    AsioRuntime main;
    main.run_main([&]() -> Task<int> {
        LoopGroup group{main.executor(), 0};
        const Runtime loop = group.add();
        for (int i = 0; i < 100; ++i) EXPECT_FALSE(co_await runs_on_this_thread(loop));
        co_return 0;
    });
}

// The limit is so low that even a machine with other work reaches it. Each wait ends as soon as the loop has moved.
TEST(LoopGroup, LeavesABusyMainThreadAndComesBackWithoutLosingItsOrder) {
    AsioRuntime main;
    main.run_main([&]() -> Task<int> {
        LoopGroup group{main.executor(), 0.1};
        const Runtime loop = group.add();
        std::vector<int> done;  // the loop's own state, which has no lock
        int posted = 0;
        const auto work_and_look = [&] {
            for (int i = 0; i < 10; ++i) post(loop.executor, [&done, number = posted++] { done.push_back(number); });
            return runs_on_this_thread(loop);
        };
        for (int round = 0; round < 2; ++round) {
            while (co_await work_and_look()) {
            }
            while (!co_await work_and_look()) co_await sleep_for(main.bundle().clock, std::chrono::milliseconds{100});
        }
        std::vector<int> expected(posted);
        std::iota(expected.begin(), expected.end(), 0);
        EXPECT_EQ(done, expected);
        co_return 0;
    });
}

TEST(LoopGroup, LeavesAMainThreadThatBlocksWithoutUsingItsCore) {
    AsioRuntime main;
    main.run_main([&]() -> Task<int> {
        LoopGroup group{main.executor(), 100};
        const Runtime loop = group.add();
        bool has_left = false;
        for (int sync = 0; sync < 1000 && !has_left; ++sync) {
            // This stands for a sync of the journal on the main thread.
            post(main.executor(), [] { std::this_thread::sleep_for(std::chrono::milliseconds{5}); });
            post(loop.executor, [] {});
            has_left = !co_await runs_on_this_thread(loop);
        }
        EXPECT_TRUE(has_left);
        co_return 0;
    });
}

// Asio holds back what the main thread posts to itself until the current handler ends. The loop's next turn, on its own
// thread, must not overtake that.
TEST(LoopGroup, WhatALoopPostsStaysInOrderWhenItLeavesTheMainThread) {
    AsioRuntime main;
    main.run_main([&]() -> Task<int> {
        for (int round = 0; round < 20; ++round) {
            LoopGroup group{main.executor(), 0.02};
            const Runtime loop = group.add();
            const std::thread::id main_thread = std::this_thread::get_id();
            int sent = 0;
            int received = 0;
            OneShot<bool> has_left;
            std::function<void()> send = [&] {
                const bool is_last = std::this_thread::get_id() != main_thread;
                post(main.executor(), [&, number = sent++, is_last] {
                    EXPECT_EQ(number, received++);
                    if (is_last) has_left.set(true);
                });
                if (!is_last) post(loop.executor, send);
            };
            post(loop.executor, send);
            (void)co_await has_left.wait();
            co_await yield();
        }
        co_return 0;
    });
}

TEST(LoopGroup, PausesALoopThatNeverRunsOutOfWork) {
    AsioRuntime main;
    int begun = 0;
    int ended = 0;
    std::function<void()> work;
    LoopGroup group{main.executor(), 0};
    const Executor loop = group.add().executor;
    work = [&, loop] {
        ++begun;
        post(loop, [&work] { work(); });
        ++ended;
    };
    post(loop, work);
    for (int changes = 0, seen = 0; changes < 20;) {
        LoopGroup::while_paused(loop, [&] {
            EXPECT_EQ(begun, ended);
            changes += std::exchange(seen, ended) != ended ? 1 : 0;
        });
    }
}

TEST(LoopGroup, DropsTheWorkThatIsLeft) {
    AsioRuntime main;
    const auto held = std::make_shared<int>();
    main.run_main([&]() -> Task<int> {
        {
            LoopGroup group{main.executor(), 100};
            const Runtime loop = group.add();
            EXPECT_TRUE(co_await runs_on_this_thread(loop));
            post(loop.executor, [held] { ADD_FAILURE() << "the main thread has run work of a loop that is gone"; });
        }
        co_await yield();
        co_return 0;
    });
    EXPECT_EQ(held.use_count(), 1);
}

}  // namespace
}  // namespace millrace
