// SPDX-License-Identifier: Apache-2.0
//
// Unpacks a compressed body. Pure; any thread.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>

#include "common/base/result.h"

namespace millrace::server::events {

// kDeflate is zlib's format, as in HTTP.
enum class Coding : std::uint8_t { kGzip, kDeflate, kZstd };

// The coding whose signature begins these bytes. kDeflate has none.
std::optional<Coding> coding_by_signature(std::string_view bytes);

// Takes several members or frames in a row, as the tools do.
// Errors: kTooLarge; kInvalidArgument if the bytes are damaged, end early, or go on after the end.
Result<std::string> unpack(std::string_view packed, Coding coding, std::size_t bytes_max);

}  // namespace millrace::server::events
