// SPDX-License-Identifier: Apache-2.0
//
// Loads the text files that people edit. Only a byte order mark tells the encoding: a file without one keeps its bytes.
// Any thread. The functions with a path block and bypass the simulator; common/runtime/text_file.h reads from a Disk.
#pragma once

#include <cstddef>
#include <string>
#include <string_view>

#include "common/base/result.h"

namespace millrace {

inline constexpr std::size_t kTextFileBytesMax = 1024 * 1024;

// Removes the mark, and converts UTF-16 to UTF-8. kInvalidArgument if the bytes after its mark are not UTF-16.
Result<std::string> decode_text(std::string_view bytes);

// Returns the bytes as they are. Also reads pipes. Errors name the path: kNotFound, kPermissionDenied, kTooLarge, kIo,
// and kInvalidArgument for a directory.
Result<std::string> read_whole_file(const std::string& path, std::size_t bytes_max);
Error file_too_large(const std::string& path, std::size_t bytes_max);

// read_whole_file(), and then decode_text().
Result<std::string> load_text_file(const std::string& path, std::size_t bytes_max = kTextFileBytesMax);

}  // namespace millrace
