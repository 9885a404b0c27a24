// SPDX-License-Identifier: Apache-2.0
//
// The protocol's calls for transactions (docs/protocol/controller.md). Thread rule: one executor.
#pragma once

#include "controller/service/service.h"
#include "controller/transactions/transactions.h"

namespace millrace::controller::transactions {

// Returns the handlers, keyed by method name. `transactions` must outlive them.
std::map<std::string, rpc::Handler> handlers(Transactions& transactions, std::chrono::milliseconds lease_max);

// Asks the stream's holder whether a store may create these segments. Returns nothing if this node is the holder, or if
// the holder does not answer.
Task<std::optional<Result<std::vector<bool>>>> ask_holder(Router& router, StreamName name,
                                                          std::vector<std::string> segments);

// Reports a commit's event time to `service`, as if the writer had reported it.
NoteTime note_time_with(service::Service& service);

}  // namespace millrace::controller::transactions
