// SPDX-License-Identifier: Apache-2.0
//
// The random changes of run_late_workload(), and its checker. Each kind of object has one name.
#include <functional>

#include "client/table/calls.h"
#include "common/cluster/change.h"
#include "common/schema/registry_terms.h"
#include "proto/controller/controller.pb.h"
#include "proto/controller/methods.h"
#include "proto/records/bookmarks.pb.h"
#include "proto/records/copy_calls.pb.h"
#include "proto/records/schemas.pb.h"
#include "proto/records/topic_calls.pb.h"
#include "server/frontend/kafka_groups.h"
#include "server/frontend/users.h"
#include "tests/endtoend/sim/late_requests.h"

namespace millrace::testing {
namespace {

namespace api = io::pravega::controller::stream::api::grpc::v1;
using Groups = records::KafkaGroupsRequest;

class LateWorkload {
public:
    explicit LateWorkload(std::uint64_t seed) : rig_{seed} {}

    LateOutcome run() {
        constexpr int kChanges = 250;
        const std::vector<Change> changes = all_changes();
        std::vector<const Change*> lots;
        for (const Change& change : changes) lots.insert(lots.end(), change.weight, &change);
        for (int count = 0; count < kChanges; ++count) {
            make(*lots[draw(lots.size())]);
            for (int left = 2; left > 0 && !late_.empty(); --left) deliver_one();
            if (random().one_in(100)) restart_a_node();
        }
        return outcome_;
    }

private:
    // `call` returns whether the server has granted the change.
    struct Change {
        std::size_t weight = 1;
        std::function<bool()> call;
        bool removes = false;  // its repeat finds nothing, and says so
    };

    Random& random() { return rig_.world().random(); }
    std::size_t draw(std::size_t count) { return random().between(0, count); }
    client::ControllerClient& controller() { return rig_.client().controller; }
    template <class F>
    auto await(F call) {
        return rig_.world().run(std::move(call));
    }

    void make(const Change& change) {
        using Fault = LateRequests::Fault;
        const auto fault = static_cast<Fault>(draw(4));
        rig_.arm(fault);
        const bool is_granted = change.call();
        rig_.arm(Fault::kNone);
        rig_.settle();
        const LateRequests::State before = std::exchange(state_, rig_.state({scope_}));
        const std::string effect = LateRequests::difference(before, state_);
        const std::vector<LateRequests::Copy> copies = rig_.take_copies();
        if (!is_granted && !change.removes && !effect.empty() && !copies.empty())
            outcome_.violations.push_back(copies.back().kind + " has failed, but " + effect);
        // A refused call may still take effect once, as its error says, but never in a later scope.
        for (const LateRequests::Copy& copy : copies) (is_granted ? late_ : refused_).push_back(copy);
        const bool has_scope = std::ranges::any_of(state_, [](const auto& one) { return one.first.ends_with("/+s"); });
        if (has_scope) return;
        if (state_.contains("group s/q") && before.size() > state_.size())
            outcome_.violations.emplace_back("a Kafka group has outlived its scope");
        for (LateRequests::Copy& copy : std::exchange(refused_, {})) {
            if (copy.method != std::string_view{"/millrace.Cluster/kafkaGroups"}) late_.push_back(std::move(copy));
        }
    }

    void deliver_one() {
        // Recent copies meet the same object in another state, and older ones meet its successors.
        const std::size_t among = random().one_in(2) ? late_.size() : std::min<std::size_t>(late_.size(), 12);
        const LateRequests::Copy& copy = late_[late_.size() - 1 - draw(among)];
        rig_.deliver(copy);
        outcome_.delivered.insert(copy.kind);
        const LateRequests::State before = std::exchange(state_, rig_.state({scope_}));
        const std::string effect = LateRequests::difference(before, state_);
        if (effect.empty()) return;
        outcome_.harmful.insert(copy.kind);
        outcome_.violations.push_back("after a late " + copy.kind + ", " + effect);
    }

    void restart_a_node() {
        const auto node = static_cast<std::uint32_t>(1 + draw(rig_.nodes().size()));
        rig_.nodes().kill(node);
        rig_.nodes().start(node);
        const auto rests = [this] { return rig_.nodes().serving() && rig_.nodes().at_rest(); };
        if (!rig_.world().run_until(rests, std::chrono::minutes{5}))
            outcome_.violations.push_back(rig_.nodes().describe());
        state_ = rig_.state({scope_});
    }

    template <class Reply>
    std::optional<Reply> call(std::string path, const google::protobuf::Message& request) {
        const auto answer = await([&] {
            return controller().controllers().call(path, request.SerializeAsString(), controller().for_workflow());
        });
        Reply reply;
        return answer && reply.ParseFromString(answer->body) ? std::optional{reply} : std::nullopt;
    }
    template <class Reply>
    std::optional<Reply> own_call(const std::string& name, const google::protobuf::Message& request) {
        return call<Reply>("/millrace.Cluster/" + name, request);
    }

