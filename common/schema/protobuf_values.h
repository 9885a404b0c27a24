// SPDX-License-Identifier: Apache-2.0
//
// Converts between Protobuf messages and JSON. The library's own conversion prints 64-bit numbers as strings, which SQL
// cannot add up, and has no limit on its memory. Any thread.
#pragma once

#include <string>
#include <string_view>

#include <google/protobuf/message.h>

#include "common/schema/json.h"
#include "common/schema/walk.h"

namespace millrace::schema::protobuf {

namespace gpb = google::protobuf;

// Both append to `out`. `prototype` gives the type.
bool encode(const gpb::Message& prototype, const Json& value, Walk& walk, std::string& out);
bool decode(const gpb::Message& prototype, std::string_view bytes, Walk& walk, std::string& out);

}  // namespace millrace::schema::protobuf
