// SPDX-License-Identifier: Apache-2.0
//
// A connection to the bookie of the same process. Like one over the network, it ends when a call gets no answer within
// ledger::kAnswerLimit, so a hanging disk cannot hold up its callers.
// Thread rule: the runtime's executor. Lifetime: it may outlive the bookie.
#pragma once

#include <memory>

#include "segmentstore/log/bookie/shared_store.h"

namespace millrace::bookie {

std::shared_ptr<ledger::BookieConnection> make_local_connection(Runtime runtime, BookieId bookie,
                                                                std::shared_ptr<SharedStore> store);

}  // namespace millrace::bookie
