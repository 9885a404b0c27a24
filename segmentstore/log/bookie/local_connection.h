// SPDX-License-Identifier: Apache-2.0
//
// A connection to the bookie of the same process. Like one over the network, it ends when a call gets no answer within
// ledger::kAnswerLimit, so a hanging disk cannot hold up its callers.
// Thread rule: the runtime's executor. Lifetime: close() it before `store` and `gate` close; it may then outlive them.
#pragma once

#include <memory>

#include "segmentstore/log/bookie/ledger_store.h"

namespace millrace::bookie {

std::shared_ptr<ledger::BookieConnection> make_local_connection(Runtime runtime, BookieId bookie, LedgerStore& store,
                                                                Gate& gate);

}  // namespace millrace::bookie
