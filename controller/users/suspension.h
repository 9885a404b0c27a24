// SPDX-License-Identifier: Apache-2.0
//
// An old copy of the metadata has removed users and old passwords. So a restore and a recovery suspend the stored
// users, until an administrator has looked at them. Thread rule: the store's executor.
#pragma once

#include <string>

#include "common/metadata/settled_store.h"
#include "controller/store/paths.h"
#include "proto/records/users.pb.h"

namespace millrace::controller::users {

inline constexpr const char* kSuspended =
    "the stored users are suspended, because a restore may have brought back removed users and old passwords. An "
    "administrator of the users file must run 'millrace user resume'";

// Takes and returns the value of store::kUsers.
inline std::string suspended(const std::string& value) {
    records::UsersRecord record;
    if (!record.ParseFromString(value)) record.Clear();
    record.set_in_force(false);
    return record.SerializeAsString();
}

inline Task<Result<void>> suspend(metadata::SettledStore& nodes) {
    const std::string path{store::kUsers};
    const Result<metadata::Node> node = co_await nodes.get(path, metadata::Freshness::kLatest);
    if (!node) co_return node.error().is(ErrorCode::kNotFound) ? ok() : node.error();
    std::vector<metadata::Operation> change{metadata::Set{path, suspended(node->value)}};
    MR_CO_TRY_VOID(co_await nodes.multi(std::move(change), Purpose::kMakesRoom));
    co_return ok();
}

}  // namespace millrace::controller::users
