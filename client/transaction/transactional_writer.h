// SPDX-License-Identifier: Apache-2.0
//
// Creates the public, blocking transactional writer. Any thread except the client's own.
#pragma once

#include "client/client_core.h"
#include "millrace/transaction.h"

namespace millrace::client {

Result<std::unique_ptr<TransactionalWriter>> make_transactional_writer(ClientCore& client, const StreamName& stream,
                                                                       const TransactionOptions& options);

}  // namespace millrace::client
