// SPDX-License-Identifier: Apache-2.0
//
// Adapts an implementation to the conformance suite. Each harness has a new ensemble with at least one session.
// Thread rule: the harness's executor, except for run() and reopen().
#pragma once

#include <functional>
#include <memory>
#include <optional>
#include <ostream>
#include <string>

#include "common/base/unique_function.h"
#include "common/metadata/metadata_store.h"
#include "common/runtime/runtime.h"

namespace millrace::metadata {

class ConformanceHarness {
public:
    virtual ~ConformanceHarness() = default;

    // The first session. It has no faults until trouble() is called.
    virtual MetadataStore& store() = 0;
    virtual Executor executor() = 0;
    virtual Clock& clock() = 0;
    // Runs a coroutine to completion.
    virtual void run(UniqueFunction<Task<void>()> body) = 0;
    // Closes the first session and opens another, like a restarted process. Returns false if the store is not
    // persistent.
    virtual bool reopen() = 0;

    // Opens another session, which the harness owns. Returns null if that fails or the store supports only one.
    virtual Task<MetadataStore*> open_session() { co_return nullptr; }
    virtual bool has_sessions() const { return false; }
    // Ends a session from open_session(), either cleanly or by an expiry that its owner notices late.
    virtual Task<void> end_session(MetadataStore&, bool orderly) {
        (void)orderly;
        co_return;
    }
    // trouble() turns on all faults that the contract allows; calm() turns them off.
    virtual void trouble() {}
    virtual void calm() {}

    // The true outcome, even if the session never learned it. Empty if the write was not applied, or the session is
    // alive.
    virtual std::optional<ChangeId> applied(Nonce) const { return std::nullopt; }
    virtual std::optional<ChangeId> ended(SessionId) const { return std::nullopt; }
};

struct HarnessFactory {
    std::string name;
    std::function<std::unique_ptr<ConformanceHarness>(std::uint64_t seed)> make;
};
inline void PrintTo(const HarnessFactory& factory, std::ostream* out) { *out << factory.name; }

}  // namespace millrace::metadata
