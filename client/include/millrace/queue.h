// SPDX-License-Identifier: Apache-2.0
//
// Takes records from a share group, beside any number of other workers (docs/use/queues.md). Each record is locked
// until its worker settles it, or until the lock expires. Delivery is at least once.
#pragma once

#include <chrono>
#include <cstdint>
#include <string>
#include <vector>

#include "common/base/result.h"
#include "millrace/event_reader.h"

namespace millrace {

struct QueueRecord {
    Event event{};  // without its segment and its offset there
    std::string topic{};
    std::int32_t partition = 0;
    std::int64_t offset = 0;            // in the partition
    std::int32_t deliveries = 0;        // with this one
    std::chrono::milliseconds lock{0};  // from the take, and from each renewal
    std::string receipt{};              // any process may settle it
};

class Queue {
public:
    enum class Verdict : std::uint8_t {
        kAccept = 1,  // the work is done
        kRelease,     // a worker should try again, up to the group's limit of deliveries
        kReject,      // the record becomes a dead letter
        kRenew,       // the work goes on, and the lock starts again
    };
    struct Settlement {
        std::string receipt;
        Verdict verdict = Verdict::kAccept;
    };
    enum class Outcome : std::uint8_t {
        kUnknown,  // its partition did not answer in time; settling it again is safe
        kDone,     // the verdict is durable
        kLost,     // the lock has ended: by its time, by a reset, or by a verdict, whose reply may have been lost
    };

    // Destroy it before its client. That releases no lock.
    virtual ~Queue() = default;

    // Locks up to `limit` records, which is 1 to 1,000. Returns none if none became ready within `wait`.
    // Errors: kNotFound (no such share group), kPermissionDenied, kInvalidArgument, kUnavailable (call again).
    virtual Result<std::vector<QueueRecord>> take(int limit, std::chrono::milliseconds wait) = 0;
    // Returns an outcome for each of up to 1,000 settlements, and retries the unknown ones until `timeout`.
    // Errors: those of take(). After kInvalidArgument, nothing is settled.
    virtual Result<std::vector<Outcome>> settle(const std::vector<Settlement>& settlements,
                                                std::chrono::milliseconds timeout) = 0;
};

}  // namespace millrace
