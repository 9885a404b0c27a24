// SPDX-License-Identifier: Apache-2.0
#include "client/segment/locations.h"

#include <utility>

namespace millrace::client {

namespace {

// A cache miss costs only one controller call, so eviction can be crude.
constexpr std::size_t kLocationsMax = 262'144;
constexpr std::size_t kLeftStoresMax = 1'024;
// A store may throttle the writers of thousands of segments, and they must not flood the controller.
constexpr std::chrono::milliseconds kAskAgainAfter{1500};

}  // namespace

Task<Result<Endpoint>> Locations::find(StreamName stream, SegmentId segment, bool refresh, Retry& retry,
                                       std::function<bool()> stopping, bool may_guess) {
    if (is_shut()) co_return closing_error();
    const std::string name = segment_name(stream, segment);
    if (const auto found = known_.find(name); found != known_.end() && !refresh) {
        if (!is_outdated(found->second)) co_return found->second.store;
        refresh = true;
    }
    if (may_guess && !refresh && can_guess()) co_return *first_store_;
    MR_CO_TRY(const Gate::Pass pass, gate_.enter());
    const Controllers& controllers = controller_.controllers();
    const MonotonicTime begin = runtime_.clock.now();
    const auto question = question_about(stream, segment, may_guess && !refresh);
    while (!question->answer) {
        if (stopping()) co_return closing_error();
        const MonotonicTime since = runtime_.clock.now();
        if (co_await question->changed.wait_until(runtime_.clock, since + controllers.slow_after())) continue;
        // Time in a queue that is advancing does not count against the retry limit.
        if (question->queue != nullptr && question->queue->answered_at > since) {
            retry.waited(since);
            continue;
        }
        // If the controller answers other calls, it is delaying this lookup on purpose. If it is silent, the lookup
        // fails by itself.
        if (question->answer || controllers.heard_at() < begin + controllers.slow_after()) continue;
        retry.failover_seen();
        if (runtime_.clock.now() >= retry.give_up_at()) {
            co_return Error{ErrorCode::kUnavailable,
                            "the controller still waits for a segment store to take over " + name};
        }
    }
    const Result<Endpoint>& answer = *question->answer;
    if (answer || !is_worth_retry(answer.error())) co_return answer;
    // A controller with too many pending lookups refuses further ones.
    if (in_cluster() && controllers.heard_at() > begin) retry.failover_seen();
    if (const auto found = known_.find(name); found != known_.end()) co_return found->second.store;
    if (may_guess && can_guess()) co_return *first_store_;
    co_return answer;
}

std::optional<Endpoint> Locations::known(const StreamName& stream, SegmentId segment) const {
    const auto found = known_.find(segment_name(stream, segment));
    if (found == known_.end() || is_outdated(found->second)) return std::nullopt;
    return found->second.store;
}

void Locations::learn(std::string segment, Endpoint store) {
    if (known_.size() >= kLocationsMax) known_.clear();
    known_.insert_or_assign(std::move(segment), Known{std::move(store), runtime_.clock.now()});
}

bool Locations::is_outdated(const Known& known) const {
    const auto left = left_at_.empty() ? left_at_.end() : left_at_.find(known.store.to_string());
    return left != left_at_.end() && known.heard_at < left->second;
}

void Locations::interrupt() {
    for (const auto& [name, question] : questions_) question->changed.notify_all();
}

bool Locations::moved(const StreamName& stream, SegmentId segment, const Endpoint& silent) {
    const auto found = known_.find(segment_name(stream, segment));
    if (found != known_.end() && found->second.store != silent) {
        if (left_at_.size() >= kLeftStoresMax) left_at_.clear();
        left_at_[silent.to_string()] = runtime_.clock.now();
        return true;
    }
    if (found == known_.end() || runtime_.clock.now() - found->second.heard_at >= kAskAgainAfter) {
        // The controller may run on the silent machine.
        if (in_cluster() && !questions_.contains(segment_name(stream, segment))) controller_.controllers().doubt();
        question_about(stream, segment, false);
    }
    return false;
}

std::shared_ptr<Locations::Question> Locations::question_about(const StreamName& stream, SegmentId segment,
                                                               bool may_guess) {
    const auto [place, is_new] = questions_.try_emplace(segment_name(stream, segment));
    if (is_new) place->second = std::make_shared<Question>();
    auto question = place->second;
    if (!may_guess) question->may_guess = false;
    if (!is_new) return question;
    gate_.spawn(runtime_.executor, [this, stream, segment, question]() -> Task<void> {
        question->answer.emplace(co_await ask(stream, segment, *question));
        questions_.erase(segment_name(stream, segment));
        question->changed.notify_all();
    });
    return question;
}

Task<Result<Endpoint>> Locations::ask(StreamName stream, SegmentId segment, Question& question) {
    const std::string name = segment_name(stream, segment);
    const auto found = known_.find(name);
    const std::string before = found == known_.end() ? "" : found->second.store.to_string();
    Queue& queue = queues_[before];
    question.queue = &queue;
    while (queue.asking >= kAskingMax) co_await queue.room.wait();
    question.queue = nullptr;
    if (question.may_guess && can_guess()) {
        queue.room.notify_one();
        co_return *first_store_;
    }
    ++queue.asking;
    auto answer = co_await controller_.segment_endpoint(stream, segment);
    --queue.asking;
    queue.room.notify_one();
    if (!answer) co_return answer;
    queue.answered_at = runtime_.clock.now();
    if (!first_store_) first_store_ = *answer;
    if (*answer != *first_store_) several_stores_ = true;
    // The controller still names the store that this client has just failed to use.
    if (in_cluster() && answer->to_string() == before) controller_.controllers().doubt();
    learn(name, *answer);
    co_return answer;
}

}  // namespace millrace::client
