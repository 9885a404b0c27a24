// SPDX-License-Identifier: Apache-2.0
#include "server/frontend/json_text.h"

#include <nlohmann/json.hpp>

namespace millrace::server {

std::string json_text(const nlohmann::ordered_json& json, int indent) {
    return json.dump(indent, ' ', false, nlohmann::ordered_json::error_handler_t::replace);
}

}  // namespace millrace::server
