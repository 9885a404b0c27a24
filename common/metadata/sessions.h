// SPDX-License-Identifier: Apache-2.0
//
// A series of sessions with an ensemble, for code that outlives a session. When one expires, the next opens at once.
// Writes cannot take effect after their session ends, so one read in the next session reveals their outcome.
// Thread rule: one executor.
#pragma once

#include <memory>
#include <string>
#include <utility>

#include "common/metadata/ensemble_session.h"
#include "common/metadata/metadata_store.h"
#include "common/runtime/deadline.h"
#include "common/runtime/gate.h"
#include "common/runtime/runtime.h"
#include "common/runtime/signal.h"
#include "common/runtime/task.h"

namespace millrace::metadata {

class Sessions {
public:
    virtual ~Sessions() = default;

    // The newest session, which may be suspended or have just expired. Callers may keep the pointer indefinitely.
    virtual std::shared_ptr<MetadataStore> current() const = 0;

    // Waits for the session after `seen`. Returns null if the deadline passes or no more sessions will open.
    virtual Task<std::shared_ptr<MetadataStore>> after(std::shared_ptr<MetadataStore> seen, Deadline deadline) = 0;

    // Names the ensemble and says how long it has been unreachable. Empty while it is reachable.
    virtual std::string trouble() const = 0;
};

// Opens a new session whenever one expires. Lifetime: close() must have completed before destruction.
class KeptSessions final : public Sessions {
public:
    // Opens one session, however long that takes: ZooKeeperMetadataStore::open(), or a simulated ensemble's.
    using Open = UniqueFunction<Task<Result<std::shared_ptr<EnsembleStore>>>(std::shared_ptr<Opening>)>;

    // `ensemble` is the name to use in messages.
    KeptSessions(Runtime runtime, std::string ensemble, Open open)
        : runtime_{runtime}, ensemble_{std::move(ensemble)}, open_{std::move(open)} {}

    // Waits for the first session, after which current() is valid. Returns kClosed if close() interrupts the wait. Any
    // other error is permanent: do not retry.
    Task<Result<void>> start();

    std::shared_ptr<MetadataStore> current() const override { return current_; }
    Task<std::shared_ptr<MetadataStore>> after(std::shared_ptr<MetadataStore> seen, Deadline deadline) override;
    std::string trouble() const override;
    // Call this on a sign that a machine has failed. See EnsembleSession::doubt_server().
    void doubt_server() { current_->doubt_server(); }

    // Closes the session cleanly, which removes its ephemeral nodes at once. Ends waiting calls and opens no new
    // session.
    Task<void> close();

private:
    Task<Result<void>> open_next();
    Task<void> keep();

    Runtime runtime_;
    const std::string ensemble_;
    Open open_;
    std::shared_ptr<Opening> opening_ = std::make_shared<Opening>();
    std::shared_ptr<EnsembleStore> current_;
    MonotonicTime away_since_ = runtime_.clock.now();  // when the connection was lost; valid while disconnected
    Signal changed_;
    Gate gate_;
};

}  // namespace millrace::metadata