    bool scale() {
        const auto now = await([&] { return controller().current_segments(stream_, controller().normally()); });
        if (!now || now->empty()) return false;
        return await([&] { return rig_.admin().scale(stream_, {now->front().id}, {now->front().range}); }).ok();
    }
    bool truncate() {
        const auto tail = await([&] { return rig_.admin().tail(stream_); });
        return tail && await([&] { return rig_.admin().truncate(stream_, *tail); }).ok();
    }
    bool update() {
        const auto edit = [hours = static_cast<std::int64_t>(draw(2))](StreamConfig& config) -> Result<void> {
            config.retention = {};
            if (hours > 0) config.retention.by = RetentionPolicy::By::kMilliseconds;
            config.retention.least = hours * 36'000'000;
            return ok();
        };
        return await([&] { return rig_.admin().change_configuration(stream_, edit); }).ok();
    }
    bool seal_and_remove(StreamName name) {
        return await([&] { return rig_.admin().seal(name); }).ok() &&
               await([&] { return rig_.admin().remove(name); }).ok();
    }
    api::StreamInfo info() const {
        api::StreamInfo info;
        info.set_scope(scope_);
        info.set_stream(stream_.stream);
        return info;
    }
    bool remove_writer() {
        api::RemoveWriterRequest request;
        request.set_writer("w");
        *request.mutable_stream() = info();
        const auto reply = call<api::RemoveWriterResponse>(proto::controller_method("removeWriter"), request);
        return reply && reply->result() == api::RemoveWriterResponse::SUCCESS;
    }
    bool note_time() {
        api::TimestampFromWriter request;
        request.set_writer("w");
        *request.mutable_position()->mutable_streaminfo() = info();
        return call<api::TimestampResponse>(proto::controller_method("noteTimestampFromWriter"), request).has_value();
    }
    // The group always has the same id, as the copies of a mirror do.
    bool change_reader_group(bool creates) {
        const std::string id = "00000000-0000-0000-0000-000000000001";
        if (!creates) {
            api::ReaderGroupInfo request;
            request.set_scope(scope_);
            request.set_readergroup("g");
            request.set_readergroupid(id);
            const auto reply =
                call<api::DeleteReaderGroupStatus>(proto::controller_method("deleteReaderGroup"), request);
            return reply && reply->status() == api::DeleteReaderGroupStatus::SUCCESS;
        }
        api::ReaderGroupConfiguration request;
        request.set_scope(scope_);
        request.set_readergroupname("g");
        request.set_readergroupid(id);
        request.set_maxoutstandingcheckpointrequest(1);
        *request.add_startingstreamcuts()->mutable_streaminfo() = info();
        const auto reply = call<api::CreateReaderGroupResponse>(proto::controller_method("createReaderGroup"), request);
        return reply && reply->status() == api::CreateReaderGroupResponse::SUCCESS;
    }
    bool change_bookmark(const std::string& name) {
        records::BookmarkRequest request;
        request.set_scope(scope_);
        request.set_name("m");
        request.set_request(random().next());
        return own_call<records::BookmarkReply>(name, request).has_value();
    }
    bool change_schemas(records::SchemaRequest::Action action) {
        records::SchemaRequest request;
        request.set_scope(scope_);
        request.set_subject("x-value");
        request.set_action(action);
        request.set_compatibility(random().one_in(2) ? schema::kUnchecked : schema::kBackward);
        if (action == records::SchemaRequest::REGISTER) request.mutable_schema()->set_text("\"int\"");
        const auto reply = own_call<records::SchemaReply>("changeSchemas", request);
        return reply && reply->refusal() == 0;
    }
    bool change_copy(bool creates) {
        records::CopyRequest request;
        request.set_scope(scope_);
        request.set_stream("c");
        request.set_source("far");
        request.set_config(client::serialized_config({.min_segments = static_cast<int>(1 + draw(2))}));
        request.add_origin()->set_high(1);
        request.add_segments()->set_high(1);
        const auto copy = own_call<records::Copy>(creates ? "createCopy" : "describeCopy", request);
        if (creates || !copy) return copy.has_value();
        request.set_id(copy->id());
        return own_call<records::Copy>("changeCopy", request).has_value();
    }
    bool change_topic(const std::string& name, const std::string& topic = "k") {
        records::TopicRequest request;
        request.set_scope(scope_);
        request.set_topic(topic);
        request.set_request(random().next());
        request.set_partitions(name == "createTopic" ? 1 : 2);
        records::TopicRequest::Change& setting = *request.add_settings();
        setting.set_name("max.message.bytes");
        setting.set_value(random().one_in(2) ? "10000" : "20000");
        if (name == "truncateTopic") request.add_starts();
        return own_call<records::Topic>(name, request).has_value();
    }
    bool change_kafka_group(Groups::Action action, const std::string& topic = "") {
        Groups request;
        request.set_action(action);
        request.set_scope(scope_);
        request.set_group("q");
        if (!topic.empty()) request.add_topics()->set_name(topic);
        if (action == Groups::CONFIGURE)
            (*request.mutable_settings())["share.delivery.count.limit"] = random().one_in(2) ? "3" : "4";
        const bool is_granted =
            await([&] {
                return server::send_to_kafka_groups(controller(), request, controller().for_workflow());
            }).ok();
        // An abort finds no transaction here. transactions_test.cc of server/kafka has its late copies.
        return is_granted || action == Groups::ABORT_TRANSACTION;
    }
    bool call_the_roll() {
        return await([&] { return controller().call(std::string{proto::kChangeMethod}, encode(cluster::Change{})); })
            .ok();
    }

