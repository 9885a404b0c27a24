// SPDX-License-Identifier: Apache-2.0
//
// The part of a writer that stores whole records, and that notices when its stream becomes a topic.
#include <algorithm>
#include <utility>

#include "client/writer/record_frames.h"
#include "client/writer/topic_check.h"
#include "client/writer/writer_core.h"
#include "common/model/routing_hash.h"

namespace millrace::client {

Result<bool> WriterCore::write_record(const EventRecord& record, EventWriter::Acknowledged acknowledged, bool may_wait,
                                      std::optional<double> position) {
    const bool in_topic = is_topic();
    if (!in_topic && needs_topic(record)) return no_topic_error(stream_);
    if (record.key && !position)
        position = in_topic ? record_key_position(as_bytes(*record.key)) : routing_position(*record.key);
    const Staging::WhenFull when_full = may_wait ? waiting_rule() : Staging::WhenFull::kLeave;
    MR_TRY(const bool is_whole, in_topic ? is_stored_whole(record) : Result<bool>{false});
    if (!is_whole) return stage(position, *record.value, std::move(acknowledged), when_full, {}, record.key);
    ByteBuffer head;
    head.reserve(record_head_bytes(record));
    put_record_head(record, client_.runtime.clock.wall_now(), head);
    return stage(position, record.value.value_or(""), std::move(acknowledged), when_full, head.view(), record.key);
}

Result<void> WriterCore::write_frame(double position, ByteView head, std::string_view value,
                                     EventWriter::Acknowledged acknowledged) {
    if (!is_topic()) return no_topic_error(stream_);
    MR_TRY_VOID(stage(position, value, std::move(acknowledged), waiting_rule(), head, {}));
    return ok();
}

Task<Result<void>> WriterCore::check_topic(CallTimeouts timeouts) {
    MR_CO_TRY(const TopicState state, co_await ask_topic_state(client_.controller, stream_, timeouts));
    set_topic(state.keys);
    co_return ok();
}

void WriterCore::set_topic(const TopicKeys& keys) {
    staging_.follow_topic(keys, client_.runtime.clock.wall_now());
    if (keys) is_topic_.store(true, std::memory_order_relaxed);
}

Task<Result<void>> WriterCore::learn_routing(const std::vector<SegmentRange>& successors) {
    StreamEpoch epoch{};
    for (const SegmentRange& one : successors) epoch = std::max(epoch, one.id.epoch());
    // One answer serves all segments of a scale.
    const Permits::Permit turn = co_await one_question_.take();
    while (epoch > routed_until_ && !stopping_ && staging_.may_change_routing()) {
        MR_CO_TRY(const TopicState state,
                  co_await ask_topic_state(client_.controller, stream_, client_.controller.briefly()));
        if (state.is_changing || state.converts) {
            co_await pause(kChangingTopicPause);
            continue;
        }
        routed_until_ = epoch;
        set_topic(state.keys);
    }
    co_return ok();
}

}  // namespace millrace::client
