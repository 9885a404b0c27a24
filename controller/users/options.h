// SPDX-License-Identifier: Apache-2.0
//
// The options of a controller for the stored users.
#pragma once

#include <cstdint>

namespace millrace::controller::users {

class Follower;

struct Options {
    Follower* follower = nullptr;  // null without security; it has started, and outlives the controller
    bool has_tls = false;
    std::uint32_t hash_rounds = 0;  // 0: auth::kDefaultHashRounds
};

}  // namespace millrace::controller::users
