// SPDX-License-Identifier: Apache-2.0
//
// A connection to a bookie over a byte stream, using version 3 of BookKeeper's protocol. Requests overlap, responses
// arrive in any order, and entries are sent without a copy. The connection ends when the stream ends, when a request
// gets no answer within kAnswerLimit, or when the bookie sends anything unexpected.
// Thread rule: the runtime's executor.
#pragma once

#include <chrono>
#include <limits>
#include <memory>

#include "common/runtime/gate.h"
#include "common/runtime/network.h"
#include "common/runtime/runtime.h"
#include "segmentstore/log/bookie_protocol/entry.h"
#include "segmentstore/log/ledger/bookie_client.h"

namespace millrace::ledger {

inline constexpr std::chrono::seconds kAnswerLimit{5};

// A read of this ledger, which cannot exist, asks a built-in bookie for its name (docs/formats/peers.md).
inline constexpr LedgerId kNameLedger{-1};
// Any bookie answers a read of this ledger, and none has it: ledger ids count up from far below.
inline constexpr LedgerId kProbedLedger{std::numeric_limits<std::int64_t>::max()};

// Succeeds unless the answer shows that the connection leads to another bookie than its own; bookies of older versions
// give no name. Errors: kWrongHost (says who answers), kUnavailable. A lane reads entry 1, and other
// connections entry 0.
Task<Result<void>> check_bookie_name(std::shared_ptr<BookieConnection> connection, std::string address,
                                     EntryId entry = EntryId{0});

// The caller owns `gate`, and must close the connection before the gate. After that, no stream call is running, and the
// connection may outlive the gate and the runtime.
std::shared_ptr<BookieConnection> make_bookie_connection(Runtime runtime, Gate& gate, BookieId bookie,
                                                         std::unique_ptr<ByteStream> stream, bookkeeper::MasterKey key);

}  // namespace millrace::ledger
