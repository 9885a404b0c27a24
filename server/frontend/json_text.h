// SPDX-License-Identifier: Apache-2.0
//
// Turns JSON into text, for the commands and the REST API. Pure.
#pragma once

#include <string>

#include <nlohmann/json_fwd.hpp>

namespace millrace::server {

// Returns valid UTF-8 even if a string in `json`, such as a file name, is invalid.
std::string json_text(const nlohmann::ordered_json& json, int indent = -1);

}  // namespace millrace::server
