// SPDX-License-Identifier: Apache-2.0
//
// Goal: a change takes effect at most once, and only on the object that its caller saw. Method: run_late_workload(), by
// seed, and the cases in which a late request has cost data.
#include "tests/endtoend/sim/late_requests.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <cstdlib>

#include "client/table/calls.h"
#include "client/writer/writer_core.h"
#include "common/telemetry/log.h"
#include "controller/segments/wire_segments.h"
#include "proto/controller/controller.pb.h"
#include "proto/controller/methods.h"
#include "proto/controller/ticket.h"
#include "proto/records/topic_calls.pb.h"
#include "server/frontend/kafka_groups.h"
#include "tests/sim/scoped_mutant.h"
#include "tests/sim/seeded_test.h"

namespace millrace::testing {
namespace {

const bool kLateLogsOnlyInReplays = [] {
    if (std::getenv("MILLRACE_SEED") == nullptr) log_line::set_level(log_line::Level::kError);
    return true;
}();

class SimLateRequests : public sim::SeededTest {};

TEST_P(SimLateRequests, HaveNoEffect) {
    EXPECT_THAT(run_late_workload(seed()).violations, ::testing::IsEmpty());
    expect_error_lines("process is dead");
}

INSTANTIATE_TEST_SUITE_P(Seeds, SimLateRequests, sim::seeds(4), sim::seed_name);

// Returns those of `kinds` that the first seeds leave out of `part`.
std::set<std::string> never_in(std::set<std::string> LateOutcome::* part, std::set<std::string> kinds) {
    for (std::uint64_t seed = 1; seed <= 40 && !kinds.empty(); ++seed) {
        const LateOutcome outcome = run_late_workload(seed);
        for (const std::string& kind : outcome.*part) kinds.erase(kind);
    }
    return kinds;
}

TEST(SimLateRequestsRun, ReachesEveryCallThatHasATicket) {
    EXPECT_THAT(never_in(&LateOutcome::delivered, LateRequests::all_kinds()), ::testing::IsEmpty());
}

// A new action must get a ticket, or a place in this list.
TEST(KafkaGroupsActions, EachHasATicketOrNeedsNone) {
    using R = records::KafkaGroupsRequest;
    // The last two change something; docs/internals/decisions/controllers.md#late-and-repeated-requests explains them.
    const std::set<int> without{R::LIST,           R::DESCRIBE,      R::FIND_TIME, R::LIST_TRANSACTIONS,
                                R::FIND_UNENDED,   R::TERMS,         R::QUEUES,    R::FIND_ENDS,
                                R::SUBSCRIBERS,    R::FIND_OLD_KEYS, R::TICKET,    R::TRANSACTION_TICKET,
                                R::REFRESH_QUEUES, R::RETRY_QUEUES,  R::DROP_SCOPE};
    const std::set<std::string> with = LateRequests::all_kinds();
    for (int action = R::Action_MIN; action <= R::Action_MAX; ++action) {
        if (!R::Action_IsValid(action)) continue;
        const std::string name = R::Action_Name(static_cast<R::Action>(action));
        EXPECT_NE(with.contains(name), without.contains(action)) << name;
    }
}

void expect_harm(const char* mistake, std::set<std::string> kinds) {
    const sim::ScopedMutant mutant{mistake};
    EXPECT_THAT(never_in(&LateOutcome::harmful, std::move(kinds)), ::testing::IsEmpty());
}

TEST(SimLateRequestsMutants, CallsByNameAlone) {
    expect_harm(
        "controller.no_tickets",
        {"createScope",       "deleteScope",  "deleteScopeRecursive", "createStream",        "updateStream",
         "sealStream",        "deleteStream", "createKeyValueTable",  "deleteKeyValueTable", "createReaderGroup",
         "deleteReaderGroup", "removeWriter", "openBookmark",         "deleteBookmark",      "changeSchemas",
         "createCopy",        "changeCopy",   "createTopic",          "changeTopic",         "partitionTopic",
         "deleteTopic",       "change"});
}
TEST(SimLateRequestsMutants, AStreamThatForgetsItsChanges) {
    expect_harm("controller.change_ignores_tickets", {"updateStream", "changeTopic"});
}
TEST(SimLateRequestsMutants, ACreationAfterARemoval) {
    expect_harm("controller.creation_ignores_ticket", {"createScope", "createStream", "createKeyValueTable"});
}
TEST(SimLateRequestsMutants, UsersWithoutTickets) { expect_harm("users.change_ignores_tickets", {"changeUsers"}); }
TEST(SimLateRequestsMutants, GroupsByNameAlone) {
    expect_harm("groups.no_tickets", {"CREATE_SHARE", "RESET", "CONFIGURE", "DELETE"});
}

class LateRequest : public ::testing::Test {
protected:
    LateRequest() { create(); }

