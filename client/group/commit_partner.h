// SPDX-License-Identifier: Apache-2.0
//
// Something outside the streams that commits together with a group reader's bookmark.
// Thread rule: executor-confined.
#pragma once

#include "client/bookmark/bookmark_calls.h"

namespace millrace::client::group {

class CommitPartner {
public:
    virtual ~CommitPartner() = default;

    // "SCOPE/TABLE". All readers of a group must have the same.
    virtual std::string name() const = 0;

    // Stores all that a successor needs to complete the commit, without any visible effect.
    virtual Task<Result<void>> stage(Membership stay) = 0;
    // Follows the bookmark's commit. The events count as finished only afterwards.
    virtual Task<Result<void>> apply() = 0;

    struct Stays {
        Membership state;                    // its number is the revision of the group's state that names the others
        std::vector<std::int64_t> marked{};  // the stays that have a marker
        std::vector<std::int64_t> ended{};   // those of them whose bookmarks are fenced
        std::vector<Position> committed{};   // by these bookmarks
        bool has_begun = false;              // readers with this partner have taken segments since the last reset
    };
    // Completes the commits of ended stays, and drops what stays without a marker have left. It also runs before each
    // stay begins to read.
    virtual Task<Result<void>> recover(Stays stays) = 0;
};

}  // namespace millrace::client::group
