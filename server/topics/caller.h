// SPDX-License-Identifier: Apache-2.0
//
// The user on whose behalf a request runs.
#pragma once

#include <optional>
#include <string>
#include <string_view>

#include "common/auth/authenticator.h"
#include "common/model/topic.h"

namespace millrace::kafka::topic_service {

// A value; any thread.
struct Caller {
    bool may(Permission permission, std::string_view resource) const {
        return !identity || identity->may(permission, resource);
    }
    bool may_create(std::string_view topic) const {
        return !identity || identity->node ||
               auth::may_create_stream(identity->user->rules, scope, stream_of_topic(topic));
    }
    std::string_view name() const { return identity ? identity->name() : ""; }

    std::string scope;  // of all its topics and groups
    auth::Credentials credentials;
    std::optional<auth::Identity> identity{};  // empty if security is off
};

}  // namespace millrace::kafka::topic_service
