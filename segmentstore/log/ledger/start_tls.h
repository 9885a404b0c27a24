// SPDX-License-Identifier: Apache-2.0
//
// Apache's bookies begin TLS only after a START_TLS request in plain text. Thread rule: as Network.
#pragma once

#include <memory>

#include "common/runtime/runtime.h"

namespace millrace::ledger {

// Wraps `runtime.network`, to lie beneath a TLS network: connect() returns once the bookie has agreed to begin TLS. If
// the bookie declines, connect() fails with kUnavailable; it never falls back to plain text.
std::unique_ptr<Network> make_start_tls_network(Runtime runtime);

}  // namespace millrace::ledger
