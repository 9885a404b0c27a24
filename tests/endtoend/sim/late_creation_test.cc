// SPDX-License-Identifier: Apache-2.0
//
// A controller's request to create a segment is delayed, while other controllers create and delete that segment. The
// late controller then dies, so it cannot clean up. A writer that was paused all the time must not find the segment.
// Likewise, a delayed seal, truncation or deletion must not reach a mirror's copy that has taken the name.
#include "client/table/calls.h"
#include "controller/cluster/store_links.h"
#include "controller/segments/requests.h"
#include "controller/store/cuts.h"
#include "controller/store/records.h"
#include "controller/store/topics.h"
#include "controller/tables/lifecycle.h"
#include "controller/workflow/steps.h"
#include "proto/controller/methods.h"
#include "proto/records/copy_calls.pb.h"
#include "tests/endtoend/sim/nodes_fixture.h"

namespace millrace::testing {
namespace {

using namespace std::chrono_literals;
namespace segments = controller::segments;

enum class Pause : std::uint8_t { kBeforeTickets, kBeforeRequest, kWithoutTickets, kOver };

// Passes changes on after a pause, and loses all other calls.
class LateSegments final : public segments::Segments {
public:
    LateSegments(Clock& clock, Segments& real, Pause pause) : clock_{clock}, real_{real}, pause_{pause} {}

    bool deletes = false;  // otherwise the controller dies before it can clean up

    // The segment whose call waits, or has waited.
    const std::string& held() const { return held_; }
    void release() {
        pause_ = Pause::kOver;
        released_.notify_all();
    }

    Task<Result<segments::Tickets>> tickets(std::vector<std::string> names, Deadline) override {
        const Deadline deadline = co_await pass(Pause::kBeforeTickets, names.front());
        if (pause_ == Pause::kWithoutTickets) {
            pause_ = Pause::kBeforeRequest;
            co_return segments::Tickets{};
        }
        co_return co_await real_.tickets(names, deadline);
    }
    Task<Result<void>> create(std::string segment, segments::CreateOptions options, Deadline) override {
        const Deadline deadline = co_await pass(Pause::kBeforeRequest, segment);
        co_return co_await real_.create(segment, options, deadline);
    }
    Task<Result<wire::Message>> ask_with_ticket(std::string segment, wire::Message request, wire::CreationTicket ticket,
                                                Deadline) override {
        const Deadline deadline = co_await pass(Pause::kBeforeRequest, segment);
        co_return co_await real_.ask_with_ticket(segment, request, ticket, deadline);
    }
    Task<Result<void>> seal(std::string segment, Deadline, wire::CreationTicket ticket) override {
        const Deadline deadline = co_await pass(Pause::kBeforeRequest, segment);
        co_return co_await real_.seal(segment, deadline, ticket);
    }
    Task<Result<void>> truncate(std::string segment, std::int64_t offset, Deadline,
                                wire::CreationTicket ticket) override {
        const Deadline deadline = co_await pass(Pause::kBeforeRequest, segment);
        co_return co_await real_.truncate(segment, offset, deadline, ticket);
    }
    Task<Result<void>> remove(std::string segment, Deadline, wire::CreationTicket ticket) override {
        if (!deletes) co_return dead();
        const Deadline deadline = co_await pass(Pause::kBeforeRequest, segment);
        co_return co_await real_.remove(segment, deadline, ticket);
    }
    Task<Result<std::int64_t>> length(std::string, Deadline) override { co_return dead(); }
    Task<Result<wire::Message>> ask(std::string, wire::Message, Deadline) override { co_return dead(); }

private:
    static Error dead() { return {ErrorCode::kClosed, "the controller has died"}; }
    Task<Deadline> pass(Pause point, std::string segment) {
        if (pause_ == point) held_ = std::move(segment);
        while (pause_ == point) co_await released_.wait();
        co_return Deadline::after(clock_, 10s);
    }

    Clock& clock_;
    Segments& real_;
    Pause pause_;
    std::string held_;
    Signal released_;
};

// The tests run the late controller's steps themselves, in a session that outlasts the nodes.
class LateCreation : public NodesFixture, metadata::Sessions {
protected:
    void SetUp() override {
        start_with({}, {.serves_tables = true});
        session_ = {&nodes_->zookeeper(), [](metadata::MetadataStore*) {}};
        world_.run([this]() -> Task<void> {
            metadata::Sessions& sessions = *this;
            view_.emplace(runtime_, sessions, nodes_->state().containers(), "c1");
            links_.emplace(runtime_, *view_, nodes_->zookeeper().session(), segments::TokenSource{});
            EXPECT_TRUE((co_await view_->refresh(soon())).ok());
        });
    }
    void TearDown() override {
        world_.run([this] { return links_->close(); });
        world_.run([this] { return view_->close(); });
        NodesFixture::TearDown();
    }
    segments::Segments& links() { return *links_; }
    Deadline soon() const { return Deadline::after(runtime_.clock, 10s); }

