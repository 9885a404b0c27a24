// SPDX-License-Identifier: Apache-2.0
//
// Lets the command line make calls that the public client does not offer. Thread rule: that of block_on().
#pragma once

#include "client/client_core.h"
#include "millrace/client.h"

namespace millrace::client {

// REQUIRES: Client::create() or make_client() has made the client.
ClientCore& core_of(Client& client);

// Blocks until `work(core)` has ended on the client's thread.
template <class T, class Work>
Result<T> call_core(Client& client, Work work) {
    ClientCore& core = core_of(client);
    return block_on<T>(core.home, [&] { return work(core); });
}

}  // namespace millrace::client
