// SPDX-License-Identifier: Apache-2.0
//
// Builds a journal directory from a compact description. The input lists each file's batches and their deviations from
// a valid journal; everything else is valid, including checksums. The input's last bytes overwrite single bytes of the
// files. Mutations thus stay close to the states that recovery really meets. Pure.
#pragma once

#include <map>
#include <string>

#include "common/base/bytes.h"

namespace millrace::fuzz {

// Returns the files by name. Every input is valid; missing bytes count as zero.
std::map<std::string, ByteBuffer> described_journal(ByteView input);

}  // namespace millrace::fuzz
