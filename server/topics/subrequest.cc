// SPDX-License-Identifier: Apache-2.0
#include "server/topics/subrequest.h"

#include <utility>

#include "common/runtime/mutant.h"

namespace millrace::kafka::topic_service {

ContainerHandle Subrequest::find(ContainerId place) const {
    const ContainerHandle& container = loop_.shard.containers().find(place);
    return container && !container->stopped() ? container : nullptr;
}

Task<ContainerHandle> Subrequest::enter(ContainerId place, Deadline deadline) {
    when_ready(RequestKind::kOther, place, 0, [](const ContainerHandle&) {});
    co_await finish_held(deadline);
    co_return find(place);
}

void Subrequest::when_ready(RequestKind kind, ContainerId place, std::size_t bytes,
                            UniqueFunction<void(const ContainerHandle&)> admit) {
    const container::AdmissionCredits::Claim claim{loop_.shard.credits(), bytes};
    if (!held_.has_to_wait(kind, place)) return admit(find(place));
    ++unanswered_;
    auto answer = [this, place, admit = std::move(admit)](segmentstore::Hindrance why) mutable {
        admit(why == segmentstore::Hindrance::kNone ? find(place) : nullptr);
        if (--unanswered_ == 0) changed_.notify_all();
    };
    held_.hold(kind, place, bytes, std::move(answer), {});
}

Task<void> Subrequest::finish_held(Deadline deadline) {
    while (unanswered_ > 0 && !is_cancelled_ && !deadline.passed(clock()))
        co_await changed_.wait_until(clock(), deadline.when());
    if (unanswered_ > 0) held_.stop();
}

Task<Failure> Subrequest::settle(ContainerHandle container, container::Dependency on, Deadline deadline) {
    if (container->settled(on) || MR_MUTANT("kafka.acknowledge_before_sync")) co_return Failure{};
    is_settled_ = [&] { return container->settled(on); };
    hindrance_ = nullptr;
    container->add_listener(*this);
    while (!is_settled_() && hindrance_ == nullptr && !deadline.passed(clock()))
        co_await changed_.wait_until(clock(), deadline.when());
    container->remove_listener(*this);
    if (std::exchange(is_settled_, nullptr)()) co_return Failure{};
    co_return Failure{Code::kRequestTimedOut,
                      std::string{hindrance_ != nullptr ? hindrance_ : "the container's log is slow"} +
                          ", so the outcome is unknown; try again"};
}

bool Subrequest::on_committed(ContainerId, container::Lsn) {
    if (!is_settled_()) return true;
    changed_.notify_all();
    return false;
}

void Subrequest::on_full(ContainerId) {
    hindrance_ = "the disk is full";
    changed_.notify_all();
}

void Subrequest::on_stopped(ContainerId) {
    hindrance_ = "the container has stopped here";
    changed_.notify_all();
}

Task<void> Subrequest::wait_until(MonotonicTime when) {
    while (!is_woken_ && !is_cancelled_ && clock().now() < when) co_await changed_.wait_until(clock(), when);
    is_woken_ = false;
}

void Subrequest::wake() {
    is_woken_ = true;
    changed_.notify_all();
}

void Subrequest::cancel() {
    is_cancelled_ = true;
    changed_.notify_all();
}

Task<void> Subrequest::close() {
    held_.stop();
    return gate_.close();
}

}  // namespace millrace::kafka::topic_service
