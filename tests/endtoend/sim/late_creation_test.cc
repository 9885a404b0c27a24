// SPDX-License-Identifier: Apache-2.0
//
// A controller's request to create a segment is delayed, while other controllers create and delete that segment. The
// late controller then dies, so it cannot clean up. A writer that was paused all the time must not find the segment.
#include "client/table/calls.h"
#include "common/metadata/testing/one_session.h"
#include "controller/cluster/store_links.h"
#include "controller/segments/requests.h"
#include "controller/store/topics.h"
#include "controller/tables/lifecycle.h"
#include "controller/workflow/steps.h"
#include "tests/endtoend/sim/nodes_fixture.h"

namespace millrace::testing {
namespace {

using namespace std::chrono_literals;
namespace segments = controller::segments;

enum class Pause : std::uint8_t { kBeforeTickets, kBeforeCreation, kWithoutTickets, kOver };

// Passes creations on after a pause, and loses all other calls.
class LateSegments final : public segments::Segments {
public:
    LateSegments(Clock& clock, Segments& real, Pause pause) : clock_{clock}, real_{real}, pause_{pause} {}

    // The segment whose call waits, or has waited.
    const std::string& held() const { return held_; }
    void release() {
        pause_ = Pause::kOver;
        released_.notify_all();
    }

    Task<Result<segments::Tickets>> tickets(std::vector<std::string> names, Deadline) override {
        const Deadline deadline = co_await pass(Pause::kBeforeTickets, names.front());
        if (pause_ == Pause::kWithoutTickets) {
            pause_ = Pause::kBeforeCreation;
            co_return segments::Tickets{};
        }
        co_return co_await real_.tickets(names, deadline);
    }
    Task<Result<void>> create(std::string segment, segments::CreateOptions options, Deadline) override {
        const Deadline deadline = co_await pass(Pause::kBeforeCreation, segment);
        co_return co_await real_.create(segment, options, deadline);
    }
    Task<Result<wire::Message>> create_table(wire::CreateTableSegment request, wire::CreationTicket ticket,
                                             Deadline) override {
        const Deadline deadline = co_await pass(Pause::kBeforeCreation, request.segment);
        co_return co_await real_.create_table(request, ticket, deadline);
    }
    Task<Result<void>> seal(std::string, Deadline) override { co_return dead(); }
    Task<Result<void>> truncate(std::string, std::int64_t, Deadline) override { co_return dead(); }
    Task<Result<void>> remove(std::string, Deadline) override { co_return dead(); }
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
            (void)co_await tables.create(name, record, Deadline::after(runtime_.clock, 2min));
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

private:
    std::shared_ptr<metadata::MetadataStore> current() const override { return session_; }
    Task<std::shared_ptr<metadata::MetadataStore>> after(std::shared_ptr<metadata::MetadataStore>, Deadline) override {
        co_return nullptr;
    }
    std::string trouble() const override { return {}; }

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
    EXPECT_FALSE(accepts_an_event(create_stream_late(Pause::kBeforeCreation, false)));
    EXPECT_FALSE(accepts_an_event(create_stream_late(Pause::kBeforeTickets, false)));
    EXPECT_FALSE(exists(create_stream_late(Pause::kBeforeCreation, true)));
}

TEST_F(LateCreation, BringsNoTableBack) {
    EXPECT_FALSE(exists(create_table_late(Pause::kBeforeCreation, false)));
    EXPECT_FALSE(exists(create_table_late(Pause::kBeforeCreation, true)));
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

// The segment may belong to a mirror's copy by now.
TEST_F(LateCreation, AControllerWithoutItsSessionDeletesNothing) {
    ASSERT_TRUE(writes_within(10s));
    const std::string segment = segment_name(stream_, SegmentId{0});
    const std::shared_ptr<metadata::SimulatedMetadataStore> own =
        world_.run([this] { return nodes_->ensemble().open(runtime_); }).value();
    world_.run([&]() -> Task<void> {
        metadata::OneSession sessions{own};
        cluster::View view{runtime_, sessions, nodes_->state().containers(), "c1"};
        controller::StoreLinks late{runtime_, view, own->session(), {}};
        EXPECT_TRUE((co_await view.refresh(soon())).ok());
        nodes_->ensemble().expire(own->session());
        // In the second round, the node has a new session.
        for (int round = 0; round < 2; ++round) {
            EXPECT_FALSE((co_await late.truncate(segment, 13, soon())).ok());
            EXPECT_FALSE((co_await late.remove(segment, soon())).ok());
            sessions.replace({&nodes_->zookeeper(), [](metadata::MetadataStore*) {}});
        }
        co_await late.close();
        co_await view.close();
        co_await own->close();
    });
    const auto left = world_.run([&] { return segments::info(links(), segment, soon()); });
    ASSERT_TRUE(left.ok());
    EXPECT_EQ(left->start_offset, 0);
}

}  // namespace
}  // namespace millrace::testing
