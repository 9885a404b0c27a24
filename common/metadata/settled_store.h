// SPDX-License-Identifier: Apache-2.0
//
// Wraps a metadata store with retries, so that a write takes effect exactly once or fails with a reason. It retries
// transient errors for up to `max_wait`. It settles a write of unknown fate by looking up the nonce: if the write took
// effect, the call succeeds; otherwise it resends the write. Callers see Fate::kUnknown only if the time runs out or
// the session ends first.
// Thread rule: the session's executor. Lifetime: the store and the clock must outlive this object and its calls.
#pragma once

#include <chrono>
#include <optional>
#include <string>
#include <vector>

#include "common/metadata/metadata_store.h"
#include "common/runtime/deadline.h"

namespace millrace::metadata {

// Waits for the session to reconnect, then returns the outcome of a write of unknown fate. Empty means that the write
// will never take effect. Errors: kTimedOut; kClosed and kNotFound as in MetadataStore::fate_of().
Task<Result<std::optional<ChangeId>>> settle(MetadataStore& store, Clock& clock, Nonce nonce, Deadline deadline);

class SettledStore {
public:
    static constexpr std::chrono::seconds kMaxWait{10};

    SettledStore(MetadataStore& store, Clock& clock, std::chrono::nanoseconds max_wait = kMaxWait)
        : store_{store}, clock_{clock}, max_wait_{max_wait} {}

    // See MetadataStore. To set a watch, use unsettled().
    Task<Result<Node>> get(std::string path, Freshness freshness = Freshness::kSession);
    Task<Result<std::optional<Stat>>> stat(std::string path, Freshness freshness = Freshness::kSession);
    Task<Result<std::vector<std::string>>> children(std::string path, Freshness freshness = Freshness::kSession);

    Task<Result<ChangeId>> multi(std::vector<Operation> operations, Purpose purpose = Purpose::kOrdinary);
    Task<Result<ChangeId>> create(std::string path, std::string value, Lifetime lifetime = Lifetime::kPersistent);
    Task<Result<ChangeId>> set(std::string path, std::string value, Version expected);
    Task<Result<ChangeId>> remove(std::string path, Version expected = kAnyVersion);

    MetadataStore& unsettled() { return store_; }

private:
    MetadataStore& store_;
    Clock& clock_;
    std::chrono::nanoseconds max_wait_;
};

}  // namespace millrace::metadata
