// SPDX-License-Identifier: Apache-2.0
//
// The exit codes of the executable: 0 done, 1 refused or failed, 2 wrong usage; a server also has 74.
#pragma once

namespace millrace {

inline constexpr int kDone = 0;
inline constexpr int kFailed = 1;
inline constexpr int kUsage = 2;
// A disk that acknowledgements depend on failed: restart the process (EX_IOERR of sysexits.h).
inline constexpr int kDiskFailed = 74;

}  // namespace millrace
