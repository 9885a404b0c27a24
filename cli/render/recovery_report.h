// SPDX-License-Identifier: Apache-2.0
//
// The output of `millrace admin recover`. Pure.
#pragma once

#include <string>

#include "server/recovery/recover.h"

namespace millrace::cli {

std::string report_as_text(const recovery::RecoveryReport& report);
std::string report_as_json(const recovery::RecoveryReport& report);

}  // namespace millrace::cli