    template <class F>
    auto succeed(F call) {
        auto result = rig_.world().run(std::move(call));
        EXPECT_TRUE(result.ok()) << result.error().to_string();
        return result;
    }
    void create() {
        (void)succeed([&] { return admin_.create_scope("s"); });
        (void)succeed([&] { return admin_.create_stream(stream_, {}); });
    }
    void write(const StreamName& stream) {
        const auto writer = succeed([&] { return client::WriterCore::open(rig_.client(), stream, {}); }).value();
        bool is_stored = false;
        rig_.world().run([&]() -> Task<void> {
            EXPECT_TRUE(writer->write(0.5, "event", [&](const Result<void>& done) { is_stored = done.ok(); }).ok());
            co_return;
        });
        EXPECT_TRUE(rig_.world().run_until([&] { return is_stored; }, std::chrono::minutes{1}));
        rig_.world().run([&] { return writer->stop(); });
    }
    // The first request of `change` arrives only after `later`, and must leave everything as it is.
    void expect_no_effect(const std::function<void()>& change, const std::function<void()>& later) {
        (void)rig_.take_copies();
        rig_.arm(LateRequests::Fault::kHeld);
        change();
        const std::vector<LateRequests::Copy> copies = rig_.take_copies();
        ASSERT_FALSE(copies.empty());
        later();
        rig_.settle();
        const LateRequests::State before = rig_.state({"s"});
        for (const LateRequests::Copy& copy : copies) rig_.deliver(copy);
        EXPECT_EQ(LateRequests::difference(before, rig_.state({"s"})), "");
    }
    void keep_for(std::int64_t ms) {
        const auto edit = [ms](StreamConfig& config) -> Result<void> {
            config.retention = {};
            if (ms > 0) config.retention.by = RetentionPolicy::By::kMilliseconds;
            config.retention.least = ms;
            return ok();
        };
        (void)succeed([&] { return admin_.change_configuration(stream_, edit); });
    }
    Result<std::string> call(const std::string& method, const google::protobuf::Message& request) {
        return succeed([&] { return controller_.call(method, request.SerializeAsString()); });
    }

