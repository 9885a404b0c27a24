// SPDX-License-Identifier: Apache-2.0
//
// The protocol's calls for transactions (docs/protocol/controller.md). Thread rule: one executor.
#pragma once

#include "controller/service/service.h"
#include "controller/transactions/transactions.h"

namespace millrace::controller::transactions {

// By method. `transactions` outlives the handlers.
std::map<std::string, rpc::Handler> handlers(Transactions& transactions, std::chrono::milliseconds lease_max);

// Notes the time of a commit as if its writer had called `service`.
NoteTime note_time_with(service::Service& service);

}  // namespace millrace::controller::transactions
