// SPDX-License-Identifier: Apache-2.0
//
// Goal: the client is a good guest in a service. It never has to block, says when keys move, gives up in time, and
// leaves the process alone. Method: both servers of client_fixture.h.
#include <fcntl.h>
#include <gmock/gmock.h>
#include <gtest/gtest.h>
#include <netinet/in.h>
#include <sys/socket.h>
#include <sys/wait.h>
#include <unistd.h>

#include <csignal>
#include <filesystem>
#include <fstream>
#include <future>
#include <set>
#include <thread>

#include <boost/asio/co_spawn.hpp>
#include <boost/asio/experimental/awaitable_operators.hpp>
#include <boost/asio/io_context.hpp>
#include <boost/asio/use_future.hpp>

#include "millrace/asio.h"
#include "tests/conformance/client_fixture.h"

namespace millrace::testing {
namespace {

using namespace std::chrono_literals;
using ::testing::ElementsAre, ::testing::HasSubstr;

std::set<std::filesystem::path> entries_of(const std::string& directory) {
    return {std::filesystem::directory_iterator{directory}, {}};
}

void run_on_asio(const std::function<boost::asio::awaitable<void>()>& program) {
    boost::asio::io_context loop;
    auto done = boost::asio::co_spawn(loop, program(), boost::asio::use_future);
    loop.run();
    done.get();
}

TEST_P(ClientConformance, AWriterGivesUpInTimeAndTheLogTellsOfTheOutage) {
    const auto writer = client_->create_writer(stream_, {.memory_bytes = 1024 * 1024, .wait_timeout = 50ms}).value();
    const auto other = client_->create_writer(stream_).value();
    ASSERT_TRUE(other->write_and_wait("key", "first").ok());
    stop_server();

    EXPECT_EQ(writer->write_and_wait("key", std::string(1024 * 1024, 'x')).error().fate(), Fate::kUnknown);
    const Error full = writer->write("key", "no room").error();
    EXPECT_EQ(full.code(), ErrorCode::kTimedOut);
    EXPECT_EQ(full.fate(), Fate::kNotApplied);
    EXPECT_EQ(writer->flush().error().code(), ErrorCode::kTimedOut);
    EXPECT_FALSE(writer->try_write_record({"key", "no room"}).value());
    std::promise<void> has_room;
    writer->when_ready([&] { has_room.set_value(); });
    ASSERT_TRUE(other->write("key", "lost").ok());
    EXPECT_EQ(other->close_within(10ms).error().code(), ErrorCode::kTimedOut);
    EXPECT_EQ(other->stats().failed_events, 1U);
    auto room = has_room.get_future();
    EXPECT_EQ(room.wait_for(0s), std::future_status::timeout);

    start_server();
    room.get();
    EXPECT_TRUE(writer->close_within(1min).ok());
    EXPECT_EQ(writer->stats().acknowledged_events, 1U);
    EXPECT_THAT(log(), HasSubstr("a server is out of reach"));
    EXPECT_THAT(log(), HasSubstr("a server answers again"));
}

TEST_P(ClientConformance, ReadersCanBeInterruptedAndKnowTheirLag) {
    const auto reader = client_->create_reader(stream_).value();
    const auto member = client_->groups().join(group_).value();
    {
        const std::jthread other{[&] {
            reader->interrupt();
            member->interrupt();
        }};
        EXPECT_EQ(reader->next(1h)->outcome, EventReader::Outcome::kTimedOut);
        EXPECT_EQ(member->next(1h)->outcome, GroupReader::Outcome::kTimedOut);
    }
    write(3);
    EXPECT_EQ(reader->next(1min)->outcome, EventReader::Outcome::kEvent);
    EXPECT_EQ(member->next(1min)->outcome, GroupReader::Outcome::kEvent);
    EXPECT_EQ(reader->lag().value(), 18);
    EXPECT_EQ(member->lag().value(), 18);
    EXPECT_EQ(reader->stats().segments, 1U);
    EXPECT_EQ(member->stats().segments, 1U);
}

TEST_P(ClientConformance, AReaderHearsWhenItsKeysComeAndGo) {
    std::vector<std::string> heard;
    const auto note = [&](const std::string& what) {
        return [&heard, what](const SegmentKeys& keys) {
            heard.push_back(what + std::to_string(keys.segment.number()) + (keys.is_lost ? " lost" : ""));
        };
    };
    const auto reader = client_->groups().join(group_, {.on_assigned = note("+"), .on_revoked = note("-")}).value();
    const auto read_until = [&](std::size_t count) {
        while (heard.size() < count) (void)reader->next(10ms).value();
        std::sort(heard.begin(), heard.end());
        return std::exchange(heard, {});
    };
    EXPECT_THAT(read_until(1), ElementsAre("+0"));
    client_->streams().scale(stream_, {SegmentId{0}}, {{0, 0.5}, {0.5, 1}}).value();
    EXPECT_THAT(read_until(3), ElementsAre("+1", "+2", "-0"));
    auto other = client_->groups().join(group_).value();
    const std::string moved = read_until(1).at(0).substr(1);
    other.reset();
    EXPECT_THAT(read_until(1), ElementsAre("+" + moved));
    client_->groups().reader_offline(group_, reader->name()).value();
    EXPECT_THAT(read_until(4), ElementsAre("+1", "+2", "-1 lost", "-2 lost"));
    reader->close().value();
    EXPECT_THAT(heard, ElementsAre("-1", "-2"));
}

TEST_P(ClientConformance, AReaderStoresOnlyWhatItFinishesByHand) {
    write(5);
    auto reader = client_->groups().join(group_, {.finish_by_hand = true}).value();
    std::vector<GroupReader::Next> events;
    while (events.size() < 5) events.push_back(reader->next(1min).value());
    std::jthread{[&] { reader->finish(events[1]); }}.join();
    reader->close().value();

    reader = client_->groups().join(group_, {.finish_by_hand = true}).value();
    client_->streams().seal(stream_).value();
    for (int i = 2; i < 5; ++i) events[i] = reader->next(1min).value();
    EXPECT_EQ(as_text(events[2].event.payload), "2");
    EXPECT_EQ(reader->next(100ms)->outcome, GroupReader::Outcome::kTimedOut);
    reader->finish(events[4]);
    EXPECT_EQ(reader->next(1min)->outcome, GroupReader::Outcome::kEndOfStream);
}

TEST_P(ClientConformance, OneThreadOnAsioCopiesAStreamExactlyOnce) {
    using namespace boost::asio::experimental::awaitable_operators;
    constexpr int kEvents = 3000;
    const StreamName copy{"s", "copy"};
    client_->streams().create_stream(copy, {}).value();
    const auto writer = client_->create_writer(stream_, {.memory_bytes = 1024 * 1024}).value();
    const auto output = client_->create_transactional_writer(copy).value();
    const auto checker = client_->create_reader(copy).value();
    const auto produce = [&]() -> boost::asio::awaitable<void> {
        for (int i = 0; i < kEvents; ++i)
            (co_await asio::write(*writer, "key", std::to_string(i) + std::string(1000, ' '))).value();
        (co_await asio::flush(*writer)).value();
    };
    const auto forward = [&]() -> boost::asio::awaitable<void> {
        const auto reader =
            (co_await asio::join_with_bookmark(client_->groups(), group_, {.store_interval = 20ms})).value();
        for (int events = 0; events < kEvents;) {
            const auto transaction = (co_await asio::begin(*output)).value();
            while (events < kEvents) {
                const auto next = (co_await asio::next(*reader)).value();
                if (next.outcome != GroupReader::Outcome::kEvent) break;
                (co_await asio::write(transaction->events(), "key", std::string{as_text(next.event.payload)})).value();
                ++events;
            }
            const std::vector<Transaction*> all{transaction.get()};
            (co_await asio::commit_with(*reader, all)).value();
        }
        (co_await asio::close(*reader)).value();
    };
    run_on_asio([&]() -> boost::asio::awaitable<void> {
        co_await (produce() && forward());
        for (int i = 0; i < kEvents; ++i)
            EXPECT_EQ(std::stoi(std::string{as_text((co_await asio::next(*checker))->event.payload)}), i);
        EXPECT_EQ((co_await asio::next(*checker, 10ms))->outcome, EventReader::Outcome::kTimedOut);
    });
}

TEST_P(ClientConformance, AWorkerKeepsItsCountsInATable) {
    const StateOptions options{.table = {"s", "counts"},
                               .key = [](const Event& event) { return std::string{as_text(event.payload)}; },
                               .handle =
                                   [](const Event&, KeyContext& key) {
                                       key.state = key.state.value_or("") + "x";
                                       return ok();
                                   }};
    for (int round = 0; round < 2; ++round) {
        write(1500);
        if (round == 1) client_->streams().seal(stream_).value();
        const auto worker = client_->groups().join_with_state(group_, options).value();
        while (worker->process(1min).value() != StateWorker::Outcome::kEndOfStream && round == 1) continue;
        EXPECT_TRUE(worker->close().ok());
    }
    const auto rows = client_->tables().open(options.table).value();
    const auto scan = rows->scan().value();
    int counted = 0;
    while (const auto row = scan->next().value()) counted += row->value == "xx" ? 1 : 0;
    EXPECT_EQ(counted, 1500);
    EXPECT_EQ(rows->size().value(), 1500U);
}

TEST_P(ClientConformance, AWorkersStepEndsAfterASlowEventOrAnInterrupt) {
    write(4);
    std::unique_ptr<StateWorker> worker;
    int handled = 0;
    const auto handle = [&](const Event&, KeyContext&) {
        if (++handled == 4) throw std::runtime_error{"a bug"};
        if (handled == 2)
            worker->interrupt();
        else
            std::this_thread::sleep_for(11ms);
        return ok();
    };
    const auto key = [](const Event& event) { return std::string{as_text(event.payload)}; };
    worker =
        client_->groups().join_with_state(group_, {.table = {"s", "counts"}, .key = key, .handle = handle}).value();
    for (int before = 0; before < 3; before = handled) {
        worker->process(1min).value();
        ASSERT_LE(handled, before + 1);
    }
    EXPECT_THROW(while (worker->process(1min)) continue, std::runtime_error);
    EXPECT_THAT(worker->process(0ms).error().detail(), HasSubstr("with the key '3'. To go on without it, run"));
}

TEST_P(ClientConformance, RegistersSchemasAndNamesThemInEvents) {
    SchemaRegistry& registry = client_->schemas();
    const std::string text = "syntax = \"proto3\"; message A { int32 n = 1; }";
    const RegisteredSchema added = registry.add("s", "a-value", SchemaFormat::kProtobuf, text).value();
    EXPECT_EQ(registry.add("s", "a-value", SchemaFormat::kProtobuf, text)->id, added.id);
    EXPECT_EQ(registry.newest("s", "a-value")->id, added.id);
    const std::string event = added.with_header("value");
    const RegisteredSchema found = registry.find("s", RegisteredSchema::id_of(event).value()).value();
    EXPECT_EQ(found.text, text);
    EXPECT_EQ(found.value_of(event).value(), "value");
    EXPECT_EQ(found.value_of(event.substr(0, 5) + "\4\2\2nested").value(), "nested");
    EXPECT_FALSE(found.value_of(event.substr(0, 5) + "\4\2").ok());
    EXPECT_FALSE(found.value_of("{}").ok());

    const auto code = [&](SchemaFormat format, const std::string& other) {
        return registry.add("s", "a-value", format, other).error().code();
    };
    EXPECT_EQ(code(SchemaFormat::kProtobuf, "syntax = \"proto3\"; message A { string n = 1; }"),
              ErrorCode::kFailedPrecondition);
    EXPECT_EQ(code(SchemaFormat::kAvro, "{"), ErrorCode::kInvalidArgument);
    EXPECT_EQ(registry.newest("s", "b-value").error().code(), ErrorCode::kNotFound);
}

TEST_P(ClientConformance, AForkedChildGetsErrorsAndDoesNotHarmItsParent) {
    auto writer = client_->create_writer(stream_).value();
    auto reader = client_->groups().join(group_).value();
    ASSERT_TRUE(writer->write_and_wait("key", "before").ok());
    const auto bytes = client_->create_byte_reader(stream_).value();
    ASSERT_TRUE(bytes->read(1, 1min).ok());
    const pid_t child = ::fork();
    if (child == 0) {
        const auto names_fork = [](const auto& result) {
            return !result && result.error().detail().find("fork()") != std::string::npos;
        };
        const bool all_fail = names_fork(connect()) && names_fork(client_->streams().create_scope("t")) &&
                              names_fork(writer->write("key", "child")) && names_fork(writer->close()) &&
                              names_fork(reader->next(1h)) && names_fork(reader->commit()) &&
                              names_fork(bytes->read(1, 1h));
        writer.reset();
        reader.reset();
        client_.reset();
        in_memory_.reset();
        ::_exit(all_fail ? 0 : 1);
    }
    int status = -1;
    ASSERT_EQ(::waitpid(child, &status, 0), child);
    EXPECT_EQ(status, 0);
    EXPECT_TRUE(writer->write_and_wait("key", "after").ok());
    EXPECT_EQ(as_text(reader->next(1min)->event.payload), "before");
    EXPECT_EQ(as_text(reader->next(1min)->event.payload), "after");
}

// Exits with the number of threads that would take a SIGTERM.
void count_threads_open_to_signals() {
    const SilentServer silent;
    const auto client = Client::create({.controller = silent.address(), .connect_timeout = 50ms}).value();
    (void)client->streams().list_scopes();
    const auto server = InMemoryServer::create().value();
    int threads = 0;
    for (const std::filesystem::path& task : entries_of("/proc/self/task")) {
        std::ifstream file{task / "status"};
        for (std::string line; std::getline(file, line);) {
            if (!line.starts_with("SigBlk:")) continue;
            threads += (std::stoull(line.substr(7), nullptr, 16) & (1ULL << (SIGTERM - 1))) == 0 ? 1 : 0;
        }
    }
    ::_exit(threads);
}

// This needs a new process, in which no real server has started gRPC's threads.
TEST(ClientThreads, LeaveSignalsToTheProgramsOwnThread) {
    GTEST_FLAG_SET(death_test_style, "threadsafe");
    EXPECT_EXIT(count_threads_open_to_signals(), ::testing::ExitedWithCode(1), "");
}

class RealClient : public ClientFixture {
protected:
    RealClient() : ClientFixture{ServerKind::kReal} {}
};

TEST_F(RealClient, ItsSocketsCloseAtExec) {
    const auto writer = client_->create_writer(stream_).value();
    ASSERT_TRUE(writer->write_and_wait("key", "event").ok());

    // The server in this process has sockets too, so only those count that lead to one of its listeners.
    std::set<in_port_t> listening;
    std::map<int, in_port_t> peers;
    for (const std::filesystem::path& entry : entries_of("/proc/self/fd")) {
        const int fd = std::stoi(entry.filename());
        sockaddr_in6 address{};  // an IPv4 address has its port in the same place
        socklen_t size = sizeof address;
        auto* const any = reinterpret_cast<sockaddr*>(&address);
        if (::getsockname(fd, any, &size) != 0 || any->sa_family == AF_UNIX) continue;
        if (::getpeername(fd, any, &size) == 0) {
            peers[fd] = address.sin6_port;
        } else {
            listening.insert(address.sin6_port);
        }
    }
    std::erase_if(peers, [&](const auto& peer) { return !listening.contains(peer.second); });
    EXPECT_GE(peers.size(), 2U);
    for (const auto& [fd, port] : peers) EXPECT_NE(::fcntl(fd, F_GETFD) & FD_CLOEXEC, 0) << ntohs(port);
}

}  // namespace
}  // namespace millrace::testing
