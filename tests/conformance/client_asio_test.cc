// SPDX-License-Identifier: Apache-2.0
//
// Goal: millrace/asio.h loses no result to a timer, lets coroutines share an object, and survives every order of
// shutdown. Method: the in-memory server, with events that flow while timers of a few microseconds race each call.
#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <algorithm>
#include <array>
#include <future>
#include <numeric>
#include <thread>

#include <boost/asio/bind_executor.hpp>
#include <boost/asio/detached.hpp>
#include <boost/asio/io_context.hpp>
#include <boost/asio/use_future.hpp>

#include "millrace/asio.h"
#include "millrace/in_memory_server.h"

namespace millrace::asio_test {
namespace {

namespace net = boost::asio;
using namespace std::chrono_literals;
using namespace net::experimental::awaitable_operators;
using Program = std::function<net::awaitable<void>()>;
using Numbers = std::vector<int>;

Numbers numbers_below(int end) {
    Numbers numbers(static_cast<std::size_t>(end));
    std::iota(numbers.begin(), numbers.end(), 0);
    return numbers;
}
int number_of(const Event& event) { return std::stoi(std::string{as_text(event.payload).substr(0, 9)}); }

net::awaitable<void> pause_for(std::chrono::microseconds time) {
    net::steady_timer timer{co_await net::this_coro::executor, time};
    co_await timer.async_wait(net::use_awaitable);
}

// As an operand, this gets Asio's own operator.
template <class T>
net::awaitable<T> in_coroutine(net::awaitable<T> call) {
    co_await net::this_coro::throw_if_cancelled(false);
    co_return co_await std::move(call);
}

class AsioCalls : public ::testing::Test {
protected:
    AsioCalls() {
        client_->streams().create_scope("s").value();
        client_->streams().create_topic("s", "a", {}).value();
        client_->groups().create(group_, {.streams = {{stream_}}, .checkpoint_interval = {}}).value();
        server_->create_queue(queue_, "a", {{"millrace.share.order", "none"}}).value();
    }

    // Each event waits for the one before, so readers keep running dry.
    std::jthread trickle(int events) {
        return std::jthread{[this, events] {
            const auto writer = client_->create_writer(stream_).value();
            for (int i = 0; i < events; ++i) writer->write_and_wait("key", std::to_string(i)).value();
        }};
    }
    Numbers stored(const StreamName& stream) {
        client_->streams().seal(stream).value();
        const auto reader = client_->create_reader(stream).value();
        Numbers numbers;
        for (auto next = reader->next(1min); next->outcome == EventReader::Outcome::kEvent; next = reader->next(1min))
            numbers.push_back(number_of(next->event));
        return numbers;
    }
    std::unique_ptr<EventWriter> small_writer() {
        return client_->create_writer(stream_, {.memory_bytes = 1024 * 1024}).value();
    }

    const StreamName stream_{"s", "a"};
    const GroupName group_{"s", "g"};
    const GroupName queue_{"s", "q"};
    const std::string megabyte_ = std::string(1024 * 1024, ' ');
    const std::unique_ptr<InMemoryServer> server_ = InMemoryServer::create().value();
    std::unique_ptr<Client> client_ =
        server_->create_client({.connect_timeout = 1min, .log = [](LogLevel, std::string_view) {}}).value();
};

enum class Executor : std::uint8_t { kOneThread, kStrand, kThreads };

class AsioRaces : public AsioCalls, public ::testing::WithParamInterface<Executor> {
protected:
    void run(const std::vector<Program>& programs) {
        net::io_context loop;
        net::any_io_executor executor = loop.get_executor();
        if (GetParam() == Executor::kStrand) executor = net::make_strand(loop);
        std::vector<std::future<void>> ends;
        ends.reserve(programs.size());
        for (const Program& program : programs) ends.push_back(net::co_spawn(executor, program(), net::use_future));
        {
            std::vector<std::jthread> threads(GetParam() == Executor::kOneThread ? 0 : 2);
            for (std::jthread& thread : threads) thread = std::jthread{[&loop] { loop.run(); }};
            loop.run();
        }
        for (auto& end : ends) end.get();
    }

