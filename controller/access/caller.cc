// SPDX-License-Identifier: Apache-2.0
#include "controller/access/caller.h"

#include <algorithm>

#include "common/auth/roles.h"
#include "controller/access/schema_calls.h"

namespace millrace::controller::access {

namespace {

using proto::Resource;
using proto::Rule;

// The segments of the table x are named like those of a stream "x_kvtable".
constexpr std::string_view kTableSuffix = "_kvtable";

std::optional<stream::ReaderGroupName> group_served_by(const StreamName& name) {
    if (is_of_table(name.stream)) return std::nullopt;
    return stream::group_of(name);
}

auth::Grant table_grant(const Subject& table, Permission permission) {
    return {table.scope, table.name + std::string{kTableSuffix}, permission};
}

}  // namespace

bool is_of_table(const std::string& stream) {
    return stream.size() > kTableSuffix.size() && stream.ends_with(kTableSuffix);
}

Object Object::root() { return {"", auth::root_resource()}; }
Object Object::of_scope(const std::string& scope) { return {scope, auth::scope_resource(scope)}; }
Object Object::of_table(const std::string& scope, const std::string& table) {
    return {scope, auth::table_resource(scope, table), false};
}
Object Object::of_group(const stream::ReaderGroupName& group) {
    return {group.scope, auth::reader_group_resource(group.scope, group.group), false};
}
Object Object::of_stream(const StreamName& name) {
    if (is_of_table(name.stream)) {
        return of_table(name.scope, name.stream.substr(0, name.stream.size() - kTableSuffix.size()));
    }
    if (const auto group = stream::group_of(name)) return of_group(*group);
    const StreamName served = stream::marked_by(name).value_or(name);
    return {name.scope, auth::stream_resource(name.scope, served.stream), !name.stream.starts_with('_'), served};
}
std::vector<Object> Object::of_streams(const std::vector<StreamName>& names) {
    std::vector<Object> objects;
    for (const StreamName& name : names) objects.push_back(of_stream(name));
    return objects;
}
Object Object::of_topic(const std::string& scope, const std::string& name) {
    return {scope, auth::stream_resource(scope, name)};
}

Object Caller::spelled(const Object& object) const {
    const auto found = object.stream ? spellings_.find(*object.stream) : spellings_.end();
    if (found == spellings_.end()) return object;
    return {object.scope, auth::stream_resource(object.scope, found->second), object.takes_appends};
}

void Caller::set_spelling(const StreamName& stream, std::string name) {
    needs_.erase(auth::stream_resource(stream.scope, stream.stream));  // the next check notes the exact name
    spellings_[stream] = std::move(name);
}

bool Caller::needs_spelling(const Object& object) const {
    return object.stream && !spellings_.contains(*object.stream) && identity_.user &&
           auth::depends_on_spelling(identity_.user->rules, object.resource);
}

Permission Caller::rely_on(const std::string& resource, auth::Spelling spelling) const {
    const Permission held = identity_.permission_on(resource, spelling);
    if (held < Permission::kAppend || needs_all_rules_) return held;
    needs_[resource] = {held, spelling};
    needs_all_rules_ = needs_.size() > auth::Basis::kNeedsMax;
    return held;
}

auth::Basis Caller::basis() const {
    // A deleted stream of a group has no exact name.
    const auto lacks_name = [this](const auto& one) {
        return one.second.spelling == auth::Spelling::kEither &&
               auth::depends_on_spelling(identity_.user->rules, one.first);
    };
    if (needs_all_rules_ || std::ranges::any_of(needs_, lacks_name))
        return {.proof = identity_.proof, .rules = auth::digest_of_rules(identity_.user->rules)};
    return {.proof = identity_.proof, .needs = needs_};
}

// A tenant's wildcard must not reach the system's own scopes. The registry's user has a rule that spells out its scope.
bool Caller::may_enter(const std::string& scope) const {
    if (!scope.starts_with('_')) return true;
    needs_all_rules_ = true;
    if (identity_.administrator()) return true;
    const auth::Rule own{auth::scope_resource(auth::kRegistryScope), Permission::kReadUpdate};
    return scope == auth::kRegistryScope && identity_.user && std::ranges::count(identity_.user->rules, own) > 0;
}

bool Caller::runs_registry(const std::string& scope) const {
    return scope == auth::kRegistryScope && permission_on(Object::of_scope(scope)) == Permission::kReadUpdate;
}

Permission Caller::permission_on(const Object& object) const {
    using enum Permission;
    if (!may_enter(object.scope)) return kNone;
    const Object known = spelled(object);
    const Permission held = rely_on(known.resource, known.stream ? auth::Spelling::kEither : auth::Spelling::kExact);
    if (object.takes_appends || held == kReadUpdate) return held;
    return includes(held, kRead) ? kRead : kNone;
}

bool Caller::owns_by_prefix(const Object& object) const {
    return may_enter(object.scope) && identity_.user && auth::owns_by_prefix(identity_.user->rules, object.resource);
}

Error Caller::denied(const std::string& why) const {
    return {ErrorCode::kPermissionDenied, "user '" + std::string{identity_.name()} + "' " + why};
}

Result<void> Caller::need(Permission permission, const Object& object) const {
    if (includes(permission_on(object), permission)) return ok();
    if (permission == Permission::kAppend && !object.takes_appends) permission = Permission::kReadUpdate;
    if (!may_enter(object.scope)) {
        return Error{ErrorCode::kPermissionDenied,
                     "only administrators may use an internal scope, so " +
                         identity_.why_not(Permission::kReadUpdate, auth::root_resource())};
    }
    return Error{ErrorCode::kPermissionDenied, identity_.why_not(permission, spelled(object).resource)};
}

Result<Allowance> Caller::check(const proto::ControllerMethod& row, const Subject& subject) const {
    switch (row.resource) {
        case Resource::kNone:
        case Resource::kLogin:
            return Allowance{};
        case Resource::kNode:
        case Resource::kByHandler:
            break;
        case Resource::kRoot:
            // The registry creates its scope at every start.
            if (row.name == "createScope" && runs_registry(subject.scope)) return Allowance{};
            MR_TRY_VOID(need(row.permission, Object::root()));
            if (row.rule == Rule::kWholeScope) MR_TRY_VOID(need(row.permission, Object::of_scope(subject.scope)));
            // A moment has the newest events of all scopes.
            if (row.name == "takeMoment" && identity_.user) {
                MR_TRY_VOID(need(Permission::kRead, {"", "prn::*"}));
                if (std::ranges::count(identity_.user->rules, Permission::kNone, &auth::Rule::permission) > 0)
                    return denied("has a rule with NONE, and a backup needs all events");
            }
            return Allowance{};
        case Resource::kScope:
            if (row.rule == Rule::kCreatesStream || row.name == "createTopic") return check_new_stream(subject);
            MR_TRY_VOID(need(row.permission, Object::of_scope(subject.scope)));
            return Allowance{};
        case Resource::kStream:
            if (row.rule == Rule::kBySubject) {
                MR_TRY_VOID(check_schema_subjects(*this, row.permission, subject));
                return Allowance{};
            }
            return row.rule == Rule::kByOperation ? check_token(row, subject) : check_stream(row, subject);
        case Resource::kKeyValueTable: {
            const Object table = Object::of_table(subject.scope, subject.name);
            MR_TRY_VOID(need(row.permission, table));
            Allowance allowance;
            if (row.token == proto::Token::kByOperation) {
                allowance.grants.push_back(table_grant(subject, permission_on(table)));
            }
            return allowance;
        }
        case Resource::kReaderGroup:
            return check_group(row, subject);
    }
    return denied("is not a node, and only nodes may call " + std::string{row.name});
}

Result<Allowance> Caller::check_stream(const proto::ControllerMethod& row, const Subject& subject) const {
    const StreamName name{subject.scope, subject.name};
    MR_TRY_VOID(need(row.permission, Object::of_stream(name)));
    // A conversion gives the stream this name, which may lie under another user's prefix.
    if (subject.topic.find('_') != std::string::npos)
        MR_TRY_VOID(need(row.permission, Object::of_topic(name.scope, subject.topic)));
    Allowance allowance;
    if (row.rule == Rule::kAsSubscriber) {
        MR_TRY_VOID(need(Permission::kRead, Object::of_group(subject.subscriber.value())));
        allowance.borrowed_group = unless_owned(*subject.subscriber);
    }
    if (row.token == proto::Token::kRead || row.token == proto::Token::kReadUpdate) {
        const Permission permission =
            row.token == proto::Token::kRead ? Permission::kRead : permission_on(Object::of_stream(name));
        allowance.grants.push_back({name.scope, name.stream, permission});
        if (const auto group = group_served_by(name)) allowance.borrowed_group = unless_owned(*group);
    }
    return allowance;
}

// Only WRITE insists on a token to write. The Rust client always sends UNSPECIFIED, and Java sends READ_WRITE to read
// watermarks, tables and a synchronizer's state. They get what the user may have, and the store refuses the rest.
Result<Allowance> Caller::check_token(const proto::ControllerMethod& row, const Subject& subject) const {
    const StreamName name{subject.scope, subject.name};
    const Object object = Object::of_stream(name);
    const std::optional<stream::ReaderGroupName> group = group_served_by(name);
    Allowance allowance;

    // Java asks for a table's token exactly as for that of a stream with the same name.
    if (row.name == "getDelegationToken" && subject.operation == pb::StreamInfo::READ_WRITE &&
        check_user_name("table", subject.name)) {
        const Permission on_table = permission_on(Object::of_table(subject.scope, subject.name));
        if (on_table != Permission::kNone) allowance.grants.push_back(table_grant(subject, on_table));
        if (!allowance.grants.empty() && permission_on(object) == Permission::kNone) return allowance;
    }

    // The readers of a group write its state.
    const Permission to_write = group ? Permission::kRead : Permission::kAppend;
    const bool only_reads = subject.operation == pb::StreamInfo::READ;
    if (subject.operation == pb::StreamInfo::WRITE) MR_TRY_VOID(need(to_write, object));
    MR_TRY_VOID(need(only_reads ? Permission::kRead : row.permission, object));
    if (subject.operation == pb::StreamInfo::NONE) return allowance;
    const Permission held = permission_on(object);
    const Permission most = group && includes(held, to_write) ? Permission::kReadUpdate : held;
    allowance.grants.push_back({name.scope, name.stream, only_reads ? Permission::kRead : most});
    if (group) allowance.borrowed_group = unless_owned(*group);
    allowance.for_registry = !name.stream.starts_with('_') && runs_registry(name.scope);
    return allowance;
}

Result<Allowance> Caller::check_new_stream(const Subject& subject) const {
    const StreamName name{subject.scope, subject.name};
    const std::optional<stream::ReaderGroupName> group = group_served_by(name);
    // Old clients create a group's state stream themselves. READ is not enough, because whoever creates the group later
    // adopts the stream with its contents.
    if (group && subject.one_fixed_segment) {
        MR_TRY_VOID(need(Permission::kRead, Object::of_scope(name.scope)));
        MR_TRY_VOID(need(Permission::kReadUpdate, Object::of_group(*group)));
        return Allowance{};
    }
    const Object created = Object::of_topic(name.scope, subject.topic.empty() ? name.stream : subject.topic);
    if (!name.stream.starts_with('_') && owns_by_prefix(created)) return Allowance{};
    if (!name.stream.starts_with('_') && identity_.user &&
        auth::acl_allows(identity_.user->rules, auth::AclOperation::kCreate, created.resource))
        return Allowance{};
    MR_TRY_VOID(need(Permission::kReadUpdate, Object::of_scope(name.scope)));
    if (group || stream::marked_by(name)) MR_TRY_VOID(need(Permission::kReadUpdate, Object::of_stream(name)));
    return Allowance{};
}

Result<Allowance> Caller::check_group(const proto::ControllerMethod& row, const Subject& subject) const {
    const stream::ReaderGroupName group{subject.scope, subject.name};
    MR_TRY_VOID(need(row.permission, Object::of_group(group)));
    // A subscriber keeps events from being deleted, which a mere reader of the stream must not do.
    const Permission on_streams = subject.group.subscribes ? Permission::kReadUpdate : Permission::kRead;
    for (const StreamName& name : subject.group.streams) MR_TRY_VOID(need(on_streams, Object::of_stream(name)));
    for (const StreamName& name : subject.written) MR_TRY_VOID(need(Permission::kAppend, Object::of_stream(name)));
    if (subject.table)
        MR_TRY_VOID(need(Permission::kReadUpdate, Object::of_table(subject.table->scope, subject.table->stream)));
    return Allowance{{}, unless_owned(group)};
}

std::optional<stream::ReaderGroupName> Caller::unless_owned(const stream::ReaderGroupName& group) const {
    if (permission_on(Object::of_group(group)) == Permission::kReadUpdate) return std::nullopt;
    return group;
}

Result<void> Caller::check_stored(const proto::ControllerMethod& row, const stream::ReaderGroupName& group,
                                  const GroupStreams& stored) const {
    // Changing a subscriber can release events that it has not read.
    const Permission needed =
        stored.subscribes && row.rule == Rule::kChangesGroup ? Permission::kReadUpdate : Permission::kRead;
    const auto allows = [&](const StreamName& name) { return permission_on(Object::of_stream(name)) >= needed; };
    if (std::ranges::all_of(stored.streams, allows)) return ok();
    // The message must not name the streams.
    return denied(
        "needs " + std::string{auth::permission_name(needed)} + " on every stream of the " +
        (row.request == "BookmarkRequest" ? "bookmark or " : "") + "reader group " + group.to_string() + ", or `" +
        auth::grant_command(identity_.name(), Permission::kReadUpdate, Object::of_group(group).resource) + "`");
}

Result<void> Caller::check_owner(auth::GroupAccess access, const stream::ReaderGroupName& group,
                                 const GroupStreams& stored, const std::string& owner) const {
    const auto may_delete = [&](const StreamName& name) {
        return permission_on(Object::of_stream(name)) == Permission::kReadUpdate;
    };
    const bool changes_all = !stored.streams.empty() && std::ranges::all_of(stored.streams, may_delete);
    std::string why = identity_.why_not_owner(access, Object::of_group(group).resource, owner, changes_all);
    if (!why.empty()) return Error{ErrorCode::kPermissionDenied, std::move(why)};
    // READ on another's group counts only from a rule that names the group.
    if (access != auth::GroupAccess::kLook && !owner.empty() && owner != identity_.name()) needs_all_rules_ = true;
    return ok();
}

}  // namespace millrace::controller::access
