// SPDX-License-Identifier: Apache-2.0
//
// Decides whether a record or its worker's program is to blame for a failure (docs/internals/decisions/queues.md).
// The program is, during an outage: several different records fail and none succeeds, or it has never succeeded.
// Pure; one thread at a time.
#pragma once

#include <chrono>
#include <cstddef>
#include <cstdint>
#include <optional>
#include <set>
#include <string>

#include "common/base/recent.h"

namespace millrace::cli {

class Outage {
public:
    using Time = std::chrono::nanoseconds;

    // The effect of a failure that counts.
    enum class Stake : std::uint8_t { kNone, kDelivery, kLastDelivery };

    void note_success();
    // `record` is any text that names it. Unless the record is to blame, returns how long it should pause. Its
    // delivery must then not count. `is_temporary`: the program itself says so.
    std::optional<Time> note_failure(const std::string& record, Stake stake, Time now, bool is_temporary = false);

    bool has_succeeded() const { return has_succeeded_; }
    bool has_lasted(Time length, Time now) const { return began_ && now - *began_ >= length; }
    // The least time between two takes.
    Time pace() const;

private:
    bool has_succeeded_ = false;
    std::size_t failures_ = 0;      // since the last success
    std::set<std::string> failed_;  // likewise, without the suspects
    // These have failed while others succeeded, so their further failures are no sign of an outage.
    Recent<std::string, bool> suspects_{10'000};
    std::optional<Time> began_;
};

}  // namespace millrace::cli
