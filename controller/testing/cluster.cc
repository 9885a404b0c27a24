// SPDX-License-Identifier: Apache-2.0
#include "controller/testing/cluster.h"

#include <algorithm>

#include "controller/store/values.h"

namespace millrace::controller {

Cluster::Cluster(std::uint64_t seed) : world_{seed}, node_{&world_.add_node("controller")} {
    metadata.set_fate([this](std::uint64_t) {
        switch (next_effect()) {
            case Effect::kNormal:
                return metadata::MemoryMetadataStore::Outcome::kNormal;
            case Effect::kLost:
                return metadata::MemoryMetadataStore::Outcome::kLost;
            case Effect::kUnheard:
                return metadata::MemoryMetadataStore::Outcome::kAppliedUnheard;
        }
        return metadata::MemoryMetadataStore::Outcome::kNormal;
    });
    segments.fate = [this](const std::string&) {
        switch (next_effect()) {
            case Effect::kNormal:
                return segments::FakeSegments::Outcome::kNormal;
            case Effect::kLost:
                return segments::FakeSegments::Outcome::kLost;
            case Effect::kUnheard:
                return segments::FakeSegments::Outcome::kDoneUnheard;
        }
        return segments::FakeSegments::Outcome::kNormal;
    };
    segments.changed = [this](const std::string& what) { check_order(what); };
    boot();
}

Cluster::~Cluster() {
    segments.hold = false;
    segments.released.notify_all();
    stop();
}

void Cluster::boot() {
    process_ = std::make_unique<Process>(*this);
    const Result<void> started = world_.run([this]() -> Task<Result<void>> {
        MR_CO_TRY_VOID(co_await process_->store.open());
        co_return co_await process_->engine.resume();
    });
    MR_CHECK(started.ok() || crashed_);
}

void Cluster::write_third_format(const StreamName& deleted, std::uint32_t next_number) {
    records::FormatRecord format;
    format.set_version(3);
    records::RetiredStreamRecord numbers;
    numbers.set_next_number(next_number);
    const store::DeepPath retired = store::retired_path(deleted);
    world_.run([&]() -> Task<void> {
        EXPECT_TRUE(
            (co_await metadata.set(std::string{store::kRoot}, format.SerializeAsString(), metadata::kAnyVersion)).ok());
        (void)co_await metadata.create(retired.outer, "");
        (void)co_await metadata.create(retired.bucket, "");
        EXPECT_TRUE((co_await metadata.create(retired.node, store::stored(numbers))).ok());
    });
}

void Cluster::count_effects(std::optional<Fault> fault) {
    effects_ = 0;
    fault_ = fault;
}

void Cluster::restart(std::optional<Fault> fault) {
    end_process();
    node_->kill();
    count_effects(fault);
    boot();
}

void Cluster::restart_machine(std::chrono::nanoseconds off) {
    end_process();
    world_.run_for(off);
    node_->crash();
    count_effects();
    boot();
}

void Cluster::retain() {
    world_.run([this]() -> Task<void> { co_await process_->retention.round(); });
}

void Cluster::begin_retaining() {
    world_.spawn([this]() -> Task<void> { co_await process_->retention.round(); });
}

std::optional<records::RetentionSetRecord> Cluster::retention_set(const StreamName& name) const {
    const metadata::Node* node = metadata.peek(store::retention_path(name).node);
    if (node == nullptr) return std::nullopt;
    records::RetentionSetRecord record;
    MR_CHECK(record.ParseFromString(node->value));
    return record;
}

bool Cluster::at_rest() const {
    for (const std::string& path : metadata.paths()) {
        if (path.starts_with(std::string{store::kIntents} + "/") && path.find('+') != std::string::npos) return false;
    }
    return true;
}

bool Cluster::settle() {
    return run_until([this] { return at_rest(); });
}

std::optional<records::StreamRecord> Cluster::record(const StreamName& name) const {
    const metadata::Node* node = metadata.peek(store::stream_path(name).node);
    if (node == nullptr) return std::nullopt;
    records::StreamRecord record;
    MR_CHECK(record.ParseFromString(node->value));
    return record;
}

void Cluster::make_scope(const std::string& scope) {
    pb::ScopeInfo info;
    info.set_scope(scope);
    ASSERT_EQ(ask(&service::Service::create_scope, info).status(), pb::CreateScopeStatus::SUCCESS);
}

pb::StreamConfig Cluster::config(const StreamName& name, int count) {
    pb::StreamConfig config;
    *config.mutable_streaminfo() = info(name);
    config.mutable_scalingpolicy()->set_minnumsegments(count);
    return config;
}

pb::CreateStreamStatus::Status Cluster::create(const StreamName& name, int count) {
    return ask(&service::Service::create_stream, config(name, count)).status();
}

pb::UpdateStreamStatus::Status Cluster::update(const pb::StreamConfig& config) {
    return ask(&service::Service::update_stream, config).status();
}

pb::StreamCut Cluster::cut(const StreamName& name, const Offsets& offsets) {
    pb::StreamCut cut;
    *cut.mutable_streaminfo() = info(name);
    for (const auto& [segment, offset] : offsets) (*cut.mutable_cut())[segment] = offset;
    return cut;
}

pb::UpdateStreamStatus::Status Cluster::truncate(const StreamName& name, const Offsets& offsets) {
    return ask(&service::Service::truncate_stream, cut(name, offsets)).status();
}

bool Cluster::valid(const StreamName& name, const Offsets& offsets) {
    return ask(&service::Service::is_stream_cut_valid, cut(name, offsets)).response();
}

Cluster::Offsets Cluster::head(const StreamName& name) {
    pb::GetSegmentsRequest request;
    *request.mutable_streaminfo() = info(name);
    Offsets offsets;
    const auto reply = ask(&service::Service::get_segments, request);
    for (const auto& at : reply.segments()) {
        offsets[at.segmentid().segmentid()] = at.offset();
    }
    return offsets;
}

pb::StreamCutRange Cluster::range(const StreamName& name, const Offsets& from, const Offsets& to) {
    pb::StreamCutRange range;
    *range.mutable_streaminfo() = info(name);
    for (const auto& [segment, offset] : from) (*range.mutable_from())[segment] = offset;
    for (const auto& [segment, offset] : to) (*range.mutable_to())[segment] = offset;
    return range;
}

std::vector<std::int64_t> Cluster::between(const StreamName& name, const Offsets& from, const Offsets& to) {
    std::vector<std::int64_t> ids;
    const auto reply = ask(&service::Service::get_segments_between, range(name, from, to));
    for (const auto& id : reply.segments()) {
        ids.push_back(id.segmentid());
    }
    return ids;
}

pb::ReaderGroupConfiguration Cluster::group_config(const std::string& group, const std::vector<pb::StreamCut>& from) {
    pb::ReaderGroupConfiguration config;
    config.set_scope("s");
    config.set_readergroupname(group);
    config.set_grouprefreshtimemillis(3000);
    config.set_automaticcheckpointintervalmillis(30'000);
    config.set_maxoutstandingcheckpointrequest(3);
    config.set_generation(-1);
    config.set_readergroupid("00000000-0000-0000-0000-000000000000");
    for (const pb::StreamCut& cut : from) *config.add_startingstreamcuts() = cut;
    return config;
}

pb::ReaderGroupInfo Cluster::group_info(const std::string& group, const std::string& id) {
    pb::ReaderGroupInfo info;
    info.set_scope("s");
    info.set_readergroup(group);
    info.set_readergroupid(id);
    return info;
}

pb::UpdateStreamStatus::Status Cluster::seal(const StreamName& name) {
    return ask(&service::Service::seal_stream, info(name)).status();
}

pb::DeleteStreamStatus::Status Cluster::remove(const StreamName& name) {
    return ask(&service::Service::delete_stream, info(name)).status();
}

pb::ScaleRequest Cluster::scale_request(const StreamName& name, std::vector<std::int64_t> sealed,
                                        std::vector<KeyRange> ranges) {
    pb::ScaleRequest request;
    *request.mutable_streaminfo() = info(name);
    for (const std::int64_t id : sealed) request.add_sealedsegments(id);
    for (const KeyRange& range : ranges) {
        auto& entry = *request.add_newkeyranges();
        entry.set_start(range.low);
        entry.set_end(range.high);
    }
    return request;
}

Result<pb::ScaleResponse> Cluster::scale(const StreamName& name, std::vector<std::int64_t> sealed,
                                         std::vector<KeyRange> ranges) {
    return call(&service::Service::scale, scale_request(name, std::move(sealed), std::move(ranges)));
}

pb::ScaleStatusResponse::ScaleStatus Cluster::check_scale(const StreamName& name, std::int32_t epoch) {
    pb::ScaleStatusRequest request;
    *request.mutable_streaminfo() = info(name);
    request.set_epoch(epoch);
    return ask(&service::Service::check_scale, request).status();
}

std::vector<std::int64_t> Cluster::current(const StreamName& name) {
    std::vector<std::int64_t> ids;
    const auto reply = call(&service::Service::get_current_segments, info(name));
    if (reply) {
        for (const auto& range : reply->segmentranges()) ids.push_back(range.segmentid().segmentid());
    }
    return ids;
}

std::string Cluster::successors(const StreamName& name, std::int64_t segment) {
    pb::SegmentId request;
    *request.mutable_streaminfo() = info(name);
    request.set_segmentid(segment);
    const auto reply = call(&service::Service::get_successors, request);
    if (!reply) return std::string{to_string(reply.error().code())};
    std::string text;
    for (const auto& entry : reply->segments()) {
        if (!text.empty()) text += " ";
        text += std::to_string(entry.segment().segmentid().segmentid()) + "<-";
        for (int i = 0; i < entry.value_size(); ++i) text += (i > 0 ? "," : "") + std::to_string(entry.value(i));
    }
    return text;
}

Cluster::Effect Cluster::next_effect() {
    const std::uint64_t effect = effects_++;
    if (!fault_ || effect != fault_->at) return Effect::kNormal;
    if (fault_->dies) {
        crashed_ = true;
        metadata.cut_off(true);
        segments.cut_off = true;
    }
    return fault_->done ? Effect::kUnheard : Effect::kLost;
}

void Cluster::end_process() {
    metadata.cut_off(true);
    segments.cut_off = true;
    segments.released.notify_all();
    stop();
    crashed_ = false;
    metadata.cut_off(false);
    segments.cut_off = false;
}

void Cluster::stop() {
    process_->retention.stop();
    process_->engine.stop();
    MR_CHECK(run_until([this] { return ended(); }));
    world_.run([this]() -> Task<void> {
        co_await process_->retention.close();
        co_await process_->engine.close();
    });
    process_.reset();
}

void Cluster::check_order(const std::string& what) {
    const std::size_t blank = what.find(' ');
    const std::string verb = what.substr(0, blank);
    const auto parsed = parse_segment_name(what.substr(blank + 1));
    ASSERT_TRUE(parsed.ok());
    const std::optional<records::StreamRecord> stored = record(parsed->stream);
    ASSERT_TRUE(stored.has_value()) << what << " without a record of the stream";
    if (stored->scale().has_barrier() && store::to_segment(stored->scale().barrier()).id == parsed->segment) {
        EXPECT_FALSE(stored->scale().published()) << what << " when writers could find the barrier";
    } else if (verb == "seal" && stored->state() == records::StreamRecord::SCALING) {
        EXPECT_TRUE(stored->scale().published()) << what << " before its successors could be found";
        const auto going = store::to_ids(stored->scale().sealed());
        EXPECT_NE(std::find(going.begin(), going.end(), parsed->segment), going.end()) << what;
    } else if (verb == "seal" && !stored->partitioning().scale().published()) {
        EXPECT_EQ(stored->state(), records::StreamRecord::SEALING) << what;
    } else if (verb == "remove" && !stored->has_remove()) {
        EXPECT_TRUE(stored->has_truncate()) << what;
        // The head must already have moved past this segment.
        const auto head = store::to_ids(stored->head().segments());
        EXPECT_EQ(std::find(head.begin(), head.end(), parsed->segment), head.end()) << what;
    } else if (verb == "truncate") {
        EXPECT_TRUE(stored->has_truncate()) << what;
    }
}

}  // namespace millrace::controller