    // Starts `work`, and lets its held call go on after `meanwhile`.
    void overtake(LateSegments& late, const std::function<Task<void>()>& work, const std::function<void()>& meanwhile) {
        Gate gate;
        gate.spawn(runtime_.executor, [&work] { return work(); });
        EXPECT_TRUE(within(10s, [&] { return !late.held().empty(); }));
        meanwhile();
        world_.run_for(2s);
        late.release();
        world_.run([&] { return gate.close(); });
    }
    bool exists(const std::string& segment) {
        const auto length = world_.run([&] { return links_->length(segment, soon()); });
        EXPECT_TRUE(length || length.error().is(ErrorCode::kNotFound));
        return length.ok();
    }
    bool accepts_an_event(const std::string& segment) {
        const auto appended = world_.run(
            [&] { return segments::append_if(*links_, segment, 0, Bytes::copy_of(as_bytes("event")), soon()); });
        return appended && *appended;
    }

    // These two return the name of the deleted segment.
    std::string create_stream_late(Pause pause, bool is_topic) {
        const StreamName name{"s", "late"};
        records::StreamRecord record;
        record.set_state(records::StreamRecord::CREATING);
        record.set_nonce(runtime_.random.next());
        record.mutable_config()->set_min_segments(1);
        if (is_topic) {
            record.mutable_topic()->set_version(controller::store::kTopicVersion);
            record.mutable_topic()->set_name(name.stream);
            record.mutable_topic()->set_id(record.nonce());
        }
        controller::store::StreamStore store{nodes_->zookeeper(), runtime_.clock};
        LateSegments late{runtime_.clock, *links_, pause};
        controller::workflow::Steps steps{runtime_, store, late};
        const auto work = [&]() -> Task<void> {
            auto begin = is_topic ? store.create_topic(name, record, {1}) : store.create(name, record, 1);
            EXPECT_TRUE((co_await std::move(begin)).ok());
            (void)co_await steps.next(name);
        };
        overtake(late, work, [&] {
            // This call finishes the creation that it finds.
            EXPECT_FALSE(world_.run([&] { return admin_->create_stream(name, {}); }).value());
            EXPECT_TRUE(exists(late.held()));
            EXPECT_TRUE(world_.run([&] { return admin_->seal(name); }).ok());
            EXPECT_TRUE(world_.run([&] { return admin_->remove(name); }).ok());
            restart_all();
        });
        return late.held();
    }
    std::string create_table_late(Pause pause, bool restarts) {
        const StreamName name{"s", "late"};
        records::KeyValueTableRecord record;
        record.set_partitions(1);
        record.set_primary_key_bytes(8);
        controller::tables::TableStore store{nodes_->zookeeper(), runtime_.clock};
        LateSegments late{runtime_.clock, *links_, pause};
        controller::tables::Lifecycle tables{runtime_, store, late};
        const auto work = [&]() -> Task<void> {
            (void)co_await tables.create(name, record, 0, Deadline::after(runtime_.clock, 2min));
            co_await tables.close();
        };
        overtake(late, work, [&] {
            EXPECT_TRUE(
                world_.run([&] { return client::table::fetch_layout(client_->controller, {"s", "late"}); }).ok());
            EXPECT_TRUE(exists(late.held()));
            EXPECT_TRUE(
                world_.run([&] { return client::table::delete_table(client_->controller, {"s", "late"}); }).ok());
            if (restarts) restart_all();
        });
        return late.held();
    }

