// SPDX-License-Identifier: Apache-2.0
//
// Answers listUsers and changeUsers (docs/internals/decisions/security.md#stored-users). It also seals the stored users
// again after a change of the key, and removes those that an edit of the users file has replaced.
// Thread rule: the controller's executor. Lifetime: close() must have completed before destruction.
#pragma once

#include <chrono>
#include <functional>
#include <memory>
#include <set>
#include <vector>

#include "controller/store/stream_store.h"
#include "controller/users/changes.h"
#include "controller/users/follower.h"
#include "controller/users/options.h"
#include "proto/controller/typed_calls.h"
#include "proto/records/overview.pb.h"

namespace millrace::controller::users {

class UserService {
public:
    // Both are empty in a standalone server.
    struct Cluster {
        std::function<bool()> leads{};
        std::chrono::nanoseconds session_timeout{};
    };

    UserService(Runtime runtime, metadata::MetadataStore& metadata, store::StreamStore& streams, Options options,
                Cluster cluster)
        : runtime_{runtime},
          nodes_{metadata, runtime.clock},
          streams_{streams},
          options_{options},
          cluster_{std::move(cluster)} {}

    // Loads the users first, so that a controller with a new session serves no outdated ones.
    Task<Result<void>> start(proto::Handlers& handlers);
    // Ends the waits of running calls.
    void stop();
    Task<void> close() { return gate_.close(); }

private:
    // Returns the new contents of the buckets that change.
    using Plan = std::function<Result<std::map<std::size_t, auth::Users::ByName>>(const Stored&)>;

    Task<Result<records::UserList>> list(records::UsersRequest request);
    Task<Result<records::NoFields>> change(records::UsersChange request, std::string peer);
    Result<std::map<std::size_t, auth::Users::ByName>> plan(const Stored& now, const std::vector<Edit>& edits,
                                                            bool discards) const;
    // Returns the change of the record that includes the request. Only its ticket and its flags count.
    Task<Result<metadata::ChangeId>> commit(const records::UsersChange& request, Plan plan);
    // Keeps a node with a wrong key from storing what the others cannot read, and from discarding what they can.
    Task<Result<void>> check_keys(bool discards);
    Task<Result<void>> wait_for_nodes(metadata::ChangeId change);
    Task<void> tidy();

    const Runtime runtime_;
    metadata::SettledStore nodes_;
    store::StreamStore& streams_;
    const Options options_;
    const Cluster cluster_;
    Follower* const follower_ = options_.follower;
    Permits hashing_{1};
    Permits committing_{1};
    Gate gate_;
};

}  // namespace millrace::controller::users
