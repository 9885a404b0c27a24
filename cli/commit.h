// SPDX-License-Identifier: Apache-2.0
//
// The commit of this build; empty if it is unknown. cmake/MillraceCommit.cmake writes the definition.
#pragma once

namespace millrace::cli {

extern const char* const kCommit;

}  // namespace millrace::cli
