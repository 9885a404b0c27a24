// SPDX-License-Identifier: Apache-2.0
//
// One promise of the mirror or of a copy in each case, between two simulated servers.
#include <gtest/gtest.h>

#include "cli/mirror/copy_calls.h"
#include "cli/mirror/stream_copy.h"
#include "cli/mirror/testing/sites.h"
#include "client/control/call_into.h"
#include "client/transaction/transaction_core.h"
#include "common/model/copy.h"
#include "common/telemetry/metrics.h"
#include "proto/records/bookmarks.pb.h"
#include "proto/records/overview.pb.h"
#include "tests/sim/scoped_mutant.h"

namespace millrace::mirror {
namespace {

::testing::AssertionResult says(const std::string& text, std::string_view part) {
    if (text.find(part) != std::string::npos) return ::testing::AssertionSuccess();
    return ::testing::AssertionFailure() << text;
}

template <class T>
std::string refusal(const Result<T>& result) {
    return result ? "accepted" : result.error().detail();
}

class Mirror : public ::testing::Test, protected Sites {
protected:
    Mirror() : Sites{1} { must(from.create_stream(kStream, {})); }

    void copy_for(std::chrono::seconds time, Flags flags) {
        Process& process = start(std::move(flags));
        world.run_for(time);
        kill(process);
    }
    // The target's metadata can take a second for each write.
    void wait_until_copied() {
        for (int polls = 0; !difference(true).empty(); ++polls) {
            ASSERT_LT(polls, 300) << difference(true);
            world.run_for(100ms);
        }
    }
    void copy_a_while() { copy_for(5s, {}); }
    void remove_from(client::StreamAdmin& side) {
        must(side.seal(kStream));
        must(side.remove(kStream));
    }
    SegmentId only_segment() { return must(from.tail(kStream)).offsets.begin()->first; }
    // Appends as a byte stream's writer does.
    void append_bytes(client::ClientCore& side, WriterId writer, std::string bytes) {
        const SegmentId id = only_segment();
        const std::int64_t end = must(client::SegmentQuestions{side}.info(kStream, id)).write_offset;
        const Bytes data = Bytes::copy_of(as_bytes(bytes));
        client::Retry retry = side.segment_retry(false);
        const auto ask = [&](std::function<wire::Message(wire::RequestId)> make) {
            return must(side.pool.call(kStream, id, std::move(make), retry, 10s, Permission::kReadUpdate));
        };
        ask([&](wire::RequestId request) { return wire::SetupAppend{request, writer, segment_name(kStream, id), ""}; });
        ask([&](wire::RequestId request) { return wire::ConditionalBlockEnd{writer, end, end, data, request}; });
    }
    // Kills a mirror after its first append, and finishes the copy.
    void lose_source_early(int attempts = 5) {
        Process& process = start();
        const auto has_bytes = [this] {
            const auto tail = run(to.tail(kStream));
            return tail && tail->offsets.begin()->second > 0;
        };
        while (!has_bytes()) {
        }
        kill(process);
        finish_without_source();
        // The whole copy can fall between two slow polls.
        if (attempts == 1 || must(to.tail(kStream)).offsets != must(from.tail(kStream)).offsets) return;
        remove_from(to);
        lose_source_early(attempts - 1);
    }
    double lag_seconds() {
        const std::string page = telemetry::render();
        const std::string series = "millrace_mirror_lag_seconds{copy=\"s/t\"} ";
        return std::stod(page.substr(page.find(series) + series.size()));
    }
};

TEST_F(Mirror, CopyRefusesOtherChangesUntilItIsFinished) {
    const StreamConfig config{.scaling = {ScalingPolicy::By::kEvents, 1, 2},
                              .retention = {RetentionPolicy::By::kMilliseconds, 1000, 0}};
    must(write(user.from, 100, 10));
    must(from.update_configuration(kStream, config));
    Process& process = start();
    wait_until_copied();
    kill(process);
    const Position head = must(to.head(kStream));
    const Position tail = must(to.tail(kStream));
    EXPECT_EQ(must(to.configuration(kStream)).retention, config.retention);
    const auto transactions = must(client::TransactionalWriterCore::open(user.to, kStream, {}));
    for (const std::string& refused :
         {refusal(run(write(user.to, 1, 10))), refusal(run(write(user.to, 1, 9 << 20))), refusal(run(scale(user.to))),
          refusal(run(transactions->begin())), refusal(run(to.update_configuration(kStream, {})))}) {
        EXPECT_TRUE(says(refused, "is a mirror stream or topic"));
    }
    world.run_for(10min);
    EXPECT_EQ(must(to.head(kStream)), head);
    EXPECT_EQ(must(to.tail(kStream)), tail);

    EXPECT_TRUE(says(finish_without_source(), tail.to_string()));
    must(write(user.to, 1, 10));
    must(client::ask(user.to.controller, proto::kResumeRetentionMethod, records::ChangeFields{}));
    world.run_for(10min);
    EXPECT_EQ(must(to.head(kStream)), must(to.tail(kStream)));
    EXPECT_TRUE(says(failure_of(start()), "finished earlier"));
    EXPECT_EQ(finish(), "");
}

// Each slow instance pauses at another step of an early epoch.
TEST_F(Mirror, AnInstanceThatWakesUpDoesNotMissEpochsThatAnotherHasCopied) {
    for (int left = 70; left > 0; --left) must(scale(user.from));
    std::vector<Process*> slow;
    for (int i = 0; i < 12; ++i) {
        Process& process = *slow.emplace_back(&start());
        ASSERT_TRUE(world.run_until([&] { return process.output.find("follows") != std::string::npos; }, 1min));
        world.run_for(i * 1ms);
        process.node.pause();
    }
    copy_for(30s, {});
    must(from.truncate(kStream, {kStream, must(to.tail(kStream)).offsets}));
    world.run_for(1s);
    for (Process* process : slow) process->node.resume();
    world.run_for(30s);
    for (Process* process : slow) EXPECT_FALSE(says(process->output, "has stopped")) << process->output;
}

TEST_F(Mirror, AppendsNothingAfterTheFinish) {
    const auto grows = [this] {
        Process& process = start();
        must(write(user.from, 1, 10));
        wait_until_copied();
        finish_without_source();
        const Position tail = must(to.tail(kStream));
        must(write(user.from, 1, 10));
        EXPECT_EQ(failure_of(process), "");
        return must(to.tail(kStream)) != tail;
    };
    EXPECT_FALSE(grows());
    remove_from(to);
    const sim::ScopedMutant mutant{"mirror.copy_takes_any_writer"};
    EXPECT_TRUE(grows());
}

TEST_F(Mirror, NeverEndsInsideAnEvent) {
    must(write(user.from, 5, 3 << 20));
    lose_source_early();
    EXPECT_EQ(difference(false), "");
    EXPECT_NE(difference(true), "");
    remove_from(to);
    const sim::ScopedMutant mutant{"mirror.append_parts_of_events"};
    lose_source_early();
    EXPECT_TRUE(says(difference(false), "ends inside an event"));
}

TEST_F(Mirror, TwoInstancesCopyEachLargeEventOnce) {
    for (const std::size_t bytes : {10, 9 << 20, 5 << 20, 10}) must(write(user.from, 1, bytes));
    start();
    EXPECT_EQ(finish(), "");
    EXPECT_EQ(difference(true), "");
}

TEST_F(Mirror, CopiesAByteStream) {
    has_events = false;
    start();
    // The second looks like the beginning of a large event.
    for (const std::string& bytes :
         {std::string{"abc"}, std::string{"\0\0\0\0\1\0\0\0", 8}, std::string(5 << 20, 'x')}) {
        append_bytes(user.from, {}, bytes);
        world.run_for(1s);
        EXPECT_EQ(difference(true), "");
    }
}

TEST_F(Mirror, BeginsAtAHeadInTheMiddleOfAMergeAndKeepsItAcrossARestart) {
    must(from.scale(kStream, {only_segment()}, {{0, 0.5}, {0.5, 1}}));
    must(write(user.from, 20, 10));
    const Offsets halves = must(from.tail(kStream)).offsets;
    must(write(user.from, 20, 10));
    must(from.scale(kStream, {halves.begin()->first, halves.rbegin()->first}, {{0, 1}}));
    must(write(user.from, 20, 10));
    must(user.from.controller.truncate(kStream, {*halves.rbegin(), {only_segment(), -1}}));
    copy_for(5s, {.keep_truncated = true});
    EXPECT_EQ(difference(true), "");
    // The first restart replays the log, and the second loads a snapshot.
    for (const auto wait : {0min, 30min}) {
        world.run_for(wait);
        const sim::FaultTarget server = new_site.targets().front();
        server.stop(sim::Death::kKill);
        server.start();
        wait_for_servers();
        EXPECT_EQ(difference(true), "");
    }
}

TEST_F(Mirror, CopiesTruncationsUnlessToldOtherwise) {
    must(write(user.from, 5, 10));
    copy_a_while();
    const Position head = must(from.head(kStream));
    must(from.truncate(kStream, must(from.tail(kStream))));
    copy_for(5s, {.keep_truncated = true});
    EXPECT_EQ(must(to.head(kStream)), head);
    copy_a_while();
    EXPECT_EQ(difference(true), "");
}

TEST_F(Mirror, StopsIfTheSourceHasDroppedUnreadEventsAndBeginsAgainUnderTheSameName) {
    copy_a_while();
    must(write(user.from, 1, 10));
    must(from.truncate(kStream, must(from.tail(kStream))));
    EXPECT_TRUE(says(failure_of(start()), "has dropped events that the mirror stream lacks: bytes 0 to 18"));
    must(scale(user.from));
    must(from.truncate(kStream, must(from.tail(kStream))));
    EXPECT_TRUE(says(finish(), "before the mirror saw its end"));
    remove_from(to);
    EXPECT_EQ(finish(), "");
    EXPECT_EQ(difference(true), "");
}

TEST_F(Mirror, StopsIfTheSourceIsDeletedOrMadeAnewAndKeepsTheCopy) {
    must(write(user.from, 1, 10));
    copy_a_while();
    const Position tail = must(to.tail(kStream));
    remove_from(from);
    EXPECT_TRUE(says(failure_of(start()), "the source has deleted the stream. "));
    must(from.create_stream(kStream, {}));
    must(write(user.from, 5, 10));
    EXPECT_TRUE(says(failure_of(start()), "made it anew"));
    EXPECT_EQ(must(to.tail(kStream)), tail);
}

TEST_F(Mirror, StopsAtASourceWithTheSameIdsAndOtherBytes) {
    copy_a_while();
    const WriterId earlier{tagged_attribute(kMirrorTag, 1).bytes};
    append_bytes(user.to, earlier, "of another source");
    EXPECT_TRUE(says(failure_of(start()), "is shorter than in the mirror stream"));
    must(write(user.from, 5, 10));
    EXPECT_TRUE(says(failure_of(start()), "has other bytes than in the mirror stream"));
    const sim::ScopedMutant mutant{"mirror.trust_equal_ids"};
    EXPECT_EQ(finish(), "");
    EXPECT_NE(difference(true), "");
}

TEST_F(Mirror, AFinishedCopyTakesOnlyThePositionsOfItsSourceThatItHasReached) {
    const auto verdict = [this](const Position& position) {
        return refusal(run(to.checked_cut("it", kStream, position)));
    };
    must(write(user.from, 2, 10));
    copy_a_while();
    const Position reached = must(from.tail(kStream));
    must(write(user.from, 1, 10));
    const Position lost = must(from.tail(kStream));
    // A reader that runs during the finish keeps this history.
    Position own = must(to.tail(kStream));
    finish_without_source();
    must(write(user.to, 3, 10));
    own.offsets = must(to.tail(kStream)).offsets;

    EXPECT_EQ(verdict(reached), "accepted");
    EXPECT_EQ(verdict(own), "accepted");
    EXPECT_TRUE(says(verdict(lost), "beyond the end of the stream's earlier history"));
    EXPECT_EQ(verdict({kStream, lost.offsets}), "accepted");
    EXPECT_TRUE(says(refusal(run(from.checked_cut("it", kStream, own))), "comes from another server"));
}

TEST_F(Mirror, LeavesAnOrdinaryStreamAloneAndGoesOnWithNewMatches) {
    must(to.create_scope("s"));
    must(to.create_stream(kStream, {}));
    must(from.create_stream({"s", "u"}, {}));
    Process& process = start();
    world.run_for(5s);
    EXPECT_TRUE(says(process.output, "s/t has stopped: the target has a stream of this name that does not mirror"));
    const StreamName later{"s", "later"};
    must(from.create_stream(later, {}));
    must(write(user.from, 3, 10, later));
    world.run_for(5s);
    EXPECT_EQ(must(to.tail(later)), must(from.tail(later)));
    must(write(user.to, 1, 10));
}

TEST_F(Mirror, SealsTheCopyOfASealedStreamAndKeepsItAfterTheSource) {
    for (int i = 0; i < 3; ++i) {
        must(write(user.from, 9, 10));
        must(scale(user.from));
    }
    must(from.seal(kStream));
    copy_a_while();
    EXPECT_EQ(difference(true), "");
    EXPECT_TRUE(must(describe_copy(user.to.controller, kStream)).sealed());
    must(from.remove(kStream));
    EXPECT_EQ(finish(), "");
    EXPECT_TRUE(must(describe_copy(user.to.controller, kStream)).finished());
}

TEST_F(Mirror, FinishWaitsForTheWritersAndTheLagShowsAnOutage) {
    Process& process = start({.finish = true});
    for (int i = 0; i < 20; ++i) {
        must(write(user.from, 1, 10));
        world.run_for(500ms);
    }
    EXPECT_FALSE(process.exit);
    EXPECT_LT(lag_seconds(), 1);
    const sim::FaultTarget server = old_site.targets().front();
    server.stop(sim::Death::kKill);
    world.run_for(1min);
    EXPECT_GT(lag_seconds(), 55);
    server.start();
    EXPECT_EQ(failure_of(process), "");
    EXPECT_EQ(difference(true), "");
}

TEST_F(Mirror, CopiesGroupsAndBookmarksIntoAnotherScope) {
    must(write(user.from, 2, 10));
    client::group::GroupAdmin groups{user.from};
    must(groups.create(kGroup, {.streams = {{kStream}}}));
    const client::group::Segment segment{only_segment(), kStream};
    const auto update = [this](client::ClientCore& side, const GroupName& group, client::group::Updates updates) {
        client::group::Replica replica{side, group};
        must(replica.refresh());
        EXPECT_TRUE(must(replica.try_write(std::move(updates))));
        run(replica.close());
    };
    using namespace client::group;
    update(user.from, kGroup, {AddReader{"r"}, Acquire{"r", segment}, ConfirmCheckpoint{"c", "r", {{segment, 18}}}});
    records::BookmarkRequest request;
    request.set_scope("s");
    request.set_name("b");
    const auto call = [&](client::ClientCore& side, const std::string& name) {
        return must(side.controller.call("/millrace.Cluster/" + name, request.SerializeAsString()));
    };
    records::BookmarkReply opened;
    ASSERT_TRUE(opened.ParseFromString(call(user.from, "openBookmark")));
    *request.mutable_version() = opened.version();
    records::BookmarkPosition& position = *request.add_positions();
    position.set_scope("s");
    position.set_stream("t");
    position.add_segments(0);
    position.add_offsets(36);
    position.set_history(must(from.tail(kStream)).history);
    call(user.from, "commitBookmark");

    Process& process = start({.into = "other"});
    world.run_for(5s);
    const GroupName copy{"other", "g"};
    const auto copied = [&] { return must(GroupAdmin{user.to}.describe(copy)); };
    EXPECT_EQ(copied().streams.at(0).position, *Position::parse("other/t:0.0@18"));
    EXPECT_FALSE(copied().config.streams.at(0).from);
    EXPECT_EQ(copied().generation, 0);
    request.set_scope("other");
    records::Bookmark bookmark;
    ASSERT_TRUE(bookmark.ParseFromString(call(user.to, "describeBookmark")));
    position.set_scope("other");
    EXPECT_EQ(bookmark.positions(0).SerializeAsString(), position.SerializeAsString());

    update(user.to, copy, {AddReader{"local"}});
    update(user.from, kGroup, {Release{"r", segment, 36}});
    world.run_for(5s);
    EXPECT_TRUE(says(process.output, "reader group s/g is not copied: the target's group of this name has readers"));
    EXPECT_TRUE(says(failure_of(start({.finish = true, .into = "other"})), "has readers"));
    update(user.to, copy, {RemoveReader{"local"}});
    world.run_for(5s);
    EXPECT_EQ(copied().streams.at(0).position, *Position::parse("other/t:0.0@36"));

    EXPECT_FALSE(copied().marked);
    update(user.from, kGroup, {SetDistance{"#marked", 30'000}});
    world.run_for(5s);
    EXPECT_TRUE(copied().marked) << "after a failover, any reader could take events from the program's output";
    update(user.from, kGroup, {RemoveReader{"#marked"}});
    world.run_for(5s);
    EXPECT_FALSE(copied().marked);

    // A slower instance stores an older position.
    const client::group::Segment other{segment.id, {"other", "t"}};
    update(user.to, copy, {AddReader{"x"}, Acquire{"x", other}, Release{"x", other, 18}, RemoveReader{"x"}});
    world.run_for(40s);
    EXPECT_EQ(copied().streams.at(0).position, *Position::parse("other/t:0.0@36"));
}

TEST_F(Mirror, GroupsWaitForAStoppedCopyUntilItsSourceIsGone) {
    const StreamName output{"s", "out"};
    must(from.create_stream(output, {}));
    Process& process = start();
    world.run_for(5s);
    must(to.seal(output));
    must(to.remove(output));
    must(write(user.from, 2, 10, output));
    client::group::GroupAdmin groups{user.from};
    must(groups.create(kGroup, {.streams = {{kStream}}}));
    world.run_for(20s);
    client::group::GroupAdmin copies{user.to};
    EXPECT_FALSE(run(copies.describe(kGroup)));
    EXPECT_TRUE(says(process.output, "a failover would skip their output: s/out has stopped"));
    {
        const sim::ScopedMutant mutant{"mirror.positions_before_output"};
        world.run_for(20s);
        EXPECT_TRUE(run(copies.describe(kGroup)));
    }
    const GroupName later{"s", "later"};
    must(groups.create(later, {.streams = {{kStream}}}));
    must(from.seal(output));
    must(from.remove(output));
    world.run_for(20s);
    EXPECT_TRUE(run(copies.describe(later)));
}

TEST_F(Mirror, TheSourcesTailIncludesTheCommitsThatAreDecided) {
    Sides sides{user.from, {user.to, [](const std::string&) {}}};
    StreamCopy copy{sides, kStream, kStream};
    const auto writer = must(client::TransactionalWriterCore::open(user.from, kStream, {}));
    for (std::int64_t events = 1; events <= 20; ++events) {
        const auto transaction = must(writer->begin());
        run(write(*transaction->events(), 1, 10));
        must(transaction->commit());
        EXPECT_EQ(must(copy.source_tail()).value().begin()->second, 18 * events);
        run(transaction->close());
    }
    run(sides.close());
}

TEST_F(Mirror, RetentionWaitsAfterAFailoverUntilANewerCallResumesIt) {
    must(from.update_configuration(kStream, {.retention = {RetentionPolicy::By::kBytes, 100, 100}}));
    copy_a_while();
    const auto early = must(client::ask(user.to.controller, proto::kTicketMethod, records::NoFields{}));
    EXPECT_TRUE(says(finish_without_source(), "resume-retention"));
    must(write(user.to, 100, 100));
    const Position head = must(to.head(kStream));
    const auto channel = user.rpc.channel({"new-server", testing::SimServers::kControllerPort});
    must(channel->call(proto::kResumeRetentionMethod.path(), early.SerializeAsString(),
                       Deadline::after(world.clock(), 10s)));
    run(channel->close());
    world.run_for(5min);
    EXPECT_EQ(must(to.head(kStream)), head);
    must(client::ask(user.to.controller, proto::kResumeRetentionMethod, records::ChangeFields{}));
    world.run_for(5min);
    EXPECT_NE(must(to.head(kStream)), head);
}

TEST_F(Mirror, CopyMayBeginAtAnyChunkAndRefusesEpochsThatDoNotFit) {
    const auto add = [](auto& segments, std::int32_t number, std::int32_t epoch, double high) {
        records::CopySegment& one = *segments.Add();
        one.set_id(SegmentId::of(number, StreamEpoch{epoch}).value);
        one.set_high(high);
    };
    // The history keeps this epoch in a group of chunks.
    constexpr std::int32_t kFirst = 64 * 1001;
    records::CopyRequest request;
    request.set_source("s/t");
    request.set_config(client::serialized_config({}));
    request.set_epoch(kFirst);
    add(*request.mutable_origin(), 0, 0, 1);
    add(*request.mutable_segments(), 7, kFirst, 1);
    request.set_id(must(create_copy(user.to.controller, kStream, request)).id());
    request.set_change(records::CopyRequest::ADVANCE);
    const auto advance = [&](std::int32_t to_epoch, std::int32_t number, std::int32_t epoch, double high) {
        request.set_epoch(to_epoch);
        request.clear_segments();
        add(*request.mutable_segments(), number, epoch, high);
        return refusal(run(change_copy(user.to.controller, kStream, request)));
    };
    EXPECT_TRUE(says(advance(kFirst + 2, 8, kFirst + 2, 1), "cannot go on with epoch"));
    EXPECT_TRUE(says(advance(kFirst + 1, 8, kFirst + 2, 1), "cannot have segment"));
    EXPECT_TRUE(says(advance(kFirst + 1, 8, kFirst, 1), "lacks segment"));
    EXPECT_TRUE(says(advance(kFirst + 1, -1, kFirst + 1, 1), "out of range"));
    EXPECT_TRUE(says(advance(kFirst + 1, 8, kFirst + 1, 0.5), "does not fit"));
    for (int repeat = 0; repeat < 2; ++repeat) EXPECT_EQ(advance(kFirst + 1, 8, kFirst + 1, 1), "accepted");
    remove_from(to);
    EXPECT_TRUE(says(advance(kFirst + 2, 9, kFirst + 2, 1), "no stream"));
}

TEST(MirrorPatterns, MatchWholeNamesButNoInternalOnes) {
    const Patterns patterns = Patterns::of({"shop/*", "lo?/a"}, {"orders.*"}, "").value();
    EXPECT_TRUE(patterns.has_stream({"shop", "x"}) && patterns.has_stream({"log", "a"}));
    EXPECT_FALSE(patterns.has_stream({"shop", "_RGx"}) || patterns.has_stream({"log", "ab"}));
    EXPECT_TRUE(patterns.has_topic("orders_1") && !patterns.has_topic("my-orders"));
    for (const char* bad : {"shop", "/a", "a/", "a/b/c", "a/_b"}) EXPECT_FALSE(Patterns::of({bad}, {}, "").ok()) << bad;
}

}  // namespace
}  // namespace millrace::mirror