    std::vector<Change> all_changes() {
        using Schemas = records::SchemaRequest;
        using namespace client::table;
        client::StreamAdmin& admin = rig_.admin();
        const auto of = [this](auto start) { return [this, start] { return await(start).ok(); }; };
        const TableName table{scope_, "t"};
        return {
            {14, of([&] { return admin.create_scope(scope_); })},
            {3, of([&] { return admin.delete_scope(scope_); }), true},
            {2, of([this] { return delete_scope_recursive(controller(), scope_); }), true},
            {8, of([&] { return admin.create_stream(stream_, {}); })},
            {5, [this] { return update(); }},
            {2, [this] { return scale(); }},
            {2, [this] { return truncate(); }},
            {3, of([&] { return admin.seal(stream_); })},
            {4, of([&] { return admin.remove(stream_); }), true},
            {2, [this] { return note_time(); }},
            {2, [this] { return remove_writer(); }},
            {3, of([this, table] { return create_table(controller(), table, {.partitions = 1}); })},
            {2, of([this, table] { return delete_table(controller(), table); }), true},
            {3, [this] { return change_reader_group(true); }},
            {2, [this] { return change_reader_group(false); }, true},
            {3, [this] { return change_bookmark("openBookmark"); }},
            {2, [this] { return change_bookmark("deleteBookmark"); }, true},
            {2, [this] { return change_schemas(Schemas::REGISTER); }},
            {2, [this] { return change_schemas(Schemas::SET_COMPATIBILITY); }},
            {1, [this] { return change_schemas(Schemas::DELETE); }, true},
            {2, [this] { return change_copy(true); }},
            {3, [this] { return change_copy(false); }},
            {1, [this] { return seal_and_remove({scope_, "c"}); }, true},
            {6, [this] { return change_topic("createTopic"); }},
            {3, [this] { return change_topic("changeTopic"); }},
            {1, [this] { return change_topic("partitionTopic"); }},
            {1, [this] { return change_topic("truncateTopic"); }},
            {2, [this] { return change_topic("deleteTopic"); }, true},
            {4, [this] { return change_kafka_group(Groups::CREATE_SHARE, "k"); }},
            {3, [this] { return change_kafka_group(Groups::RESET); }},
            {1, [this] { return change_topic("createTopic", "l"); }},
            {1, [this] { return change_kafka_group(Groups::RESET, "l"); }},
            {1, [this] { return change_kafka_group(Groups::REMOVE_TOPICS, "l"); }},
            {2, [this] { return change_kafka_group(Groups::CONFIGURE); }},
            {2, [this] { return change_kafka_group(Groups::DELETE); }, true},
            {1, [this] { return change_kafka_group(Groups::COPY, "k"); }},
            {1, [this] { return change_kafka_group(Groups::RETRY); }},
            {1, [this] { return change_kafka_group(Groups::ABORT_TRANSACTION); }},
            {1, [this] { return call_the_roll(); }},
            {1, of([this] { return controller().call(std::string{proto::kResumeRetentionMethod}, ""); })},
            {2,
             of([this] { return server::change_users(controller(), server::put_user(nullptr, {"u", {}, {}}, {})); })},
            {2, of([this] { return server::change_users(controller(), server::remove_user("u")); })},
        };
    }

    const std::string scope_ = "s";
    const StreamName stream_{scope_, "x"};
    LateRequests rig_;
    LateRequests::State state_ = rig_.state({scope_});
    std::vector<LateRequests::Copy> late_;     // none of these may have an effect
    std::vector<LateRequests::Copy> refused_;  // since the scope was last missing
    LateOutcome outcome_;
};

}  // namespace

LateOutcome run_late_workload(std::uint64_t seed) { return LateWorkload{seed}.run(); }

}  // namespace millrace::testing
