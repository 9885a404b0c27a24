// SPDX-License-Identifier: Apache-2.0
//
// Tells an outage of a worker's program from the failure of a single record: several different records fail, and none
// succeeds (docs/internals/decisions/queues.md). Pure; one thread at a time.
#pragma once

#include <chrono>
#include <cstddef>
#include <optional>
#include <set>
#include <string>

#include "common/base/recent.h"

namespace millrace::cli {

class Outage {
public:
    using Time = std::chrono::nanoseconds;

    void note_success();
    // `record` is any text that names it. During an outage, returns how long the record should pause. Its delivery
    // must then not count.
    std::optional<Time> note_failure(const std::string& record, Time now);

    bool is_on() const { return began_.has_value(); }
    bool has_lasted(Time length, Time now) const { return began_ && now - *began_ >= length; }
    // The least time between two takes.
    Time pace() const;

private:
    std::size_t failures_ = 0;      // since the last success
    std::set<std::string> failed_;  // likewise, without the suspects
    // These have failed while others succeeded, so their further failures are no sign of an outage.
    Recent<std::string, bool> suspects_{10'000};
    std::optional<Time> began_;
};

}  // namespace millrace::cli
