// SPDX-License-Identifier: Apache-2.0
//
// Lets a library's thread give its log to the program that it runs in.
#pragma once

#include "common/telemetry/log.h"

namespace millrace::log_line {

// If set, it receives the calling thread's lines in place of stderr.
Observer& thread_observer();

}  // namespace millrace::log_line
