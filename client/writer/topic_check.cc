// SPDX-License-Identifier: Apache-2.0
#include "client/writer/topic_check.h"

#include <utility>

namespace millrace::client {

namespace {

// A stream that is made again or converted has other segments, so its name and a segment identify an answer. Only a
// server that starts again from nothing or from a backup repeats segment numbers, so shared answers expire soon.
constexpr std::chrono::seconds kSharedAnswerLasts{1};
constexpr std::chrono::seconds kKeptNoLasts{10};
// A miss costs only one call, so eviction can be crude.
constexpr std::size_t kSharedAnswersMax = 1024;

}  // namespace

Task<Result<TopicState>> ask_topic_state(ControllerClient& controller, StreamName stream, CallTimeouts timeouts) {
    Result<TopicState> state = co_await controller.topic_state(std::move(stream), timeouts);
    if (!state && state.error().is(ErrorCode::kUnsupported)) co_return TopicState{};
    co_return state;
}

Task<Result<bool>> ask_if_topic(ControllerClient& controller, StreamName stream, CallTimeouts timeouts) {
    MR_CO_TRY(const TopicState state, co_await ask_topic_state(controller, std::move(stream), timeouts));
    co_return state.keys != nullptr;
}

Task<Result<TopicKeys>> TopicCheck::keys(ClientCore& client, StreamName stream, SegmentId segment, bool doubts_no) {
    const MonotonicTime now = client.runtime.clock.now();
    const auto fits = [&](const TopicAnswer& answer) {
        return answer.segment == segment && answer.is_final && (answer.keys || !doubts_no);
    };
    if (kept_ && fits(*kept_) && (kept_->keys || now - kept_->asked_at < kKeptNoLasts)) co_return kept_->keys;
    TopicAnswers& shared = client.topic_answers;
    const auto found = shared.find(stream);
    if (found != shared.end() && fits(found->second) && now - found->second.asked_at < kSharedAnswerLasts) {
        kept_ = found->second;
        co_return found->second.keys;
    }
    const CallTimeouts timeouts = client.controller.normally();
    MR_CO_TRY(TopicState state, co_await ask_topic_state(client.controller, stream, timeouts));
    while (state.is_changing) {
        if (client.runtime.clock.now() - now >= timeouts.tries)
            co_return Error{ErrorCode::kUnavailable,
                            "stream " + stream.to_string() + " is getting its partitions. Try again"};
        co_await sleep_for(client.runtime.clock, kChangingTopicPause);
        MR_CO_TRY(state, co_await ask_topic_state(client.controller, stream, timeouts));
    }
    // A stream gets the segments of its partitions a moment before it becomes a topic, so a "no" may not be final.
    const TopicAnswer answer{segment, state.keys, !state.converts, now};
    if (shared.size() >= kSharedAnswersMax) shared.clear();
    shared.insert_or_assign(std::move(stream), answer);
    kept_ = answer;
    co_return answer.keys;
}

}  // namespace millrace::client
