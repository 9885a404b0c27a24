// SPDX-License-Identifier: Apache-2.0
//
// One set-up and at most one append, under a writer id that other nodes use too. A set-up fences all earlier ones of
// that id, so the store takes the append only while the number that the set-up returned is still the last.
// Thread rule: executor-confined. A client must have only one flow of an id at a time.
#pragma once

#include <optional>

#include "client/client_core.h"
#include "client/segment/append_connection.h"

namespace millrace::server::events {

class NumberedFlow final : client::AppendFlow {
public:
    NumberedFlow(client::ClientCore& client, StreamName stream, SegmentId segment, WriterId id, MonotonicTime ends_at)
        : client_{client}, stream_{std::move(stream)}, segment_{segment}, id_{id}, ends_at_{ends_at} {}
    NumberedFlow(const NumberedFlow&) = delete;
    NumberedFlow& operator=(const NumberedFlow&) = delete;
    ~NumberedFlow() { detach(); }

    // Both make one attempt. kSealed: the segment is sealed or gone.

    // Returns the writer's last number, or kNoEventNumber. `relocate` bypasses the cached address of the store.
    Task<Result<std::int64_t>> set_up(bool relocate);
    // REQUIRES: set_up() has succeeded.
    Task<Result<void>> append(std::int64_t number, std::int32_t events, Bytes framed);

private:
    void on_reply(const wire::Message& reply) override;
    void on_room() override {}
    void on_second() override;
    void on_end(const Error& reason) override;
    bool has_appends_in_flight() const override { return appending_; }
    bool has_moved() override { return client_.locations.moved(stream_, segment_, connection_->store()); }

    Task<Result<std::int64_t>> reply();
    Error refusal(const wire::Message& reply);
    void detach();

    client::ClientCore& client_;
    const StreamName stream_;
    const SegmentId segment_;
    const WriterId id_;
    const MonotonicTime ends_at_;
    client::AppendConnection* connection_ = nullptr;
    wire::RequestId flow_ = 0;
    client::TokenPtr token_;
    bool appending_ = false;
    int silent_seconds_ = 0;
    std::optional<std::int64_t> number_;
    std::optional<Error> failed_;
    Signal changed_;
};

}  // namespace millrace::server::events
