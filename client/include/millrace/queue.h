// SPDX-License-Identifier: Apache-2.0
//
// Takes records from a share group, beside any number of other workers (docs/use/queues.md). Each record is locked
// until its worker settles it, or until the lock expires. Delivery is at least once.
#pragma once

#include <chrono>
#include <cstdint>
#include <functional>
#include <string>
#include <utility>
#include <vector>

#include "common/base/result.h"
#include "millrace/callbacks.h"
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
    std::int32_t delivery_limit = 0;    // the record dies if this delivery is released; 0: it never does
};

// Each object counts as one worker, so a record that fails in it goes to another, if one waits.
class Queue : public AwaitableObject {
public:
    enum class Verdict : std::uint8_t {
        kAccept = 1,  // the work is done
        kRelease,     // a worker should try again, up to the group's limit of deliveries
        kReject,      // the record becomes a dead letter
        kRenew,       // the work goes on, and the lock starts again
        kReturn,      // a release for which the record is not to blame, so its delivery does not count
    };
    struct Settlement {
        std::string receipt;
        Verdict verdict = Verdict::kAccept;
        std::chrono::milliseconds pause{0};  // with kReturn: until the record is ready again; ten minutes at most
        bool passes_on = false;              // the pause does not hold for another worker that has not tried the record
    };
    enum class Outcome : std::uint8_t {
        kUnknown,  // its partition did not answer in time; settling it again is safe
        kDone,     // the verdict is durable
        kLost,     // the lock has ended: by its time, by a reset, or by a verdict, whose reply may have been lost
    };

    struct Round {
        std::vector<Outcome> outcomes{};
        std::vector<QueueRecord> records{};
    };

    // Releases no lock.
    virtual ~Queue() = default;

    // Locks up to `limit` records, which is 1 to 1,000. Returns none if none became ready within `wait`.
    // Errors: kNotFound (no such share group), kPermissionDenied, kInvalidArgument, kUnavailable (call again).
    virtual Result<std::vector<QueueRecord>> take(int limit, std::chrono::milliseconds wait) = 0;
    // Returns an outcome for each of up to 1,000 settlements, and retries the unknown ones until `timeout`.
    // Errors: those of take(). After kInvalidArgument, nothing is settled.
    virtual Result<std::vector<Outcome>> settle(const std::vector<Settlement>& settlements,
                                                std::chrono::milliseconds timeout) = 0;
    // Does the work of settle() and take() in one call, and mostly with one sync. It waits for records only after the
    // verdicts are given. Errors: those of take(). Settling the receipts again is then safe.
    virtual Result<Round> settle_and_take(const std::vector<Settlement>& settlements, int limit,
                                          std::chrono::milliseconds wait) = 0;

    // These return at once, and may outlive the queue. A take that still waits ends within a second of the client.
    void take_async(int limit, std::chrono::milliseconds wait, Completion<std::vector<QueueRecord>> done) {
        take_while(limit, wait, {}, std::move(done));
    }
    // The client's thread calls `goes_on` with true before each attempt to lock records, and with false before each
    // wait, which locks nothing and lasts up to a second. The take ends without records if that returns false.
    virtual void take_while(int limit, std::chrono::milliseconds wait, std::function<bool(bool locks)> goes_on,
                            Completion<std::vector<QueueRecord>> done) = 0;
    virtual void settle_async(std::vector<Settlement> settlements, std::chrono::milliseconds timeout,
                              Completion<std::vector<Outcome>> done) = 0;
    // Makes the takes that wait now, or else the following one, return without records within a second.
    virtual void interrupt() = 0;
};

}  // namespace millrace
