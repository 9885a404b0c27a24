// SPDX-License-Identifier: Apache-2.0
//
// Tests the guarantees and known weaknesses of bookies. The suite runs on fake bookies, in memory and over the
// simulated network, on Apache's and on Millrace's own. A test program includes this header once and instantiates the
// suite:
//     INSTANTIATE_TEST_SUITE_P(Fake, BookiesConformance, testing::Values(factory), bookies_factory_name);
#pragma once

#include <gtest/gtest.h>

#include <algorithm>
#include <chrono>
#include <functional>
#include <map>
#include <memory>
#include <ostream>
#include <string>
#include <utility>
#include <vector>

#include "common/base/unique_function.h"
#include "common/runtime/clock.h"
#include "common/runtime/executor.h"
#include "common/runtime/gate.h"
#include "segmentstore/log/ledger/bookie_client.h"

namespace millrace::ledger::testing {

// Thread rule: call run() and all other non-coroutine methods on the test's thread.
class BookiesHarness {
public:
    virtual ~BookiesHarness() = default;

    // Runs a coroutine to its end.
    virtual void run(UniqueFunction<Task<void>()> body) = 0;
    virtual Executor executor() = 0;
    virtual Clock& clock() = 0;
    // The connections of a process that knows this password. The harness closes them at its end.
    virtual Bookies& with_password(const std::string& password) = 0;
    // Returns an unused ledger id.
    virtual LedgerId new_ledger() = 0;
    // kill -9, and a start. The bookie is ready when this returns.
    virtual void kill_and_start(const BookieId& bookie) = 0;
    // Restarts the bookie in read-only mode. Returns false if the harness cannot do that.
    virtual bool make_read_only(const BookieId& bookie) = 0;
    // True for Millrace's own bookie, which lacks the known weaknesses.
    virtual bool is_strict() const { return false; }
};

struct BookiesFactory {
    std::string name;
    std::function<std::unique_ptr<BookiesHarness>()> make;
};
inline void PrintTo(const BookiesFactory& factory, std::ostream* out) { *out << factory.name; }
inline std::string bookies_factory_name(const ::testing::TestParamInfo<BookiesFactory>& info) {
    return info.param.name;
}

class BookiesConformance : public ::testing::TestWithParam<BookiesFactory> {
protected:
    BookiesConformance() : harness_{GetParam().make()}, ledger_{harness_->new_ledger()} {
        std::vector<BookieId> ids = bookies().writable();
        std::ranges::sort(ids);
        bookie_ = ids.at(0);
    }

    Bookies& bookies() { return harness_->with_password("secret"); }

    // Each is a root coroutine of its own, so that a test reads as a list of steps.
    template <class T>
    Result<T> now(std::function<Task<Result<T>>()> call) {
        auto result = std::make_shared<Result<T>>();
        harness_->run([result, call]() -> Task<void> { *result = co_await call(); });
        return std::move(*result);
    }
    std::shared_ptr<BookieConnection> connection(Bookies* of = nullptr) {
        Bookies& all = of != nullptr ? *of : bookies();
        auto connected =
            now<std::shared_ptr<BookieConnection>>([this, &all] { return all.connect(bookie_, in_a_while()); });
        EXPECT_TRUE(connected) << connected.error().to_string();
        return connected ? *connected : nullptr;
    }
    Deadline in_a_while() { return Deadline::after(harness_->clock(), std::chrono::seconds{20}); }

    static Entry entry(LedgerId ledger, std::int64_t id, std::string text) {
        return {ledger, EntryId{id}, EntryId{id - 1}, 100, {Bytes::copy_of(text)}};
    }
    Result<void> add(std::int64_t id, std::string text, Bookies* of = nullptr) {
        const auto to = connection(of);
        if (!to) return Error{ErrorCode::kUnavailable, "no connection"};
        return now<void>(
            [this, to, id, text] { return to->add(ledger_, EntryId{id}, encode_entry(entry(ledger_, id, text))); });
    }
    Result<Entry> read(EntryId id, Fence fence = Fence::kNo, Bookies* of = nullptr) {
        const auto from = connection(of);
        if (!from) return Error{ErrorCode::kUnavailable, "no connection"};
        return now<Entry>([this, from, id, fence] { return from->read(ledger_, id, fence); });
    }
    // The payload, or the error's code.
    std::string text(EntryId id, Fence fence = Fence::kNo) {
        const auto found = read(id, fence);
        return found ? std::string{as_text(found->payload.at(0))} : std::string{to_string(found.error().code())};
    }
    static std::string code(const Result<void>& result) {
        return result ? "ok" : std::string{to_string(result.error().code())};
    }

