// SPDX-License-Identifier: Apache-2.0
//
// Decides what a user's rules allow in one call (docs/operate/permissions.md). It reads no metadata, so its answers
// cannot show whether an object exists. All errors are kPermissionDenied. Values; any thread.
#pragma once

#include <map>
#include <optional>
#include <string>
#include <vector>

#include "common/auth/authenticator.h"
#include "controller/access/subject.h"

namespace millrace::controller::access {

// Whether this part of a segment's name is that of a table, and not that of a stream.
bool is_of_table(const std::string& stream);

// An object that a rule can name.
struct Object {
    std::string scope;
    std::string resource;
    bool takes_appends = true;  // not watermarks, though they have the resource of their stream
    // Set if `resource` has the name of this stream, which may be a topic of another spelling.
    std::optional<StreamName> stream{};

    static Object root();
    static Object of_scope(const std::string& scope);
    static Object of_table(const std::string& scope, const std::string& table);
    static Object of_group(const stream::ReaderGroupName& group);
    // For an internal stream, returns the object that it serves.
    static Object of_stream(const StreamName& name);
    static std::vector<Object> of_streams(const std::vector<StreamName>& names);
    // A stream or a topic of exactly this name.
    static Object of_topic(const std::string& scope, const std::string& name);
};

// The outcome of a check that passed.
struct Allowance {
    std::vector<auth::Grant> grants;  // for the reply's token; empty if it has none
    // If set, the call may run only if the caller also passes check_stored() and check_owner() for this group.
    std::optional<stream::ReaderGroupName> borrowed_group;
    // The token is for a table of the schema registry, of which the controller has no record.
    bool for_registry = false;
    std::optional<SegmentId> next_segment{};  // see auth::Basis
};

class Caller {
public:
    explicit Caller(auth::Identity identity) : identity_{std::move(identity)} {}

    const auth::Identity& identity() const { return identity_; }

    // Until set_spelling() has given a stream's exact name, the checks assume the one that suits the user. So a call
    // may run only after a check in which no object needs_spelling().
    bool needs_spelling(const Object& object) const;
    void set_spelling(const StreamName& stream, std::string name);

    Permission permission_on(const Object& object) const;
    Result<void> need(Permission permission, const Object& object) const;

    Result<Allowance> check(const proto::ControllerMethod& row, const Subject& subject) const;
    // Checks the streams that a group has now. This keeps a reader with a rule for all groups of a scope away from the
    // groups that read other people's streams.
    Result<void> check_stored(const proto::ControllerMethod& row, const stream::ReaderGroupName& group,
                              const GroupStreams& stored) const;
    // See auth::Identity::why_not_owner().
    Result<void> check_owner(auth::GroupAccess access, const stream::ReaderGroupName& group, const GroupStreams& stored,
                             const std::string& owner) const;

    // The permissions that the checks so far have relied on.
    auth::Basis basis() const;

private:
    Permission rely_on(const std::string& resource, auth::Spelling spelling) const;
    Object spelled(const Object& object) const;
    bool may_enter(const std::string& scope) const;
    bool owns_by_prefix(const Object& object) const;
    bool runs_registry(const std::string& scope) const;
    Result<Allowance> check_stream(const proto::ControllerMethod& row, const Subject& subject) const;
    Result<Allowance> check_token(const proto::ControllerMethod& row, const Subject& subject) const;
    Result<Allowance> check_new_stream(const Subject& subject) const;
    Result<Allowance> check_group(const proto::ControllerMethod& row, const Subject& subject) const;
    std::optional<stream::ReaderGroupName> unless_owned(const stream::ReaderGroupName& group) const;
    Error denied(const std::string& why) const;

    auth::Identity identity_;
    std::map<StreamName, std::string> spellings_;
    mutable std::map<std::string, auth::Basis::Need> needs_;
    mutable bool needs_all_rules_ = false;
};

}  // namespace millrace::controller::access
