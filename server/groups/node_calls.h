// SPDX-License-Identifier: Apache-2.0
//
// Calls the controller's port of another node. A frozen node answers nothing, so a call ends as soon as the cluster's
// map has given that node's work to others.
// Thread rule: the main loop. Lifetime: close() must have completed before destruction.
#pragma once

#include <map>
#include <memory>
#include <optional>
#include <string>
#include <string_view>

#include "server/topics/shared.h"

namespace millrace::kafka::group_service {

class NodeCalls {
public:
    explicit NodeCalls(topic_service::Shared& shared) : shared_{shared} {}
    Task<void> close();

    // The call concerns `container`, or else all that the node serves now. It ends with kWrongHost once the node serves
    // none of them, and may then still take effect.
    Task<Result<std::string>> call(std::int32_t node, std::string_view method, std::string body, Deadline deadline,
                                   std::optional<std::uint32_t> container = std::nullopt);

private:
    topic_service::Shared& shared_;
    std::map<std::string, std::shared_ptr<rpc::Channel>> channels_;  // by address
    Gate gate_;
};

}  // namespace millrace::kafka::group_service
