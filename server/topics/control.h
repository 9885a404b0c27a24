// SPDX-License-Identifier: Apache-2.0
//
// Calls the controller of this process. Each ends by its deadline, even if the metadata store hangs.
// Thread rule: any loop; close() on the main loop. Lifetime: close() must have completed before destruction.
#pragma once

#include <chrono>
#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <utility>

#include "common/runtime/gate.h"
#include "common/runtime/permits.h"
#include "common/runtime/runtime.h"
#include "proto/controller/typed_calls.h"
#include "server/topics/options.h"

namespace millrace::kafka::topic_service {

class Control {
public:
    static constexpr std::chrono::seconds kReadLimit{5};
    // This counts the calls whose callers have given up, too.
    static constexpr std::size_t kCallsMax = 1024;

    // The arguments must outlive this object.
    Control(const Runtime& main, const Options& options) : main_{main}, options_{options} {}

    // Calls as `user`, whom the controller's guard then checks, or else as this node. Errors: the controller's;
    // kTimedOut [unknown]; kUnavailable [not applied].
    template <class Request, class Reply>
    Task<Result<Reply>> call(const proto::Call<Request, Reply>& method, Request request, Deadline deadline,
                             std::optional<auth::Credentials> user = std::nullopt) {
        const Result<std::string> bytes = co_await send(method, request.SerializeAsString(), deadline, std::move(user));
        co_return proto::parse_reply(method, bytes);
    }

    // Like call(), but returns the reply's bytes.
    Task<Result<std::string>> send(std::string_view method, std::string body, Deadline deadline,
                                   std::optional<auth::Credentials> user);

    // Returns an id that no producer of this cluster has had.
    Task<Result<std::int64_t>> take_producer_id();
    Task<ClusterMap> cluster();

    Task<void> close() { return gate_.close(); }

private:
    const Runtime& main_;
    const Options& options_;
    // Only the main loop uses the following members.
    Permits id_turn_{1};
    std::int64_t next_id_ = 0;
    std::int64_t ids_left_ = 0;
    Gate gate_;
};

}  // namespace millrace::kafka::topic_service
