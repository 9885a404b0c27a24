// SPDX-License-Identifier: Apache-2.0
//
// The output of `millrace admin recover`. Pure.
#pragma once

#include <string>

#include "server/migrate/recover.h"

namespace millrace::cli {

std::string report_as_text(const migrate::RecoveryReport& report);
std::string report_as_json(const migrate::RecoveryReport& report);

}  // namespace millrace::cli