    const StreamName stream_{"s", "x"};
    LateRequests rig_{1};
    client::StreamAdmin& admin_ = rig_.admin();
    client::ControllerClient& controller_ = rig_.client().controller;
};

TEST_F(LateRequest, ATruncationAtTheTailKeepsNewerRecords) {
    const StreamName topic{"s", "k"};
    records::TopicRequest request;
    request.set_scope("s");
    request.set_topic("k");
    request.set_partitions(1);
    (void)call("/millrace.Cluster/createTopic", request);
    write(topic);
    const Position tail = succeed([&] { return admin_.tail(topic); }).value();
    request.mutable_cut()->set_is_tail(true);
    for (const auto& [segment, offset] : tail.offsets) {
        request.mutable_cut()->add_segments(segment.value);
        request.mutable_cut()->add_positions(offset);
    }
    records::Topic described;
    ASSERT_TRUE(described.ParseFromString(call("/millrace.Cluster/describeTopic", request).value()));
    request.add_starts()->set_offset(described.partitions(0).stable_offset());
    expect_no_effect([&] { (void)call("/millrace.Cluster/truncateTopic", request); }, [&] { write(topic); });
}

TEST_F(LateRequest, ADeletionSparesTheNextTable) {
    const auto create_table = [&] {
        (void)succeed([&] { return client::table::create_table(controller_, {"s", "t"}, {.partitions = 1}); });
    };
    create_table();
    expect_no_effect([&] { (void)succeed([&] { return client::table::delete_table(controller_, {"s", "t"}); }); },
                     create_table);
}

TEST_F(LateRequest, ARecursiveDeletionSparesTheNextScope) {
    expect_no_effect([&] { (void)succeed([&] { return client::table::delete_scope_recursive(controller_, "s"); }); },
                     [&] { create(); });
}

TEST_F(LateRequest, ASealAndADeletionSpareTheNextStream) {
    const auto remove = [&] {
        (void)succeed([&] { return admin_.seal(stream_); });
        (void)succeed([&] { return admin_.remove(stream_); });
    };
    expect_no_effect(remove, [&] { create(); });
}

TEST_F(LateRequest, AnUpdateDoesNotUndoALaterOne) {
    expect_no_effect([&] { keep_for(3'600'000); }, [&] { keep_for(0); });
    // The late update had found nothing to change, and the configuration that it expects is in force again.
    expect_no_effect([&] { keep_for(0); }, [&] { keep_for(3'600'000); });
}

TEST_F(LateRequest, ANoteOfTimeSparesTheNextStream) {
    namespace api = io::pravega::controller::stream::api::grpc::v1;
    api::TimestampFromWriter note;
    note.set_writer("w");
    note.mutable_position()->mutable_streaminfo()->set_scope("s");
    note.mutable_position()->mutable_streaminfo()->set_stream("x");
    (*note.mutable_position()->mutable_cut())[0] = 0;
    const auto result = [&] {
        api::TimestampResponse reply;
        EXPECT_TRUE(reply.ParseFromString(call(proto::controller_method("noteTimestampFromWriter"), note).value()));
        return reply.result();
    };
    EXPECT_EQ(result(), api::TimestampResponse::SUCCESS);
    (void)succeed([&] { return client::table::delete_scope_recursive(controller_, "s"); });
    create();
    EXPECT_EQ(result(), api::TimestampResponse::INVALID_POSITION);
}

TEST_F(LateRequest, ANoteOfTimeBringsNoRemovedWriterBack) {
    namespace api = io::pravega::controller::stream::api::grpc::v1;
    api::TimestampFromWriter note;
    note.set_writer("w");
    note.set_timestamp(5);
    note.mutable_position()->mutable_streaminfo()->set_scope("s");
    note.mutable_position()->mutable_streaminfo()->set_stream("x");
    (*note.mutable_position()->mutable_cut())[0] = 0;
    const auto take_ticket = [&] { return call(std::string{proto::kTicketMethod}, api::ScopeInfo{}).value(); };
    const auto is_taken = [&](const std::string& ticket) {
        const std::string method = proto::controller_method("noteTimestampFromWriter");
        return rig_.world().run([&] { return controller_.call(method, note.SerializeAsString() + ticket); }).ok();
    };
    const auto remove = [&] {
        api::RemoveWriterRequest request;
        request.set_writer("w");
        *request.mutable_stream() = note.position().streaminfo();
        api::RemoveWriterResponse reply;
        EXPECT_TRUE(reply.ParseFromString(call(proto::controller_method("removeWriter"), request).value()));
        return reply.result();
    };
    // The first try creates the stream's list of writers, which outdates its own ticket.
    EXPECT_FALSE(is_taken(take_ticket()));
    const std::string ticket = take_ticket();
    ASSERT_TRUE(is_taken(ticket));
    EXPECT_EQ(remove(), api::RemoveWriterResponse::SUCCESS);
    for (int second = 0; second < 60; ++second) {
        ASSERT_FALSE(is_taken(ticket)) << second;
        rig_.world().run_for(std::chrono::seconds{1});
    }
    EXPECT_EQ(remove(), api::RemoveWriterResponse::UNKNOWN_WRITER);
}

TEST_F(LateRequest, AScopeTakesItsGroupsAlong) {
    const std::string table = "s/rust_kvtable/0.#epoch.0";
    controller::segments::WireSegments store{rig_.client().runtime, rig_.nodes().store_of(table)};
    const auto creates_table = [&] {
        wire::CreateTableSegment request;
        request.segment = table;
        const Deadline deadline = Deadline::after(rig_.world().clock(), std::chrono::seconds{10});
        return std::holds_alternative<wire::SegmentCreated>(
            succeed([&] { return store.ask(table, request, deadline); }).value());
    };
    records::KafkaGroupsRequest request;
    request.set_action(records::KafkaGroupsRequest::CONFIGURE);
    request.set_scope("s");
    request.set_group("q");
    (*request.mutable_settings())["share.delivery.count.limit"] = "3";
    for (const bool is_recursive : {true, false}) {
        (void)succeed([&] { return server::ask_kafka_groups(controller_, request); });
        EXPECT_TRUE(creates_table());
        if (is_recursive) EXPECT_FALSE(rig_.world().run([&] { return admin_.delete_scope("s"); }).ok());
        EXPECT_FALSE(creates_table());
        EXPECT_TRUE(rig_.state({"s"}).contains("group s/q"));
        (void)succeed([&] {
            return is_recursive ? client::table::delete_scope_recursive(controller_, "s") : admin_.delete_scope("s");
        });
        EXPECT_TRUE(succeed([&] { return admin_.create_scope("s"); }).value());
        EXPECT_FALSE(rig_.state({"s"}).contains("group s/q"));
    }
    EXPECT_TRUE(creates_table());
    rig_.world().run([&] { return store.close(); });
}

}  // namespace
}  // namespace millrace::testing