    // The late controller takes the step for `intend`, while a copy replaces the stream. Returns the copy's state.
    std::string change_beside_copy(Pause pause, const std::function<void(records::StreamRecord&)>& intend) {
        const StreamName name{"s", "late" + std::to_string(++copies_)};
        EXPECT_TRUE(world_.run([&] { return admin_->create_stream(name, {}); }).ok());
        controller::store::StreamStore store{nodes_->zookeeper(), runtime_.clock};
        LateSegments late{runtime_.clock, *links_, pause};
        late.deletes = true;
        controller::workflow::Steps steps{runtime_, store, late};
        const auto work = [&]() -> Task<void> {
            const controller::store::StoredStream was = (co_await store.load(name)).value();
            records::StreamRecord now = was.record;
            intend(now);
            EXPECT_TRUE((co_await store.update(name, was, now, controller::store::StreamStore::Intent::kBegins)).ok());
            (void)co_await steps.next(name);
        };
        overtake(late, work, [&] {
            EXPECT_TRUE(world_.run([&] { return admin_->seal(name); }).ok());
            EXPECT_TRUE(world_.run([&] { return admin_->remove(name); }).ok());
            records::CopyRequest copy;
            copy.set_scope(name.scope);
            copy.set_stream(name.stream);
            copy.set_source("far");
            copy.set_config(client::serialized_config({}));
            copy.add_origin()->set_high(1);
            copy.add_segments()->set_high(1);
            const std::string method{proto::kCreateCopyMethod};
            EXPECT_TRUE(world_.run([&] { return client_->controller.call(method, copy.SerializeAsString()); }).ok());
        });
        const auto left = world_.run([&] { return segments::info(links(), late.held(), soon()); });
        return !left ? "deleted" : left->is_sealed ? "sealed" : left->start_offset > 0 ? "truncated" : "whole";
    }

private:
    std::shared_ptr<metadata::MetadataStore> current() const override { return session_; }
    Task<std::shared_ptr<metadata::MetadataStore>> after(std::shared_ptr<metadata::MetadataStore>, Deadline) override {
        co_return nullptr;
    }
    std::string trouble() const override { return {}; }

    int copies_ = 0;
    std::shared_ptr<metadata::MetadataStore> session_;
    std::optional<cluster::View> view_;
    std::optional<controller::StoreLinks> links_;
};

// This also proves that the other tests reach the race.
TEST_F(LateCreation, SucceedsWithoutTickets) {
    EXPECT_TRUE(accepts_an_event(create_stream_late(Pause::kWithoutTickets, false)));
    EXPECT_TRUE(exists(create_stream_late(Pause::kWithoutTickets, true)));
    EXPECT_TRUE(exists(create_table_late(Pause::kWithoutTickets, false)));
}

TEST_F(LateCreation, LeavesAPausedWriterNoSegment) {
    EXPECT_FALSE(accepts_an_event(create_stream_late(Pause::kBeforeRequest, false)));
    EXPECT_FALSE(accepts_an_event(create_stream_late(Pause::kBeforeTickets, false)));
    EXPECT_FALSE(exists(create_stream_late(Pause::kBeforeRequest, true)));
}

TEST_F(LateCreation, BringsNoTableBack) {
    EXPECT_FALSE(exists(create_table_late(Pause::kBeforeRequest, false)));
    EXPECT_FALSE(exists(create_table_late(Pause::kBeforeRequest, true)));
    EXPECT_FALSE(exists(create_table_late(Pause::kBeforeTickets, false)));
}

TEST_F(LateCreation, WaitsForASlowZooKeeper) {
    metadata::SimulatedOptions& zookeeper = nodes_->ensemble().options();
    const metadata::SimulatedOptions quick = zookeeper;
    zookeeper.latency_min = zookeeper.latency_max = 600ms;
    const Result<void> created = world_.run([this] { return links().create("s/slow/0.#epoch.0", {}, soon()); });
    zookeeper = quick;
    EXPECT_TRUE(created.ok()) << created.error().to_string();
}

TEST_F(LateCreation, ALateChangeSparesACopyOfTheSameName) {
    using records::StreamRecord;
    const std::map<std::string, std::function<void(StreamRecord&)>> intents{{"sealed",
                                                                             [](StreamRecord& now) {
                                                                                 now.set_state(StreamRecord::SEALING);
                                                                                 now.mutable_seal();
                                                                             }},
                                                                            {"truncated",
                                                                             [](StreamRecord& now) {
                                                                                 records::StreamCutRecord cut;
                                                                                 cut.add_segments(0);
                                                                                 cut.add_offsets(50);
                                                                                 controller::store::begin_truncation(
                                                                                     now, cut);
                                                                             }},
                                                                            {"deleted", [](StreamRecord& now) {
                                                                                 now.set_state(StreamRecord::SEALED);
                                                                                 controller::store::begin_removal(now);
                                                                             }}};
    for (const auto& [harm, intend] : intents) {
        EXPECT_EQ(change_beside_copy(Pause::kWithoutTickets, intend), harm);
        EXPECT_EQ(change_beside_copy(Pause::kBeforeTickets, intend), "whole") << harm;
        EXPECT_EQ(change_beside_copy(Pause::kBeforeRequest, intend), "whole") << harm;
    }
}

}  // namespace
}  // namespace millrace::testing
