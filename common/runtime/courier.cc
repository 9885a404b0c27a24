// SPDX-License-Identifier: Apache-2.0
#include "common/runtime/courier.h"

#include <utility>
#include <vector>

namespace millrace::loops {

struct Courier::Outbox {
    void flush() {
        if (batch.empty()) return;
        post(to, [leaving = std::exchange(batch, {})]() mutable {
            for (UniqueFunction<void()>& work : leaving) work();
        });
    }

    Executor from;
    Executor to;
    std::vector<UniqueFunction<void()>> batch{};
    bool flush_posted = false;
};

Courier::Courier(Executor from, Executor to)
    : outbox_{std::make_shared<Outbox>(Outbox{std::move(from), std::move(to)})} {}

void Courier::send(UniqueFunction<void()> work) {
    outbox_->batch.push_back(std::move(work));
    if (outbox_->batch.size() >= kBatchMax) return outbox_->flush();
    if (std::exchange(outbox_->flush_posted, true)) return;
    post(outbox_->from, [outbox = outbox_] {
        outbox->flush_posted = false;
        outbox->flush();
    });
}

}  // namespace millrace::loops
