// SPDX-License-Identifier: Apache-2.0
//
// Decides whether a request that writes to a log may run now or must wait for memory or disk space. If the disk stays
// full, the store refuses such requests; requests that free space are accepted for longer.
//
// All containers share one budget of admitted bytes. When each has its own log, one stalled log must not exhaust the
// budget and block all other writers. So a container may hold only as many bytes as are still free, and at most an
// eighth of the budget once its oldest entry has waited for a second.
// Thread rule: one executor. Lifetime: directory and credits outlive it.
#pragma once

#include <chrono>
#include <cstddef>
#include <optional>

#include "common/runtime/clock.h"
#include "segmentstore/container/admission.h"
#include "segmentstore/store/container_directory.h"
#include "segmentstore/store/request_kind.h"

namespace millrace::segmentstore {

class Throttle {
public:
    static constexpr std::chrono::seconds kStalledAfter{1};
    // Clients drop a connection that answers no keep-alive for ten seconds.
    static constexpr std::chrono::seconds kStuckAfter{5};
    static constexpr std::size_t kStalledShare = 8;
    // A container may always use 1 / kLeastShare of the budget.
    static constexpr std::size_t kLeastShare = 256;

    // If `logs_share_a_journal` is set, all logs fill up and stall together.
    Throttle(Clock& clock, const ContainerDirectory& containers, container::AdmissionCredits& credits,
             bool logs_share_a_journal)
        : clock_{clock}, containers_{containers}, credits_{credits}, logs_share_a_journal_{logs_share_a_journal} {}

    // Whether a request of this kind can be handled now: it writes nothing, the log has room, or it will be refused
    // anyway.
    bool may_handle(RequestKind kind, const container::Container& container) const;
    // Whether the reserve can admit an occasional throttled request although may_handle() is false.
    bool may_pass(const container::Container& container) const;
    // Whether memory and disk have room for an operation that eventually frees space.
    bool may_free() const { return credits_.reserve_available() || credits_.available_to_free(); }

    // When the store starts to refuse appends if the disk stays full. Empty if the disk is not full.
    std::optional<MonotonicTime> refuses_from(const container::Container& container) const;
    // Whether the container has more than its share while its log commits nothing.
    bool is_stalled(const container::Container& container) const { return stalls_for(container, kStalledAfter); }
    // Whether the stall has lasted so long that the container's writers must stop blocking a shared connection.
    bool is_stuck(const container::Container& container) const { return stalls_for(container, kStuckAfter); }

    // Whether all containers run out of room together.
    bool is_common() const { return logs_share_a_journal_; }

private:
    bool may_add(const container::Container& container) const;
    bool refuses(const container::Container& container) const;
    bool has_share(const container::Container& container) const;
    bool stalls_for(const container::Container& container, std::chrono::nanoseconds time) const;

    Clock& clock_;
    const ContainerDirectory& containers_;
    container::AdmissionCredits& credits_;
    const bool logs_share_a_journal_;
};

}  // namespace millrace::segmentstore
