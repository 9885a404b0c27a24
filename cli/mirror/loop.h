// SPDX-License-Identifier: Apache-2.0
//
// The loop of `millrace mirror`: it refreshes its sources, reports their progress, and finishes them.
// Thread rule: executor-confined. Lifetime: run() must have completed before destruction.
#pragma once

#include <map>
#include <memory>
#include <set>

#include "cli/mirror/source.h"

namespace millrace::mirror {

class Loop {
public:
    // `warn` prints why a copy has stopped, and what prevents the finish. A `status_every` of 0 prints no status.
    Loop(Context context, std::vector<std::unique_ptr<Source>> sources, std::function<void(const std::string&)> warn,
         std::chrono::nanoseconds status_every)
        : context_{std::move(context)},
          sources_{std::move(sources)},
          warn_{std::move(warn)},
          status_every_{status_every} {}

    // Returns once no copy is running, or after stop(). Fails if a copy has stopped, or if a side cannot be reached at
    // the start.
    Task<Result<void>> run();
    // Close the clients next, which ends the calls that run() waits for.
    void stop();
    // Closes the sources. REQUIRES: stop(), and the clients are closed.
    Task<void> close();

    static void describe_metrics();

private:
    struct Totals {
        std::size_t running = 0;
        std::size_t finished = 0;
        std::size_t stopped = 0;
        std::uint64_t copied_bytes = 0;
        std::uint64_t behind_bytes = 0;
        std::uint64_t behind_records = 0;
        double lag_seconds = 0;
        std::string trouble;
        std::vector<std::string> busy;  // the copies that lag, or have grown since the last status
    };

    Task<Result<void>> work();
    Task<Result<void>> refresh();
    // Returns true once it has finished the sources.
    Task<Result<bool>> try_to_finish();
    // Prints the account. Fails if it has a lack that the user has not accepted.
    Task<Result<void>> settle_account();
    Task<void> watch();
    // Updates the metrics, and reports the copies that have ended.
    Totals survey();
    std::string status(const Totals& totals) const;
    Clock& clock() const { return context_.target.runtime.clock; }

    const Context context_;
    const std::vector<std::unique_ptr<Source>> sources_;
    const std::function<void(const std::string&)> warn_;
    const std::chrono::nanoseconds status_every_;
    std::set<std::pair<std::string, Progress::State>> reported_;
    std::set<std::string> accounted_;  // the lines that an earlier attempt to finish has printed
    std::size_t accepted_stops_ = 0;
    std::map<std::string, std::uint64_t> bytes_at_status_;
    std::optional<MonotonicTime> refreshing_since_;  // the first try of a refresh that has not succeeded yet
    std::string trouble_;
    std::optional<MonotonicTime> quiet_since_;
    std::uint64_t quiet_bytes_ = 0;
    std::uint64_t counted_bytes_ = 0;
    bool stopped_ = false;
    Signal stopping_;
};

}  // namespace millrace::mirror
