// SPDX-License-Identifier: Apache-2.0
//
// The parts of a request that only the routes for events have (docs/use/http.md).
// Thread rule: the controller's executor.
#pragma once

#include <initializer_list>

#include "server/events/sessions.h"
#include "server/rest/call.h"
#include "server/rest/followers.h"

namespace millrace::server::rest {

struct Transfer {
    events::Lease lease;  // of the call's client
    Followers& followers;
    MemoryBudget& batches;
    std::string body;
    std::string last_event_id;
    MonotonicTime ends_at;
};

// Refuses other parameters, because a misspelt one could switch a guarantee off. Also checks the permission, which a
// session's token may outlast.
Result<void> check_transfer(const Call& call, Permission permission, std::initializer_list<std::string_view> known);
// Returns the index of the parameter's value among `words`, or 0 if the query lacks it.
Result<std::size_t> choice_in(const Call& call, const std::string& name, std::initializer_list<std::string_view> words);
Result<bool> flag_in(const Call& call, const std::string& name);

// An EventSource gives up for good at any status but 200. So this turns a refusal that will pass into a short stream.
HttpResponse keep_event_source_trying(HttpResponse response, const std::string& last_event_id);

}  // namespace millrace::server::rest
