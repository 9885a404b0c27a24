// SPDX-License-Identifier: Apache-2.0
//
// Turns a job, such as "read this stream", into the rules that clients need for it, and edits a user's rules
// (docs/operate/users.md). Pure functions; any thread.
#pragma once

#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "common/auth/rules.h"

namespace millrace::auth {

struct Role {
    Rule main;
    Rules supporting;  // other roles in the same scope may need these too

    // `target` is "SCOPE" or "SCOPE/STREAM", and for a table "SCOPE/TABLE". A name may contain '*'.
    // Errors: kInvalidArgument.
    static Result<Role> on_streams(std::string_view target, Permission permission);
    static Result<Role> on_table(std::string_view target, Permission permission);
    // These three give nothing on the scope. `target` is "SCOPE/NAME".
    static Result<Role> on_stream_alone(std::string_view target, Permission permission);
    static Result<Role> on_group(std::string_view target);
    static Result<Role> on_transactional_id(std::string_view target);
    static Role administrator() { return {{"prn::*", Permission::kReadUpdate}, {}}; }
};

// An option of `millrace user grant`.
struct GrantOption {
    const char* name;  // without "--"
    const char* type;  // the form of its value; "" for a flag
    const char* about;
};
std::span<const GrantOption> grant_options();
// Errors: kInvalidArgument.
Result<std::vector<Role>> roles_of(std::string_view option, std::string_view value);
// The command that gives the user this permission, and as little else as possible. It is quoted for a shell.
std::string grant_command(std::string_view user, Permission permission, std::string_view resource);

// The first matching rule wins, so grant() puts each rule where it takes effect. It never lowers a permission, and
// keeps narrower NONE rules in force. A NONE rule goes first.
void grant(Rules& rules, const Role& role);
// Removes the role's rules, except supporting ones that another role needs. Returns false if the main rule is absent.
bool revoke(Rules& rules, const Role& role);

}  // namespace millrace::auth