    // Returns nothing if a timer has won. Each race has another form and another time.
    template <class T>
    net::awaitable<std::optional<T>> race(asio::Operation<T> call, bool may_wrap = true) {
        const unsigned round = races_++;
        const std::array times{0us, 20us, 100us, 300us, 1000us};
        const std::chrono::microseconds time = times.at(round % times.size());
        // Asio's own operator needs a strand.
        const unsigned form = round / 5 % (may_wrap && GetParam() != Executor::kThreads ? 6 : 4);
        std::optional<T> result;
        const auto keep = [&result](auto ended) {
            if (T* const value = std::get_if<T>(&ended)) result = std::move(*value);
        };
        if (form == 0) keep(co_await (std::move(call) || pause_for(time)));
        if (form == 1) keep(co_await (pause_for(time) || std::move(call)));
        if (form == 2) keep(co_await (std::move(call) || pause_for(1h) || pause_for(time)));
        if (form == 3) keep(co_await (pause_for(time) || pause_for(1h) || std::move(call)));
        if (form == 4) keep(co_await (in_coroutine<T>(std::move(call)) || pause_for(time)));
        if (form == 5) keep(co_await (pause_for(time) || in_coroutine<T>(std::move(call))));
        co_return result;
    }
    // Repeats a call that a timer has beaten, which is right only if that call had no effect.
    template <class T>
    net::awaitable<Result<T>> insist(std::function<asio::Call<T>()> call, bool may_wrap = false) {
        for (;;) {
            std::optional<Result<T>> result = co_await race(call(), may_wrap);
            if (result) co_return std::move(*result);
        }
    }
    template <class Reader>
    net::awaitable<void> read_to_end(Reader& reader, Numbers& numbers) {
        for (;;) {
            const auto next = co_await insist<typename Reader::Next>([&] { return asio::next(reader); }, true);
            if (next->outcome == Reader::Outcome::kEndOfStream) co_return;
            numbers.push_back(number_of(next->event));
        }
    }
    std::jthread trickle_and_seal(int events) {
        return std::jthread{[this, events] {
            trickle(events).join();
            client_->streams().seal(stream_).value();
        }};
    }

