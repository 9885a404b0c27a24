// SPDX-License-Identifier: Apache-2.0
//
// Converts a bookie's error status to the errors of BookieConnection. Pure; any thread.
#pragma once

#include "segmentstore/log/bookie_protocol/messages.h"
#include "segmentstore/log/ledger/bookie_client.h"

namespace millrace::ledger {

// REQUIRES: the response's status is not kOk.
Error refusal(const BookieId& bookie, const bookkeeper::Response& response);

}  // namespace millrace::ledger
