// SPDX-License-Identifier: Apache-2.0
//
// Turns JSON values into the Avro types that hold no other type. Pure functions.
#pragma once

#include <cstdint>
#include <optional>
#include <string>

#include "common/schema/avro_types.h"

namespace millrace::schema::avro {

// How naturally a type takes a value; lower is better. A union gives "abcd" to a string rather than to bytes, 5 to a
// long, 5.0 to a double, and 0.1 to a double rather than to a float.
using Grade = std::size_t;
// The grade of a spelling that a union takes only for want of another branch, such as "7" for a long.
inline constexpr Grade kLooseGrade = 8;

// Appends the value. Returns nothing, and may have appended a part, if the type does not take it.
std::optional<Grade> write_scalar(const Type& type, const Json& value, Notation notation, std::string& out);

// Says what a type of any kind expects in place of the value.
std::string mismatch_of(const Type& type, const Json& value, Notation notation);

void append_counted(std::string& out, std::string_view bytes);

}  // namespace millrace::schema::avro
