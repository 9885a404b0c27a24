// SPDX-License-Identifier: Apache-2.0
//
// What a request or a writer keeps once its token was checked: how long it may act, and whose limits it counts against.
// The default permits everything. A value; any thread.
#pragma once

#include <memory>

#include "common/limits/tenants.h"
#include "common/runtime/clock.h"
#include "segmentstore/store/principal.h"

namespace millrace::segmentstore {

struct Permit {
    // Monotonic, so that setting the clock back prolongs nothing.
    MonotonicTime until = MonotonicTime::max();
    std::shared_ptr<limits::Tenant> tenant;     // null if no limits apply
    bool is_state = false;                      // see limits::holds_state()
    bool is_users = false;                      // the token was a user's, not a node's
    bool may_create = true;                     // the request may be the first use of a transaction's segment
    std::shared_ptr<const Principal> holder{};  // null without a token

    bool expires() const { return until != MonotonicTime::max(); }
    bool has_expired(const Clock& clock) const {
        return expires() && (clock.now() >= until || (holder && holder->is_revoked()));
    }
    bool is_full() const { return tenant && tenant->is_full(is_state); }
    // REQUIRES: a tenant.
    limits::Budget& budget() const { return is_state ? tenant->state : tenant->data; }
};

}  // namespace millrace::segmentstore
