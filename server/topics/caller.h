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
        return !identity || identity->node || auth::may_create_stream(identity->user->rules, scope, topic);
    }
    std::string_view name() const { return identity ? identity->name() : ""; }
    // The audit log names a topic by its stream.
    std::string audited_object(const std::string& resource) const {
        if (resource.empty()) return scope;
        const std::string last = resource.substr(resource.rfind(':') + 1);
        return scope + "/" + (resource.ends_with("/stream:" + last) ? stream_of_topic(last) : last);
    }

    std::string scope;  // of all its topics and groups
    auth::Credentials credentials;
    std::optional<auth::Identity> identity{};  // empty if security is off
    bool is_dry_run = false;                   // keeps its refusals out of the audit log
};

}  // namespace millrace::kafka::topic_service