    std::unique_ptr<BookiesHarness> harness_;
    LedgerId ledger_;
    BookieId bookie_;
};

TEST_P(BookiesConformance, KeepsEntriesOfAllSizes) {
    const std::string large(1024 * 1024 + 300, 'x');
    ASSERT_EQ(code(add(0, "a")), "ok");
    ASSERT_EQ(code(add(1, large)), "ok");
    const auto to = connection();
    Entry pieces{ledger_, EntryId{2}, EntryId{0}, 7, {Bytes::copy_of("in "), Bytes::copy_of("pieces")}};
    ASSERT_EQ(code(now<void>([&] { return to->add(ledger_, EntryId{2}, encode_entry(pieces)); })), "ok");

    EXPECT_EQ(text(EntryId{0}), "a");
    EXPECT_EQ(text(EntryId{1}), large);
    const auto found = read(EntryId{2});
    ASSERT_TRUE(found) << found.error().to_string();
    EXPECT_EQ(found->ledger, ledger_);
    EXPECT_EQ(found->id, EntryId{2});
    EXPECT_EQ(found->last_confirmed, EntryId{0});
    EXPECT_EQ(found->ledger_bytes, 7u);
    EXPECT_EQ(as_text(found->payload.at(0)), "in pieces");
}

TEST_P(BookiesConformance, SaysWhatItLacks) {
    EXPECT_EQ(text(EntryId{0}), "not found");
    EXPECT_EQ(text(kNoEntry), "not found");
    ASSERT_EQ(code(add(0, "a")), "ok");
    EXPECT_EQ(text(EntryId{1}), "not found");
}

TEST_P(BookiesConformance, ShowsTheLastEntry) {
    for (const char* id : {"0", "1", "2"}) ASSERT_EQ(code(add(*id - '0', id)), "ok");
    const auto last = read(kNoEntry);
    ASSERT_TRUE(last) << last.error().to_string();
    EXPECT_EQ(last->id, EntryId{2});
    EXPECT_EQ(last->last_confirmed, EntryId{1});
}

TEST_P(BookiesConformance, CallsOverlap) {
    constexpr std::int64_t kEntries = 300;
    const auto to = connection();
    ASSERT_TRUE(to);
    auto done = std::make_shared<std::int64_t>(0);
    harness_->run([&]() -> Task<void> {
        Gate calls;
        for (std::int64_t id = 0; id < kEntries; ++id) {
            calls.spawn(harness_->executor(), [this, to, id, done]() -> Task<void> {
                const auto added =
                    co_await to->add(ledger_, EntryId{id}, encode_entry(entry(ledger_, id, std::to_string(id))));
                EXPECT_TRUE(added) << added.error().to_string();
                const auto found = co_await to->read(ledger_, EntryId{id}, Fence::kNo);
                if (found && as_text(found->payload.at(0)) == std::to_string(id)) ++*done;
            });
        }
        co_await calls.close();
    });
    EXPECT_EQ(*done, kEntries);
}

TEST_P(BookiesConformance, AnswersEachAddOnceAndNeverInsideACall) {
    ASSERT_EQ(code(add(0, "header")), "ok");
    const auto to = connection();
    std::map<std::int64_t, std::string> answers;
    harness_->run([&]() -> Task<void> {
        Signal answered;
        const auto begin = [&](std::int64_t id) {
            to->begin_add(ledger_, EntryId{id}, encode_entry(entry(ledger_, id, "x")), Purpose::kOrdinary,
                          [&, id](const Result<void>& added) {
                              answers[id] += code(added);
                              answered.notify_all();
                          });
        };
        begin(1);
        EXPECT_TRUE(answers.empty());
        while (answers.empty()) co_await answered.wait();
        // The bookie has entry 1 already, so its answer needs no disk.
        answers.clear();
        begin(1);
        EXPECT_TRUE(answers.empty());
        while (answers.empty()) co_await answered.wait();
        begin(2);
        to->close();
        begin(3);
        EXPECT_EQ(answers.size(), 1u);
        while (answers.size() < 3) co_await answered.wait();
    });
    EXPECT_EQ(answers, (std::map<std::int64_t, std::string>{{1, "ok"}, {2, "unavailable"}, {3, "unavailable"}}));
}

TEST_P(BookiesConformance, RefusesEntriesAfterAFence) {
    ASSERT_EQ(code(add(0, "header")), "ok");
    EXPECT_EQ(text(kNoEntry, Fence::kYes), "header");
    EXPECT_EQ(code(add(1, "late")), "fenced");
    EXPECT_EQ(code(add(0, "header")), "fenced");
    EXPECT_EQ(text(EntryId{1}), "not found");
    EXPECT_EQ(text(EntryId{0}, Fence::kYes), "header");
}

TEST_P(BookiesConformance, KeepsEntriesAndFenceThroughAKill) {
    ASSERT_EQ(code(add(0, "header")), "ok");
    ASSERT_EQ(code(add(1, "one")), "ok");
    EXPECT_EQ(text(EntryId{0}, Fence::kYes), "header");
    const auto old = connection();
    harness_->kill_and_start(bookie_);
    EXPECT_EQ(code(add(2, "late")), "fenced");
    EXPECT_EQ(text(kNoEntry), "one");
    EXPECT_FALSE(old->is_open());
    EXPECT_NE(connection(), old);
}

// The next two tests show weaknesses of real bookies that clients must work around. A strict bookie must not have them.
TEST_P(BookiesConformance, ForgetsTheFenceOfAnEmptyLedger) {
    EXPECT_EQ(text(kNoEntry, Fence::kYes), "not found");
    EXPECT_EQ(code(add(0, "late")), "fenced");
    harness_->kill_and_start(bookie_);
    EXPECT_EQ(code(add(0, "late")), harness_->is_strict() ? "fenced" : "ok");
}

TEST_P(BookiesConformance, AcceptsAnythingInAnyOrder) {
    if (harness_->is_strict()) {
        EXPECT_EQ(code(add(7, "seven")), "fenced");
        ASSERT_EQ(code(add(0, "header")), "ok");
    }
    EXPECT_EQ(code(add(7, "seven")), "ok");
    EXPECT_EQ(code(add(3, "three")), "ok");
    EXPECT_EQ(add(3, "other").ok(), !harness_->is_strict());
    EXPECT_EQ(text(kNoEntry), "seven");
    const std::string three = text(EntryId{3});
    EXPECT_TRUE(three == "three" || (three == "other" && !harness_->is_strict())) << three;
}

TEST_P(BookiesConformance, RefusesAnotherPassword) {
    ASSERT_EQ(code(add(0, "a")), "ok");
    Bookies& stranger = harness_->with_password("other");
    EXPECT_EQ(code(add(1, "b", &stranger)), "permission denied");
    const auto fenced = read(EntryId{0}, Fence::kYes, &stranger);
    ASSERT_FALSE(fenced);
    EXPECT_TRUE(fenced.error().is(ErrorCode::kPermissionDenied)) << fenced.error().to_string();
    EXPECT_EQ(code(add(1, "b")), "ok");
}

TEST_P(BookiesConformance, KeepsOneConnectionForAll) {
    const auto first = connection();
    ASSERT_TRUE(first);
    EXPECT_EQ(connection(), first);
    EXPECT_EQ(first->bookie(), bookie_);
    first->close();
    EXPECT_FALSE(first->is_open());
    const auto refused = now<Entry>([&] { return first->read(ledger_, EntryId{0}, Fence::kNo); });
    ASSERT_FALSE(refused);
    EXPECT_TRUE(refused.error().is(ErrorCode::kUnavailable)) << refused.error().to_string();
    const auto second = connection();
    ASSERT_TRUE(second);
    EXPECT_NE(second, first);
    EXPECT_EQ(code(add(0, "a")), "ok");
}

TEST_P(BookiesConformance, SaysWhichBookieItCannotReach) {
    const auto refused = now<std::shared_ptr<BookieConnection>>(
        [&] { return bookies().connect("nobody", Deadline::after(harness_->clock(), std::chrono::seconds{1})); });
    ASSERT_FALSE(refused);
    EXPECT_TRUE(refused.error().is(ErrorCode::kUnavailable)) << refused.error().to_string();
    EXPECT_NE(refused.error().detail().find("nobody"), std::string::npos) << refused.error().detail();
}

TEST_P(BookiesConformance, ReadsWhereNothingCanBeAdded) {
    ASSERT_EQ(code(add(0, "a")), "ok");
    if (!harness_->make_read_only(bookie_)) GTEST_SKIP() << "this bookie cannot be made read-only";
    EXPECT_EQ(code(add(1, "b")), "no space");
    EXPECT_EQ(text(EntryId{0}, Fence::kYes), "a");
}

}  // namespace millrace::ledger::testing
