// SPDX-License-Identifier: Apache-2.0
//
// Logs the right address when a Kafka client connects to a wrong one. The client itself sees only a closed connection.
// Any thread.
#pragma once

#include <string>

#include "common/base/bytes.h"

namespace millrace::telemetry {

// Whether a connection begins with a request that Kafka's clients send first.
bool is_kafka_greeting(ByteView first);

// Sets the addresses that the log names. Until then, it says that the Kafka port is off.
void set_kafka_addresses(std::string addresses);
// A port that cannot serve a Kafka client on this connection calls this with the first bytes.
void report_if_kafka(ByteView first, const std::string& peer);

}  // namespace millrace::telemetry
