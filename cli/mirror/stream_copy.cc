// SPDX-License-Identifier: Apache-2.0
#include "cli/mirror/stream_copy.h"

#include <algorithm>

#include "cli/mirror/copy_calls.h"
#include "cli/mirror/finished_copy.h"
#include "cli/mirror/histories.h"
#include "client/control/call_into.h"
#include "client/streams/segment_questions.h"
#include "common/base/error_reasons.h"
#include "common/runtime/at_once.h"
#include "common/runtime/mutant.h"
#include "controller/stream/cut.h"
#include "proto/controller/added_fields.h"
#include "proto/controller/controller.pb.h"

namespace millrace::mirror {

namespace {

namespace api = io::pravega::controller::stream::api::grpc::v1;
namespace rules = controller::stream;
using CopySegments = google::protobuf::RepeatedPtrField<records::CopySegment>;
using records::CopyRequest;

// Millrace drops old epochs in chunks of this many.
constexpr std::int32_t kChunkEpochs = 64;
// The source is about to end its scale or its seal.
constexpr std::chrono::milliseconds kNextEpochPoll{50};

records::CopySegment& add_range(const client::SegmentRange& segment, CopySegments& to) {
    records::CopySegment& added = *to.Add();
    added.set_id(segment.id.value);
    added.set_low(segment.range.low);
    added.set_high(segment.range.high);
    return added;
}

void add_ranges(const std::vector<client::SegmentRange>& segments, CopySegments& to) {
    for (const client::SegmentRange& segment : segments) add_range(segment, to);
}

rules::Segment segment_of(const records::CopySegment& one) { return {SegmentId{one.id()}, {one.low(), one.high()}}; }

bool same_segments(const std::vector<client::SegmentRange>& source, const CopySegments& copy) {
    return std::ranges::equal(source, copy, [](const client::SegmentRange& a, const records::CopySegment& b) {
        return rules::Segment{a.id, a.range} == segment_of(b);
    });
}

std::int32_t newest_epoch_in(const std::vector<client::SegmentRange>& segments) {
    std::int32_t newest = 0;
    for (const client::SegmentRange& one : segments) newest = std::max(newest, one.id.epoch().number());
    return newest;
}

api::StreamInfo info_of(const StreamName& stream) {
    api::StreamInfo info;
    info.set_scope(stream.scope);
    info.set_stream(stream.stream);
    info.set_accessoperation(api::StreamInfo::READ);
    return info;
}

}  // namespace

StreamCopy::StreamCopy(Sides& sides, StreamName from, StreamName to)
    : sides_{sides}, from_{std::move(from)}, to_{std::move(to)}, progress_{.name = to_.to_string()} {
    progress_.behind_since = sides_.now();
}

Task<void> StreamCopy::run() {
    Backoff backoff{std::chrono::milliseconds{50}, std::chrono::seconds{2}, 0.5};
    while (is_running()) {
        Result<void> done = ok();
        if (copy_)
            done = co_await step();
        else
            done = co_await open();
        done = co_await judge(std::move(done));
        if (done) {
            backoff.reset();
        } else {
            co_await sides_.pause(backoff.next(sides_.runtime.random));
        }
    }
}

Task<Result<void>> StreamCopy::preview() { co_return co_await judge(co_await open()); }

void StreamCopy::stop() { end(Progress::State::kStopped, "the mirror has stopped"); }

void StreamCopy::end(Progress::State state, std::string trouble) {
    if (!is_running()) return;
    progress_.state = state;
    progress_.trouble = std::move(trouble);
    for (const auto& [id, follower] : std::exchange(followers_, {})) {
        if (follower->copy) follower->copy->stop();
    }
    changed_.notify_all();
}

Error StreamCopy::cannot_go_on(const std::string& cause) const {
    return {ErrorCode::kFailedPrecondition, cause + ". " + begin_again(to_)};
}

Task<Result<void>> StreamCopy::judge(Result<void> result) {
    if (!result && is_final(result.error()) && copy_ && is_running()) {
        // A finished copy or a replaced source explains the error better than the error itself.
        Result<void> deeper = adopt(co_await describe_copy(sides_.target.controller, to_));
        if (deeper) deeper = co_await check_origin();
        if (!deeper || source_gone_) result = std::move(deeper);
    }
    if (!is_running()) co_return ok();
    if (!result && is_final(result.error())) {
        end(Progress::State::kStopped, result.error().detail());
        co_return ok();
    }
    progress_.trouble = result ? "" : result.error().detail();
    progress_.behind_since = result ? std::nullopt : std::optional{progress_.behind_since.value_or(sides_.now())};
    co_return result;
}

// ---- The beginning ----

Task<Result<void>> StreamCopy::open() {
    const Permits::Permit turn = co_await sides_.opening.take();
    Result<records::Copy> found = co_await describe_copy(sides_.target.controller, to_);
    if (found ? !found->topic().empty() : found.error().is(ErrorCode::kNotFound)) {
        Result<std::string> config = co_await source_config();
        met_topic_ = !config && config.error().is(ErrorReason::kSourceIsTopic);
        if (!config) co_return config.error();
        if (!found && sides_.context.is_dry_run) co_return ok();
        if (!found) found = co_await create(std::move(*config));
    }
    if (!found) co_return found.error();
    const std::string elsewhere = kTargetMayBeLive;
    if (found->source() != from_.to_string() || !found->topic().empty()) {
        co_return Error{ErrorCode::kAlreadyExists, "the target has a stream of this name that does not mirror " +
                                                       from_.to_string() + ". " + elsewhere};
    }
    if (found->finished() && !sides_.context.finishes)
        co_return Error{ErrorCode::kAlreadyExists, "it was finished earlier, so it cannot follow. " + elsewhere};
    if (found->finished()) {
        MR_CO_TRY(const bool lacks, co_await lacks_events(sides_, from_, to_, *found));
        if (lacks) {
            co_return Error{ErrorCode::kAlreadyExists,
                            "it was finished earlier, and lacks events that the source has now. " + elsewhere};
        }
    } else {
        if (from_ == to_) {
            // A copy that follows itself would always look complete.
            const Result<records::Copy> theirs = co_await describe_copy(sides_.source.controller, from_);
            if (theirs && !theirs->finished() && theirs->id() == found->id())
                co_return Error{ErrorCode::kInvalidArgument, "--from names the target itself. Give it the source"};
        }
        if (sides_.context.is_dry_run) co_return ok();
        sides_.context.say(to_.to_string() + " follows " + from_.to_string());
    }
    MR_CO_TRY_VOID(adopt(std::move(found)));
    co_return co_await look();
}

Task<Result<records::Copy>> StreamCopy::create(std::string config) {
    client::ControllerClient& source = sides_.source.controller;
    CopyRequest request;
    request.set_source(from_.to_string());
    request.set_config(std::move(config));
    MR_CO_TRY(const Segments origin, co_await source.epoch_segments(from_, StreamEpoch{0}));
    add_ranges(origin, *request.mutable_origin());
    MR_CO_TRY(const Offsets head, co_await source_head());
    const auto is_cut = [](const auto& one) { return one.first.epoch().number() > 0 || one.second > 0; };
    const Error moved{ErrorCode::kUnavailable, "the source was truncated while the mirror read its history"};
    const bool is_truncated = std::ranges::any_of(head, is_cut);
    std::int32_t oldest = 0;
    if (is_truncated) {
        MR_CO_TRY(oldest, co_await oldest_kept_epoch(head.rbegin()->first.epoch().number()));
    }
    request.set_epoch(oldest);
    // The ids are sorted by epoch, so each epoch is read once. The oldest kept one has the segments of dropped ones.
    std::map<SegmentId, client::SegmentRange> known;
    const auto read_epoch = [&](std::int32_t number) -> Task<Result<Segments>> {
        Result<Segments> segments = co_await source.epoch_segments(from_, StreamEpoch{number});
        if (!segments) co_return segments.error().is(ErrorCode::kNotFound) ? moved : segments.error();
        if (newest_epoch_in(*segments) > number) co_return moved;
        known.clear();
        for (const client::SegmentRange& one : *segments) known.emplace(one.id, one);
        co_return segments;
    };
    MR_CO_TRY(const Segments first, co_await read_epoch(oldest));
    add_ranges(first, *request.mutable_segments());
    for (const auto& [id, offset] : head) {
        if (!is_truncated) break;
        if (!known.contains(id)) MR_CO_TRY_VOID(co_await read_epoch(std::max(oldest, id.epoch().number())));
        if (!known.contains(id)) co_return moved;
        add_range(known.at(id), *request.mutable_head()).set_offset(offset);
    }
    co_return co_await create_copy(sides_.target.controller, to_, std::move(request));
}

// Millrace answers for a dropped epoch with an error or with a later epoch, and keeps epoch 0 apart. Pravega keeps all.
Task<Result<std::int32_t>> StreamCopy::oldest_kept_epoch(std::int32_t at_most) {
    std::int32_t low = 0;
    for (std::int32_t high = at_most / kChunkEpochs; low < high;) {
        const std::int32_t chunk = low + (high - low) / 2;
        const StreamEpoch probe{chunk * kChunkEpochs + 1};
        const Result<Segments> segments = co_await sides_.source.controller.epoch_segments(from_, probe);
        if (!segments && !segments.error().is(ErrorCode::kNotFound)) co_return segments.error();
        if (segments && newest_epoch_in(*segments) <= probe.number()) {
            high = chunk;
        } else {
            low = chunk + 1;
        }
    }
    co_return low* kChunkEpochs;
}

// ---- Epochs ----

Result<void> StreamCopy::adopt(Result<records::Copy> described) {
    if (described ? copy_ && copy_->id() != described->id() : described.error().is(ErrorCode::kNotFound))
        return Error{ErrorCode::kNotFound, "the mirror stream was deleted. Start the mirror again to make a new one"};
    if (!described) return std::move(described).error().while_doing("the target");
    if (described->finished()) end(Progress::State::kFinished, described->sealed() ? kStaysSealed : "");
    // The replies to concurrent calls may arrive in any order.
    if (!is_running() || (copy_ && described->epoch() < copy_->epoch())) return ok();
    const bool is_new = !copy_ || described->epoch() > copy_->epoch();
    if (!is_new) {
        if (described->sealed()) copy_->set_sealed(true);
        return ok();
    }
    std::optional<rules::Cut> head;
    if (!described->head().empty()) {
        std::vector<rules::CutEntry> entries;
        for (const records::CopySegment& one : described->head()) entries.push_back({segment_of(one), one.offset()});
        MR_TRY(head, rules::Cut::of(std::move(entries)));
    }
    copy_ = std::move(*described);
    next_.clear();
    if (copy_->epoch() >= source_epoch_) {
        epochs_behind_since_.reset();
        progress_.behind_bytes = 0;
    }
    auto earlier = std::exchange(followers_, {});
    for (const records::CopySegment& one : copy_->segments()) {
        const rules::Segment segment = segment_of(one);
        if (!followers_.insert(earlier.extract(segment.id)).inserted)
            follow(segment.id, head && head->reading(segment) == rules::Reading::kDone);
    }
    for (const auto& [id, follower] : earlier) {
        if (follower->copy) follower->copy->stop();
    }
    changed_.notify_all();
    return ok();
}

void StreamCopy::follow(SegmentId id, bool is_truncated) {
    const auto follower = followers_[id] = std::make_shared<Follower>();
    if (is_truncated) {
        follower->ended = ok();
        return;
    }
    follower->copy.emplace(sides_, from_, to_, id, progress_.copied_bytes);
    sides_.gate.spawn(sides_.runtime.executor, [this, follower]() -> Task<void> {
        follower->ended = co_await follower->copy->run();
        changed_.notify_all();
    });
}

Task<Result<void>> StreamCopy::step() {
    const std::int32_t epoch = copy_->epoch();
    const auto has_failed = [](const auto& one) { return one.second->ended && !*one.second->ended; };
    const auto has_ended = [](const auto& one) { return one.second->ended.has_value(); };
    if (!complete_ && std::ranges::any_of(followers_, has_failed)) {
        // Another instance may have copied the segment, and gone on.
        MR_CO_TRY_VOID(adopt(co_await describe_copy(sides_.target.controller, to_)));
        const auto failed = std::ranges::find_if(followers_, has_failed);
        co_return failed == followers_.end() || copy_->epoch() != epoch ? ok() : *failed->second->ended;
    }
    std::set<SegmentId> staying;
    for (const client::SegmentRange& one : next_) staying.insert(one.id);
    const auto is_ready = [&](const auto& one) {
        return staying.contains(one.first) || has_ended(one) || MR_MUTANT("mirror.scale_before_the_end");
    };
    const bool all_ready = std::ranges::all_of(followers_, is_ready);
    if (complete_ || std::ranges::none_of(followers_, has_ended) || (!next_.empty() && !all_ready)) {
        co_await changed_.wait();
        co_return ok();
    }
    if (sides_.target.pool.broken() != target_checked_on_) co_return co_await check_target();
    if (!next_.empty()) {
        CopyRequest request;
        request.set_epoch(epoch + 1);
        add_ranges(next_, *request.mutable_segments());
        co_return co_await change(CopyRequest::ADVANCE, std::move(request));
    }

    const bool all_ended = std::ranges::all_of(followers_, has_ended);
    MR_CO_TRY(const bool is_sealed, co_await learn_source_epoch(all_ended));
    if (copy_->epoch() != epoch || !is_running()) co_return ok();
    if (source_epoch_ > epoch) {
        if (!epochs_behind_since_) epochs_behind_since_ = sides_.now();
        Result<Segments> next = co_await sides_.source.controller.epoch_segments(from_, StreamEpoch{epoch + 1});
        if (!next && !next.error().is(ErrorCode::kNotFound)) co_return next.error();
        if (!next || newest_epoch_in(*next) > epoch + 1) {
            // Another instance may have copied that epoch in time.
            MR_CO_TRY_VOID(adopt(co_await describe_copy(sides_.target.controller, to_)));
            if (copy_->epoch() != epoch) co_return ok();
            co_return cannot_go_on("the source has dropped epoch " + std::to_string(epoch + 1) +
                                   ", which the mirror stream lacks");
        }
        if (copy_->epoch() == epoch) next_ = std::move(*next);
    } else if (is_sealed) {
        // A sealed stream cannot be changed any more.
        MR_CO_TRY_VOID(co_await look());
        MR_CO_TRY_VOID(co_await change(CopyRequest::SEAL));
        complete_ = true;
    } else {
        co_await sides_.pause(kNextEpochPoll);
    }
    co_return ok();
}

Task<Result<bool>> StreamCopy::learn_source_epoch(bool all_ended) {
    client::ControllerClient& source = sides_.source.controller;
    if (source_epoch_ > copy_->epoch()) co_return false;
    MR_CO_TRY(const Segments current, co_await source.current_segments(from_, source.normally()));
    source_epoch_ = std::max(source_epoch_, newest_epoch_in(current));
    if (!current.empty() || !all_ended) co_return false;
    // A sealed stream shows no current segments, so only successors tell whether it has more epochs.
    const CopySegments segments = copy_->segments();
    for (const records::CopySegment& one : segments) {
        MR_CO_TRY(const auto successors, co_await source.successors(from_, SegmentId{one.id()}, source.normally()));
        for (const client::Successor& next : successors)
            source_epoch_ = std::max(source_epoch_, next.segment.id.epoch().number());
        if (!successors.empty()) co_return false;
    }
    co_return true;
}

Task<Result<void>> StreamCopy::change(CopyRequest::Change what, CopyRequest request) {
    if (!is_running()) co_return ok();
    request.set_id(copy_->id());
    request.set_change(what);
    co_return adopt(co_await change_copy(sides_.target.controller, to_, std::move(request)));
}

// ---- Other changes of the source ----

Task<void> StreamCopy::check() {
    if (!copy_ || !is_running()) co_return;
    Result<void> done = adopt(co_await describe_copy(sides_.target.controller, to_));
    if (done) done = co_await check_target();
    if (done) done = co_await look();
    (void)co_await judge(std::move(done));
}

// A follower that waits for its source appends nothing, so it would not notice that the target has lost bytes.
Task<Result<void>> StreamCopy::check_target() {
    const std::uint64_t broken = sides_.target.pool.broken();
    if (broken == target_checked_on_ || !is_running()) co_return ok();
    const records::Copy known = *copy_;
    MR_CO_TRY(const records::Copy now, co_await describe_copy(sides_.target.controller, to_));
    if (now.epoch() < known.epoch() || (known.sealed() && !now.sealed())) {
        co_return Error{ErrorCode::kFailedPrecondition,
                        "the target has lost a scale or a seal, as after a restore. Start the mirror again"};
    }
    const auto measure = [this](SegmentId id) -> Task<Result<void>> {
        const auto follower = followers_.contains(id) ? followers_.at(id) : nullptr;
        if (!follower || !follower->copy) co_return ok();
        const std::int64_t copied = follower->copy->copied();
        const auto found = co_await client::SegmentQuestions{sides_.target}.info(to_, id);
        // Another instance may have gone on, and truncated the segment.
        if (!found) co_return found.error().is(ErrorCode::kNotFound) ? ok() : found.error();
        if (found->write_offset >= copied || !followers_.contains(id) || followers_.at(id) != follower) co_return ok();
        follower->copy->stop();
        follow(id, false);
        co_return ok();
    };
    std::vector<SegmentId> ids;
    for (const auto& [id, follower] : followers_) ids.push_back(id);
    MR_CO_TRY_VOID(co_await for_each_at_once(std::move(ids), measure));
    config_.clear();
    head_.clear();
    target_checked_on_ = broken;
    co_return ok();
}

Task<Result<void>> StreamCopy::look() {
    if (!is_running()) co_return ok();
    MR_CO_TRY_VOID(co_await check_origin());
    if (source_gone_) co_return ok();
    MR_CO_TRY_VOID(co_await inherit_histories(sides_, from_, to_));
    MR_CO_TRY(std::string config, co_await source_config());
    if (config != config_) {
        CopyRequest request;
        request.set_config(config);
        MR_CO_TRY_VOID(co_await change(CopyRequest::CONFIGURE, std::move(request)));
        config_ = std::move(config);
    }
    if (sides_.context.copies_truncations && !copy_->sealed()) MR_CO_TRY_VOID(co_await copy_truncation());

    client::ControllerClient& source = sides_.source.controller;
    const records::Copy copy = *copy_;
    MR_CO_TRY(const Segments current, co_await source.current_segments(from_, source.normally()));
    if (current.empty()) co_return ok();
    if (copy.sealed()) co_return cannot_go_on("the mirror stream was sealed, but its source goes on");
    const std::int32_t newest = newest_epoch_in(current);
    if (newest < copy.epoch() || (newest == copy.epoch() && !same_segments(current, copy.segments())))
        co_return cannot_go_on(
            "the source was made anew, or restored from a backup: it lacks the mirror stream's segments");
    source_epoch_ = std::max(source_epoch_, newest);
    std::vector<SegmentId> later;
    for (const client::SegmentRange& one : current) {
        if (one.id.epoch().number() > copy.epoch()) later.push_back(one.id);
    }
    // The epochs in between are not counted, because they may be very many.
    const Result<Offsets> lengths = co_await source_lengths(std::move(later));
    if (!lengths || copy_->epoch() != copy.epoch()) co_return ok();
    progress_.behind_bytes = 0;
    for (const auto& [id, length] : *lengths) progress_.behind_bytes += static_cast<std::uint64_t>(length);
    co_return ok();
}

// Both systems give a new stream higher segment numbers than a deleted one of its name had.
Task<Result<void>> StreamCopy::check_origin() {
    if (!is_running()) co_return ok();
    const Result<Segments> origin = co_await sides_.source.controller.epoch_segments(from_, StreamEpoch{0});
    if (origin && same_segments(*origin, copy_->origin())) co_return ok();
    if (origin) co_return cannot_go_on("the source has deleted the stream and made it anew");
    if (!origin.error().is(ErrorCode::kNotFound)) co_return Error{origin.error()}.while_doing("the source");
    if (!copy_->sealed()) co_return cannot_go_on("the source has deleted the stream");
    if (!std::exchange(source_gone_, true))
        sides_.context.say("the source has deleted " + from_.to_string() + "; its sealed mirror stream stays");
    complete_ = true;
    co_return ok();
}

Task<Result<std::string>> StreamCopy::source_config() {
    client::ControllerClient& source = sides_.source.controller;
    const api::StreamInfo request = info_of(from_);
    api::StreamConfig config;
    MR_CO_TRY_VOID(
        co_await client::call_into(source, proto::kGetStreamConfigurationMethod, source.normally(), request, config));
    if (const std::string topic = config.topic_name(); !topic.empty()) {
        co_return Error{ErrorCode::kUnsupported,
                        "the source is a topic, and its mirrored events would lose their keys and offsets. Copy it "
                        "from the source's Kafka port with --topics " +
                            topic}
            .because(ErrorReason::kSourceIsTopic);
    }
    config.clear_streaminfo();
    proto::clear_added_fields(config);
    co_return config.SerializeAsString();
}

Task<Result<Offsets>> StreamCopy::source_head() {
    client::ControllerClient& source = sides_.source.controller;
    api::GetSegmentsRequest request;
    *request.mutable_streaminfo() = info_of(from_);
    api::SegmentsAtTime reply;
    MR_CO_TRY_VOID(co_await client::call_into(source, proto::kGetSegmentsMethod, source.normally(), request, reply));
    Offsets head;
    for (const auto& one : reply.segments()) head[SegmentId{one.segmentid().segmentid()}] = one.offset();
    co_return head;
}

Task<Result<void>> StreamCopy::copy_truncation() {
    MR_CO_TRY(Offsets head, co_await source_head());
    const auto is_start = [](const auto& one) { return one.first.epoch().number() == 0 && one.second == 0; };
    if (head == head_ || std::ranges::all_of(head, is_start) || !holds(head)) co_return ok();
    const Result<void> done = co_await sides_.target.controller.truncate(to_, head);
    // A user may have truncated the copy further, and another instance may have sealed it.
    if (!done && !done.error().is(ErrorCode::kFailedPrecondition) && !done.error().is(ErrorCode::kSealed))
        co_return Error{done.error()}.while_doing("the target");
    head_ = std::move(head);
    co_return ok();
}

Task<Result<Offsets>> StreamCopy::source_lengths(std::vector<SegmentId> ids) {
    Offsets lengths;
    const auto ask = [&](SegmentId id) -> Task<Result<void>> {
        const auto found = co_await client::SegmentQuestions{sides_.source}.info(from_, id);
        // A segment that has just gone is a matter for its follower.
        if (!found)
            co_return found.error().is(ErrorCode::kNotFound) ? Error{ErrorCode::kUnavailable, found.error().detail()}
                                                             : found.error();
        lengths[id] = found->write_offset;
        co_return ok();
    };
    MR_CO_TRY_VOID(co_await for_each_at_once(std::move(ids), ask));
    co_return lengths;
}

// ---- Progress ----

bool StreamCopy::holds(const Offsets& offsets) const {
    return copy_ && is_running() && std::ranges::all_of(offsets, [this](const auto& one) {
               const auto follower = followers_.find(one.first);
               if (follower == followers_.end()) return one.first.epoch().number() <= copy_->epoch();
               return !follower->second->copy || one.second <= follower->second->copy->copied();
           });
}

Task<Result<bool>> StreamCopy::is_caught_up() {
    if (!copy_ || complete_ || !is_running()) co_return complete_ || !is_running();
    if (sides_.target.pool.broken() != target_checked_on_) co_return false;
    client::ControllerClient& source = sides_.source.controller;
    const Result<Segments> current = co_await source.current_segments(from_, source.normally());
    if (!current) MR_CO_TRY_VOID(co_await judge(current.error()));
    if (!current || !same_segments(*current, copy_->segments())) co_return false;
    std::vector<SegmentId> ids;
    for (const client::SegmentRange& one : *current) ids.push_back(one.id);
    MR_CO_TRY(const Offsets tail, co_await source_lengths(std::move(ids)));
    co_return std::exchange(tail_, tail) == tail&& holds(tail);
}

Task<Result<std::optional<Offsets>>> StreamCopy::source_tail() {
    if (is_running() ? complete_ : !copy_ || progress_.state == Progress::State::kFinished) co_return std::nullopt;
    client::ControllerClient& source = sides_.source.controller;
    CopyRequest request;
    request.set_awaits_commits(true);
    // Pravega does not know this call.
    const Result<records::Copy> settled = co_await describe_copy(source, from_, std::move(request));
    if (!settled && !is_final(settled.error())) co_return settled.error();
    if (settled && settled->has_pending_commits()) co_return Error{ErrorCode::kUnavailable, "a commit is under way"};
    const Result<Segments> current = co_await source.current_segments(from_, source.normally());
    if (!current && current.error().is(ErrorCode::kNotFound)) co_return std::nullopt;
    if (!current) co_return current.error();
    if (!is_running() && copy_) co_return Error{ErrorCode::kFailedPrecondition, to_.to_string() + " has stopped"};
    std::vector<SegmentId> ids;
    for (const client::SegmentRange& one : *current) ids.push_back(one.id);
    MR_CO_TRY(Offsets tail, co_await source_lengths(std::move(ids)));
    co_return std::optional{std::move(tail)};
}

Task<Result<void>> StreamCopy::finish() {
    config_.clear();  // a slower instance may have stored an older one since
    Result<void> done = co_await look();
    if (done) done = co_await change(CopyRequest::FINISH);
    co_return co_await judge(std::move(done));
}

Progress StreamCopy::progress() const {
    Progress progress = progress_;
    if (!is_running()) return progress;
    if (!progress.behind_since) progress.behind_since = epochs_behind_since_;
    for (const auto& [id, follower] : followers_) {
        if (follower->copy && !follower->ended) follower->copy->add_to(progress);
    }
    return progress;
}

}  // namespace millrace::mirror
