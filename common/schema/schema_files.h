// SPDX-License-Identifier: Apache-2.0
//
// Prepares the files in which people keep their schemas for the registry. Pure.
#pragma once

#include <string>
#include <string_view>

#include "common/schema/schema.h"

namespace millrace::schema {

// Returns a text that is small enough as it is, and a larger one without its comments and its layout.
std::string fitted(std::string_view text);

// Tells a file's language by its name and its text. kInvalidArgument: the file is JSON, but no schema. JSON Schema
// would take such a file for a schema that allows everything.
Result<Format> guess_format(std::string_view file, std::string_view text);

// For a file that does not parse: returns a sentence about the likely cause, or "".
std::string advice_on(std::string_view file, std::string_view text);

}  // namespace millrace::schema