    std::atomic<unsigned> races_ = 0;
};

INSTANTIATE_TEST_SUITE_P(On, AsioRaces, ::testing::Values(Executor::kOneThread, Executor::kStrand, Executor::kThreads));

TEST_P(AsioRaces, ReadsLoseNoEvent) {
    const auto reader = client_->create_reader(stream_).value();
    const auto member = client_->groups().join(group_).value();
    const std::jthread writer = trickle_and_seal(600);
    Numbers read;
    Numbers read_in_group;
    run({[&] { return read_to_end(*reader, read); }, [&] { return read_to_end(*member, read_in_group); }});
    EXPECT_EQ(read, numbers_below(600));
    EXPECT_EQ(read_in_group, numbers_below(600));
}

TEST_P(AsioRaces, OnlyOneOfTwoReadsTakesEffect) {
    const std::array readers{client_->create_reader(stream_).value(), client_->create_reader(stream_).value()};
    const std::jthread writer = trickle_and_seal(200);
    std::array<Numbers, 2> read;
    run({[&]() -> net::awaitable<void> {
        for (;;) {
            const auto first = co_await (asio::next(*readers[0]) || pause_for(100us) || asio::next(*readers[1]));
            if (first.index() == 1) continue;
            const auto& next = first.index() == 0 ? std::get<0>(first) : std::get<2>(first);
            if (next->outcome == EventReader::Outcome::kEndOfStream) break;
            read.at(first.index() / 2).push_back(number_of(next->event));
        }
        for (const std::size_t index : {0U, 1U}) co_await read_to_end(*readers.at(index), read.at(index));
    }});
    EXPECT_THAT(read, ::testing::Each(numbers_below(200)));
}

TEST_P(AsioRaces, CoroutinesWithTimeoutsShareAReader) {
    const auto member = client_->groups().join(group_).value();
    const std::jthread writer = trickle_and_seal(300);
    std::mutex mutex;
    Numbers read;
    const Program share = [&]() -> net::awaitable<void> {
        for (;;) {
            const auto next = co_await asio::next(*member, 1ms);
            if (next->outcome == GroupReader::Outcome::kEndOfStream) co_return;
            if (next->outcome == GroupReader::Outcome::kTimedOut) continue;
            const int number = number_of(next->event);
            if (number % 50 == 0) (co_await asio::commit(*member)).value();
            const std::lock_guard lock{mutex};
            read.push_back(number);
        }
    };
    run(std::vector<Program>(8, share));
    std::ranges::sort(read);
    EXPECT_EQ(read, numbers_below(300));
}

TEST_P(AsioRaces, AWriteThatATimerBeatsIsNotStored) {
    const auto writer = small_writer();
    std::atomic<int> count = 0;
    const Program write = [&]() -> net::awaitable<void> {
        for (int number = count++; number < 200; number = count++) {
            const std::string event = std::to_string(number) + megabyte_.substr(0, 100'000);
            (co_await insist<void>([&] { return asio::write(*writer, "key", event); }, true)).value();
        }
        (co_await insist<void>([&] { return asio::flush(*writer); }, true)).value();
    };
    run({write, write, write});
    EXPECT_EQ(writer->stats().acknowledged_events, 200U);
    Numbers numbers = stored(stream_);
    std::ranges::sort(numbers);
    EXPECT_EQ(numbers, numbers_below(200));
}

TEST_P(AsioRaces, ATakeLeavesNoRecordLocked) {
    const auto queue = client_->open_queue(queue_).value();
    const std::jthread writer = trickle(100);
    Numbers taken;
    run({[&]() -> net::awaitable<void> {
        while (taken.size() < 100) {
            const auto records =
                co_await insist<std::vector<QueueRecord>>([&] { return asio::take(*queue, 3, 1min); }, true);
            for (const QueueRecord& record : records.value()) {
                EXPECT_EQ(record.deliveries, 1) << "a lock has expired";
                taken.push_back(number_of(record.event));
                const std::vector<Queue::Settlement> one{{record.receipt}};
                const auto outcomes =
                    co_await insist<std::vector<Queue::Outcome>>([&] { return asio::settle(*queue, one, 1min); });
                EXPECT_THAT(outcomes.value(), ::testing::ElementsAre(Queue::Outcome::kDone));
            }
        }
    }});
    std::ranges::sort(taken);
    EXPECT_EQ(taken, numbers_below(100));
}

TEST_P(AsioRaces, CallsThatCannotBeUndoneDeliverTheirResults) {
    const StreamName copy{"s", "copy"};
    client_->streams().create_stream(copy, {}).value();
    const auto output = client_->create_transactional_writer(copy).value();
    const std::jthread writer = trickle(12);
    using Member = std::unique_ptr<GroupReader>;
    const GroupReaderOptions options{.name = "only", .store_interval = 1h};
    // The timer expires first, but only after the call has begun.
    const auto won = [](auto first) { return std::get<1>(std::move(first)).value(); };
    run({[&]() -> net::awaitable<void> {
        Member member = won(co_await (pause_for(0us) || asio::join(client_->groups(), group_, options)));
        won(co_await (pause_for(0us) || asio::commit(*member)));
        won(co_await (pause_for(0us) || asio::close(*member)));
        member = won(co_await (pause_for(0us) || asio::join_with_bookmark(client_->groups(), group_, options)));
        for (int round = 0; round < 12;) {
            const auto next = co_await asio::next(*member);
            const auto transaction = won(co_await (pause_for(0us) || asio::begin(*output)));
            if (next->outcome == GroupReader::Outcome::kEvent)
                (co_await asio::write(transaction->events(), "key", std::to_string(round++))).value();
            const std::vector<Transaction*> all{transaction.get()};
            won(co_await (pause_for(0us) || asio::commit_with(*member, all)));
        }
        const auto dropped = won(co_await (pause_for(0us) || asio::begin(*output)));
        (co_await asio::write(dropped->events(), "key", "99")).value();
        won(co_await (pause_for(0us) || asio::abort(*dropped)));
        const auto last = won(co_await (pause_for(0us) || asio::begin(*output)));
        (co_await asio::write(last->events(), "key", "12")).value();
        won(co_await (pause_for(0us) || asio::commit(*last)));
        last->wait_until_visible(1min).value();
    }});
    EXPECT_EQ(stored(copy), numbers_below(13));
}

TEST_F(AsioCalls, ManyCoroutinesOfTwoLoopsSleepOnOneObject) {
    const auto writer = small_writer();
    const auto reader = client_->create_reader(stream_).value();
    server_->stop().value();
    writer->write("key", "0" + megabyte_).value();
    std::array<net::io_context, 2> loops;
    std::vector<std::future<Result<void>>> writes;
    std::vector<std::future<Result<EventReader::Next>>> reads;
    for (std::size_t i = 1; i <= 20; ++i) {
        net::io_context& loop = loops.at(i % 2);
        const auto write = [&writer, i] { return asio::write(*writer, "key", std::to_string(i)); };
        writes.push_back(net::co_spawn(loop, write, net::use_future));
        reads.push_back(net::co_spawn(loop, asio::next(*reader), net::use_future));
    }
    std::promise<void> has_room;
    writer->when_ready([&has_room] { has_room.set_value(); });
    auto late_write = net::co_spawn(loops[0], asio::write(*writer, "key", "99", 1ms), net::use_future);
    auto late_flush = net::co_spawn(loops[0], asio::flush(*writer, 1ms), net::use_future);
    while (late_write.wait_for(0s) != std::future_status::ready || late_flush.wait_for(0s) != std::future_status::ready)
        loops[0].run_one_for(1ms);
    for (net::io_context& loop : loops) loop.poll();
    // A late note of the reader may wake them once, but they must not wake each other.
    for (net::io_context& loop : loops) EXPECT_LT(loop.run_for(50ms), 50U);
    EXPECT_EQ(late_write.get().error().code(), ErrorCode::kTimedOut);
    EXPECT_EQ(late_flush.get().error().fate(), Fate::kUnknown);
    auto room = has_room.get_future();
    EXPECT_EQ(room.wait_for(0s), std::future_status::timeout);

    server_->start().value();
    {
        const std::jthread other{[&loops] { loops[1].run(); }};
        loops[0].run();
    }
    room.get();
    for (auto& write : writes) EXPECT_TRUE(write.get().ok());
    for (auto& read : reads) EXPECT_EQ(read.get()->outcome, EventReader::Outcome::kEvent);
    writer->close().value();
    EXPECT_THAT(stored(stream_), ::testing::UnorderedElementsAreArray(numbers_below(21)));
}

TEST_F(AsioCalls, ABacklogLeavesTheLoopToOthers) {
    const auto writer = client_->create_writer(stream_).value();
    const auto reader = client_->create_reader(stream_).value();
    net::io_context loop;
    int calls = 0;
    int most_calls = 0;
    // A call and its work take at least 100 us, so a millisecond has at most 10, on any machine.
    const auto work = [&] {
        for (const auto end = std::chrono::steady_clock::now() + 100us; std::chrono::steady_clock::now() < end;)
            continue;
        most_calls = std::max(most_calls, ++calls);
    };
    const Program busy = [&]() -> net::awaitable<void> {
        for (int i = 0; i < 200; ++i, work()) (co_await asio::write(*writer, "key", "event")).value();
        (co_await asio::flush(*writer)).value();
        for (int i = 0; i < 200; ++i, work()) (co_await asio::next(*reader)).value();
        loop.stop();
    };
    const Program other = [&]() -> net::awaitable<void> {
        for (;; calls = 0) co_await net::post(loop, net::use_awaitable);
    };
    net::co_spawn(loop, other(), net::detached);
    net::co_spawn(loop, busy(), net::detached);
    loop.run();
    EXPECT_LE(most_calls, 10);
}

TEST_F(AsioCalls, TakeOtherTokensAndACancellation) {
    const auto reader = client_->create_reader(stream_).value();
    const auto writer = client_->create_writer(stream_).value();
    net::io_context loop;
    std::array<net::cancellation_signal, 2> signals;
    int ends = 0;
    asio::ready(*reader, net::bind_cancellation_slot(signals[0].slot(), net::bind_executor(loop, [&ends] { ++ends; })));
    auto read = net::co_spawn(loop, asio::next(*reader) || pause_for(1h),
                              net::bind_cancellation_slot(signals[1].slot(), net::use_future));
    loop.poll();
    EXPECT_EQ(ends, 0);
    for (net::cancellation_signal& signal : signals) signal.emit(net::cancellation_type::terminal);
    loop.run();
    EXPECT_EQ(ends, 1);
    EXPECT_ANY_THROW(read.get());
    EXPECT_TRUE(asio::call<void>([&writer](auto done) { writer->flush(done); }, net::use_future).get().ok());
}

TEST_P(AsioRaces, AWaitEndsWhenAnotherThreadDestroysItsObject) {
    auto reader = client_->create_reader(stream_).value();
    auto member = client_->groups().join(group_).value();
    auto read = asio::next(*reader);
    auto read_in_group = asio::next(*member);
    std::jthread other;
    run({[&]() -> net::awaitable<void> { EXPECT_EQ((co_await std::move(read)).error().code(), ErrorCode::kClosed); },
         [&]() -> net::awaitable<void> {
             EXPECT_EQ((co_await std::move(read_in_group)).error().code(), ErrorCode::kClosed);
         },
         [&]() -> net::awaitable<void> {
             co_await pause_for(1ms);
             other = std::jthread{[&] {
                 reader.reset();
                 member.reset();
             }};
         }});
}

TEST_F(AsioCalls, TheLoopTheClientAndItsObjectsEndInAnyOrder) {
    client_->tables().create({"s", "table"}).value();
    const auto writer = client_->create_writer(stream_).value();
    std::array order{0, 1, 2};
    do {
        auto client = server_->create_client({.log = [](LogLevel, std::string_view) {}}).value();
        auto reader = client->create_reader(stream_, {.from = ReaderOptions::From::kTail}).value();
        auto queue = client->open_queue(queue_).value();
        auto table = client->tables().open({"s", "table"}).value();
        auto output = client->create_transactional_writer(stream_).value();
        auto loop = std::make_unique<net::io_context>();
        bool has_joined = false;
        const Program owner = [&]() -> net::awaitable<void> {
            const auto member = (co_await asio::join(client->groups(), group_)).value();
            has_joined = true;
            for (;;) co_await (asio::next(*member) || pause_for(1h));
        };
        net::co_spawn(net::make_strand(*loop), owner(), net::detached);
        while (!has_joined) loop->run_one();
        net::co_spawn(*loop, asio::next(*reader), net::detached);
        net::co_spawn(*loop, asio::take(*queue, 1, 1h), net::detached);
        net::co_spawn(*loop, asio::begin(*output), net::detached);
        net::co_spawn(*loop, asio::join(client->groups(), group_), net::detached);
        loop->poll();
        loop->stop();
        for (const int step : order) {
            if (step == 0) loop.reset();
            if (step == 1) client.reset();
            if (step == 2)
                std::ignore = std::tuple{std::move(reader), std::move(queue), std::move(table), std::move(output)};
            EXPECT_TRUE(writer->write_and_wait("key", "0").ok());
        }
    } while (std::ranges::next_permutation(order).found);
}

TEST_F(AsioCalls, LeaveNoTransactionOpenThatBeginsWhileTheClientCloses) {
    net::io_context loop;
    const auto output = client_->create_transactional_writer(stream_).value();
    auto begun = net::co_spawn(loop, asio::begin(*output), net::use_future);
    loop.poll();
    client_.reset();
    loop.run();
    const auto transaction = begun.get();
    EXPECT_FALSE(transaction.ok() && (*transaction)->write("key", "event").ok());
}

TEST_F(AsioCalls, EndWhenTheirClientIsDestroyed) {
    const auto reader = client_->create_reader(stream_).value();
    const auto member = client_->groups().join(group_).value();
    const auto queue = client_->open_queue(queue_).value();
    net::io_context loop;
    auto read = net::co_spawn(loop, asio::next(*reader), net::use_future);
    auto read_in_group = net::co_spawn(loop, asio::next(*member), net::use_future);
    loop.poll();
    client_.reset();
    auto taken = net::co_spawn(loop, asio::take(*queue, 1, 1h), net::use_future);
    loop.run();
    EXPECT_EQ(read.get().error().code(), ErrorCode::kClosed);
    EXPECT_EQ(read_in_group.get().error().code(), ErrorCode::kClosed);
    EXPECT_EQ(taken.get().error().code(), ErrorCode::kClosed);
    auto closed = net::co_spawn(loop, asio::close(*member), net::use_future);
    loop.restart();
    loop.run();
    EXPECT_EQ(closed.get().error().code(), ErrorCode::kClosed);
}

}  // namespace
}  // namespace millrace::asio_test
