// SPDX-License-Identifier: Apache-2.0
#include "cli/transfer/acknowledgements.h"

#include "server/os/clocks.h"

namespace millrace::cli {

void Acknowledgements::ended(std::uint64_t number, bool acknowledged) {
    const MutexLock lock{mutex_};
    if (++ended_ >= awaited_) {
        awaited_ = kNobodyWaits;
        enough_.notify_all();
    }
    if (!acknowledged) return;
    ++acknowledged_;
    note_stored(number);
}

void Acknowledgements::pass_over(std::uint64_t number) {
    const MutexLock lock{mutex_};
    note_stored(number);
}

void Acknowledgements::note_stored(std::uint64_t number) {
    const std::uint64_t index = number - last_ - 1;
    if (index >= behind_.size()) behind_.resize(index + 1);
    behind_[index] = true;
    while (!behind_.empty() && behind_.front()) {
        behind_.pop_front();
        ++last_;
    }
}

void Acknowledgements::wait_until_ended(std::uint64_t count, std::chrono::nanoseconds duration) {
    const std::int64_t end_ns = now_ns() + duration.count();
    const MutexLock lock{mutex_};
    while (ended_ < count) {
        const std::chrono::nanoseconds left{end_ns - now_ns()};
        if (left.count() <= 0) break;
        awaited_ = count;
        enough_.wait_for(mutex_, left);
    }
    awaited_ = kNobodyWaits;
}

Acknowledgements::Totals Acknowledgements::totals() const {
    const MutexLock lock{mutex_};
    return {ended_, acknowledged_, last_, behind_.size()};
}

}  // namespace millrace::cli
