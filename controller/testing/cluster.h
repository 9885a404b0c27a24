// SPDX-License-Identifier: Apache-2.0
//
// A controller without gRPC in a simulated world. Metadata and segments survive its crashes. A test can inject a fault
// or crash at any "effect": a change to the metadata or a segment.
#pragma once

#include <gtest/gtest.h>

#include <map>
#include <memory>
#include <optional>
#include <string>

#include "common/metadata/testing/memory_metadata_store.h"
#include "common/sim/world.h"
#include "controller/retention/retention.h"
#include "controller/segments/testing/fake_segments.h"
#include "controller/service/service.h"
#include "controller/store/paths.h"
#include "controller/store/records.h"

namespace millrace::controller {

namespace pb = service::pb;

class Cluster {
    sim::World world_;

public:
    metadata::MemoryMetadataStore metadata{world_.clock()};

    std::uint64_t epochs_before_head = 1;  // takes effect at the next restart
    std::uint32_t level = all_features();

    explicit Cluster(std::uint64_t seed = 1);
    ~Cluster();

    void boot();

    // A fault for one effect. Effects are counted from the moment the fault is armed.
    struct Fault {
        std::uint64_t at = 0;
        bool done = false;  // true: only the reply is lost; false: the effect is lost
        bool dies = true;   // all later calls of this controller fail
    };
    // Starts counting effects.
    void count_effects(std::optional<Fault> fault = std::nullopt);
    std::uint64_t effects() const { return effects_; }
    bool crashed() const { return crashed_; }

    // Restarts the controller. Metadata and segments keep their state.
    void restart(std::optional<Fault> fault = std::nullopt);
    // Restarts the machine after it has been off for `off`.
    void restart_machine(std::chrono::nanoseconds off);

    // Starts a call and leaves it running; ended() tells when it is over.
    template <class F>
    void begin(F call) {
        ++calls_running_;
        world_.spawn([this, call = std::move(call)]() mutable -> Task<void> {
            co_await call(process_->service);
            --calls_running_;
        });
    }
    bool ended() const { return calls_running_ == 0; }

    // Runs one call to completion.
    template <class Reply, class Request>
    Result<Reply> call(Task<Result<Reply>> (service::Service::*method)(Request), Request request) {
        return world_.run([&] { return (service().*method)(std::move(request)); });
    }

    // Runs one round of retention to completion.
    void retain();
    sim::Node& node() { return *node_; }
    void begin_retaining();
    // Returns the stream's recorded cuts, or nothing if the stream is not in the retention list.
    std::optional<records::RetentionSetRecord> retention_set(const StreamName& name) const;

    bool run_until(UniqueFunction<bool()> done) { return world_.run_until(std::move(done), std::chrono::hours{1}); }
    // Whether no stream has an unfinished workflow.
    bool at_rest() const;
    bool settle();

    // Makes the tree look as format 3 leaves it after the deletion of this stream. Restart afterwards.
    void write_third_format(const StreamName& deleted, std::uint32_t next_number);

    std::optional<records::StreamRecord> record(const StreamName& name) const;

    // ---- Shorthands for calls ----

    // The reply of a call that must succeed.
    template <class Reply, class Request>
    Reply ask(Task<Result<Reply>> (service::Service::*method)(Request), Request request) {
        Result<Reply> reply = call(method, std::move(request));
        if (reply) return std::move(*reply);
        ADD_FAILURE() << reply.error().to_string();
        return Reply{};
    }

    void make_scope(const std::string& scope);
    static pb::StreamInfo info(const StreamName& name) { return service::to_info(name); }
    static pb::StreamConfig config(const StreamName& name, int count);
    pb::CreateStreamStatus::Status create(const StreamName& name, int count);
    pb::UpdateStreamStatus::Status update(const pb::StreamConfig& config);
    // Offsets keyed by segment id.
    using Offsets = std::map<std::int64_t, std::int64_t>;
    static pb::StreamCut cut(const StreamName& name, const Offsets& offsets);
    pb::UpdateStreamStatus::Status truncate(const StreamName& name, const Offsets& offsets);
    bool valid(const StreamName& name, const Offsets& offsets);
    Offsets head(const StreamName& name);
    static pb::StreamCutRange range(const StreamName& name, const Offsets& from, const Offsets& to);
    std::vector<std::int64_t> between(const StreamName& name, const Offsets& from, const Offsets& to);
    static pb::ReaderGroupConfiguration group_config(const std::string& group, const std::vector<pb::StreamCut>& from);
    static pb::ReaderGroupInfo group_info(const std::string& group, const std::string& id = "");
    pb::UpdateStreamStatus::Status seal(const StreamName& name);
    pb::DeleteStreamStatus::Status remove(const StreamName& name);
    static pb::ScaleRequest scale_request(const StreamName& name, std::vector<std::int64_t> sealed,
                                          std::vector<KeyRange> ranges);
    Result<pb::ScaleResponse> scale(const StreamName& name, std::vector<std::int64_t> sealed,
                                    std::vector<KeyRange> ranges);
    pb::ScaleStatusResponse::ScaleStatus check_scale(const StreamName& name, std::int32_t epoch);
    std::vector<std::int64_t> current(const StreamName& name);
    // Formats the successors in order, as "id<-pred,pred id<-pred".
    std::string successors(const StreamName& name, std::int64_t segment);

    segments::FakeSegments segments;

    sim::World& world() { return world_; }
    store::StreamStore& store() { return process_->store; }
    workflow::Engine& engine() { return process_->engine; }
    service::Service& service() { return process_->service; }
    retention::Retention& retention() { return process_->retention; }

private:
    enum class Effect : std::uint8_t { kNormal, kLost, kUnheard };

    struct Process {
        explicit Process(Cluster& cluster)
            : store{cluster.metadata, cluster.node_->runtime().clock, [&cluster] { return cluster.level; }},
              engine{cluster.node_->runtime(), store, cluster.segments, cluster.epochs_before_head},
              retention{cluster.node_->runtime(), store, cluster.segments, engine},
              service{cluster.node_->runtime(), store, cluster.segments, engine, topology} {}
        store::StreamStore store;
        workflow::Engine engine;
        retention::Retention retention;
        service::SingleServer topology{{"controller", 9090}, {"store", 12345}, 16};
        service::Service service;
    };

    Effect next_effect();

    void end_process();

    void stop();

    // Checks that successors are published before a segment is sealed, and that nothing is sealed or deleted too early.
    void check_order(const std::string& what);

    sim::Node* node_;
    std::unique_ptr<Process> process_;
    int calls_running_ = 0;
    std::uint64_t effects_ = 0;
    std::optional<Fault> fault_;
    bool crashed_ = false;
};

}  // namespace millrace::controller
