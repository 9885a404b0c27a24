// SPDX-License-Identifier: Apache-2.0
//
// Reads the file of --kafka-config, which may have been written for kcat. Pure; any thread.
#pragma once

#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "common/base/result.h"

namespace millrace::mirror {

// Parses lines of the form NAME=VALUE into librdkafka's settings. It translates the parts of Java's files that kcat
// takes, and drops the settings of a group's member and of kcat's own decoder. The error quotes no value.
Result<std::vector<std::pair<std::string, std::string>>> parse_kafka_settings(std::string_view text);

}  // namespace millrace::mirror
