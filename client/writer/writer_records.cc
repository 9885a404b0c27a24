// SPDX-License-Identifier: Apache-2.0
//
// The part of a writer that stores whole records, and that notices when its stream becomes a topic.
#include <algorithm>
#include <utility>

#include "client/writer/record_frames.h"
#include "client/writer/topic_check.h"
#include "client/writer/writer_core.h"
#include "common/model/routing_hash.h"
#include "common/telemetry/log.h"
#include "common/telemetry/rate_limit.h"

namespace millrace::client {

Result<bool> WriterCore::write_record(const EventRecord& record, EventWriter::Acknowledged acknowledged, bool may_wait,
                                      std::optional<double> position) {
    const bool in_topic = is_topic();
    if (!in_topic && needs_topic(record)) return no_topic_error(stream_);
    if (record.key && !position)
        position = in_topic ? record_key_position(as_bytes(*record.key)) : routing_position(*record.key);
    const Staging::WhenFull when_full = may_wait ? waiting_rule() : Staging::WhenFull::kLeave;
    MR_TRY(const bool is_whole, in_topic ? is_stored_whole(record) : Result<bool>{false});
    if (in_topic && record.key && !is_whole) {
        thread_local RateLimit warnings{std::chrono::minutes{1}};
        if (warnings.line(client_.runtime.clock.now()))
            MR_LOG_WARN("an event and its key exceed 8 MiB, so the topic stores no key",
                        {"stream", stream_.to_string()});
    }
    if (!is_whole) return stage(position, *record.value, std::move(acknowledged), when_full, {}, record.key);
    ByteBuffer head;
    head.reserve(record_head_bytes(record));
    put_record_head(record, client_.runtime.clock.wall_now(), head);
    return stage(position, record.value.value_or(""), std::move(acknowledged), when_full, head.view(), record.key);
}

Task<Result<void>> WriterCore::check_topic(CallTimeouts timeouts) {
    MR_CO_TRY(TopicState state, co_await ask_topic_state(client_.controller, stream_, timeouts));
    set_topic(std::move(state.keys));
    co_return ok();
}

void WriterCore::set_topic(TopicKeys keys) {
    if (!keys) return;
    staging_.follow_topic(std::move(keys), client_.runtime.clock.wall_now());
    is_topic_.store(true, std::memory_order_relaxed);
}

Task<Result<void>> WriterCore::learn_routing(const std::vector<SegmentRange>& successors) {
    StreamEpoch epoch{};
    for (const SegmentRange& one : successors) epoch = std::max(epoch, one.id.epoch());
    // One answer serves all segments of a scale.
    const Permits::Permit turn = co_await one_question_.take();
    while (epoch > routed_until_ && !stopping_ && staging_.may_change_routing()) {
        MR_CO_TRY(TopicState state,
                  co_await ask_topic_state(client_.controller, stream_, client_.controller.briefly()));
        if (state.is_changing) {
            co_await pause(kChangingTopicPause);
            continue;
        }
        routed_until_ = epoch;
        set_topic(std::move(state.keys));
        if (state.converts) check_topic_now_and_then(true);
    }
    co_return ok();
}

// An older controller does not let a hand-over wait for the conversion. The pauses are then short at first, and grow.
void WriterCore::check_topic_now_and_then(bool after_scale) {
    constexpr std::chrono::seconds kPauseMax{600};
    if (is_topic() || stopping_ || !transaction_.empty()) return;
    const MonotonicTime now = client_.runtime.clock.now();
    if (after_scale) topic_pause_ = std::chrono::seconds{0};
    if (checks_topic_ || now < topic_checked_at_ + topic_pause_) return;
    checks_topic_ = true;
    topic_checked_at_ = now;
    topic_pause_ = std::clamp(8 * topic_pause_, std::chrono::seconds{1}, kPauseMax);
    // Closing the writer does not wait for this call.
    client_.gate.spawn(client_.runtime.executor, [self = shared_from_this()]() -> Task<void> {
        ControllerClient& controller = self->client_.controller;
        const Result<TopicState> state = co_await ask_topic_state(controller, self->stream_, controller.briefly());
        self->checks_topic_ = false;
        if (!state) co_return;
        self->set_topic(state->keys);
        // A later conversion seals the writer's segments, and the hand-over asks again. The pause is 0 if one just has.
        if (!state->converts && !state->is_changing && self->topic_pause_.count() > 0)
            self->topic_pause_ = std::chrono::years{100};
    });
}

}  // namespace millrace::client
