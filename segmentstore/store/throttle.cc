// SPDX-License-Identifier: Apache-2.0
#include "segmentstore/store/throttle.h"

#include <algorithm>

namespace millrace::segmentstore {

bool Throttle::may_handle(RequestKind kind, const container::Container& container) const {
    if (!adds_to_log(kind) || container.stopped() || may_add(container)) return true;
    return kind == RequestKind::kFrees && credits_.available_to_free() && !refuses_from(container);
}

bool Throttle::may_add(const container::Container& container) const {
    if (credits_.troubled() > 0) {
        if (refuses(container)) return true;  // the request will be refused rather than held
        if (refuses_from(container)) return false;
    }
    return credits_.available() && has_share(container);
}

bool Throttle::may_pass(const container::Container& container) const {
    return credits_.reserve_available() && !refuses_from(container) && !is_stalled(container);
}

bool Throttle::refuses(const container::Container& container) const {
    if (!logs_share_a_journal_) return container.refuses();
    bool any = false;
    containers_.for_each([&any](const container::Container& one) { any = any || one.refuses(); });
    return any;
}

std::optional<MonotonicTime> Throttle::refuses_from(const container::Container& container) const {
    if (credits_.troubled() == 0) return std::nullopt;
    if (!logs_share_a_journal_) return container.refuses_from();
    std::optional<MonotonicTime> first;
    containers_.for_each([&first](const container::Container& one) {
        const auto when = one.refuses_from();
        if (when && (!first || *when < *first)) first = when;
    });
    return first;
}

bool Throttle::has_share(const container::Container& container) const {
    if (logs_share_a_journal_) return true;
    const std::size_t budget = credits_.bytes_max();
    const std::size_t free = budget - std::min(budget, credits_.taken());
    return container.uncommitted_bytes() < std::max(free, budget / kLeastShare) && !is_stalled(container);
}

bool Throttle::stalls_for(const container::Container& container, std::chrono::nanoseconds time) const {
    if (logs_share_a_journal_ || container.uncommitted_bytes() < credits_.bytes_max() / kStalledShare) return false;
    const auto since = container.uncommitted_since();
    return since && clock_.now() - *since >= time;
}

}  // namespace millrace::segmentstore
