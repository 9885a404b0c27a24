// SPDX-License-Identifier: Apache-2.0
#include "client/segment/request_connection.h"

#include <algorithm>
#include <utility>

#include "client/segment/locations.h"

namespace millrace::client {

RequestConnection::RequestConnection(Runtime runtime, std::unique_ptr<SegmentLink> link, const Locations* locations)
    : runtime_{runtime}, link_{std::move(link)} {
    gate_.spawn(runtime_.executor, [this]() -> Task<void> { co_await receive_loop(); });
    link_->every_second([this, locations] {
        if (locations != nullptr && locations->is_shut()) return end(closing_error());
        check_silence();
    });
    link_->watch_silence(
        [this, locations] { return !requests_.waiting().empty() && (locations == nullptr || locations->in_cluster()); },
        [this] { leave_if_moved(); });
}

void RequestConnection::check_silence() {
    const bool heard = std::exchange(received_seen_, link_->received_bytes()) != link_->received_bytes();
    silent_seconds_ = heard || requests_.waiting().empty() ? 0 : silent_seconds_ + 1;
    // A read at the tail may wait for ever, so only an unanswered keep-alive indicates a failure.
    if (silent_seconds_ == kSilentSeconds - 2) link_->send(wire::KeepAlive{});
    if (silent_seconds_ >= kSilentSeconds) leave_if_moved();
}

void RequestConnection::leave_if_moved() {
    for (const auto& [id, call] : requests_.waiting()) {
        if (call->moved && call->moved()) return link_->abandon();
    }
}

Task<void> RequestConnection::receive_loop() {
    while (true) {
        auto messages = co_await link_->receive();
        if (!messages) {
            end(std::move(messages).error());
            co_return;
        }
        // Callers often send a new request after each reply. The first of those requests leave while later replies
        // wait for their turn, so the store works meanwhile. Each slice costs a send, which limits their number.
        constexpr std::size_t kSliceMin = 8;
        constexpr std::size_t kSlices = 8;
        const std::size_t slice = std::max(kSliceMin, messages->size() / kSlices);
        for (std::size_t i = 0; i < messages->size(); ++i) {
            if (i > 0 && i % slice == 0) co_await yield();
            wire::Message& message = (*messages)[i];
            requests_.answer(transport::request_id_of(message), std::move(message));
        }
    }
}

void RequestConnection::end(Error reason) {
    if (over_) return;
    over_.emplace(reason);
    link_->shut(reason);
    requests_.fail_all(std::move(reason).with_unknown_fate());
}

Task<Result<wire::Message>> RequestConnection::call(wire::Message request, wire::RequestId id, Deadline deadline,
                                                    std::function<bool()> moved, Bytes suffix) {
    MR_CO_TRY(const Gate::Pass pass, gate_.enter());
    if (over_) co_return *over_;
    Call call{{}, std::move(moved)};
    requests_.expect(id, call);
    link_->send(request, suffix.view());
    auto answer = co_await call.wait_until(runtime_.clock, deadline.when());
    if (!answer) {
        requests_.forget(id);
        co_return Error{ErrorCode::kTimedOut, "no reply from segment store " + peer(), Fate::kUnknown};
    }
    co_return std::move(*answer);
}

Task<void> RequestConnection::close() {
    gate_.shut();
    end(Error{ErrorCode::kClosed, "the connection is closing"});
    co_await gate_.close();
    co_await link_->close();
}

}  // namespace millrace::client
