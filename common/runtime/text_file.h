// SPDX-License-Identifier: Apache-2.0
//
// Loads a text file that people edit from a Disk, by the rules of common/base/text_file.h.
#pragma once

#include <cstddef>
#include <string>

#include "common/base/text_file.h"
#include "common/runtime/disk.h"

namespace millrace {

// Errors: those of the disk, kTooLarge, and those of decode_text(). `disk` must outlive the call.
Task<Result<std::string>> load_text_file(Disk& disk, std::string path, std::size_t bytes_max = kTextFileBytesMax);

}  // namespace millrace
