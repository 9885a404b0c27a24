// SPDX-License-Identifier: Apache-2.0
//
// The .proto files that Confluent's serializers import but never register. Pure; any thread.
#pragma once

#include <optional>
#include <string>
#include <string_view>

namespace millrace::schema::protobuf {

// Returns the text of a file below google/type/ or confluent/. The library itself has those of google/protobuf/.
std::optional<std::string> known_file(std::string_view name);

}  // namespace millrace::schema::protobuf
