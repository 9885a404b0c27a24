// SPDX-License-Identifier: Apache-2.0
//
// The reader group whose states a table holds (docs/protocol/controller.md). It travels with the table's
// configuration, in a field that Pravega's clients skip. Pure; any thread.
#pragma once

#include "common/base/result.h"
#include "proto/controller/refusal_reason.h"

namespace millrace::proto {

inline constexpr int kTableGroupField = 1070;

// `group` is SCOPE/GROUP, or empty if the table has been freed.
inline void set_table_group(google::protobuf::Message& reply, const std::string& group) {
    reply.GetReflection()->MutableUnknownFields(&reply)->AddLengthDelimited(kTableGroupField, group);
}

inline std::optional<std::string> table_group(const google::protobuf::Message& reply) {
    return find_added_text(reply, kTableGroupField);
}

// The refusal to delete a table that a group owns.
inline Error owned_table(const std::string& table, const std::string& group) {
    return {ErrorCode::kFailedPrecondition,
            "table " + table + " holds the states of group " + group +
                ". Delete the group first, or empty the table with `millrace group reset " + group +
                " --to head --state clear`"};
}

}  // namespace millrace::proto
