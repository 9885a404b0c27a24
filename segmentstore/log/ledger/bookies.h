// SPDX-License-Identifier: Apache-2.0
//
// The bookies of a cluster, as ZooKeeper lists them, and the connections to them. While ZooKeeper is unreachable, the
// last known list and addresses stay in use.
#pragma once

#include <functional>
#include <memory>
#include <optional>
#include <string>

#include "common/metadata/sessions.h"
#include "common/runtime/runtime.h"
#include "segmentstore/log/ledger/bookie_client.h"

namespace millrace::ledger {

// Returns the address of a built-in bookie, which need not be looked up in BookKeeper's root. Such a bookie must prove
// its name on each connection; connect() fails with kWrongHost if another one answers.
using AddressBook = std::function<std::optional<Endpoint>(const BookieId&)>;
// Returns the network that reaches a bookie, if that is not the runtime's.
using NetworkBook = std::function<Network*(const BookieId&)>;

// `sessions` must outlive the result. `password` protects the cluster's ledgers.
std::unique_ptr<Bookies> make_bookies(Runtime runtime, metadata::Sessions& sessions, std::string password,
                                      AddressBook address_book = nullptr, NetworkBook network_book = nullptr);

}  // namespace millrace::ledger
