// SPDX-License-Identifier: Apache-2.0
//
// Lets concurrent callers share one call. A batch leaves as soon as no earlier one is under way, so a lone caller does
// not wait, and batches grow with the load. The first caller of a batch sends it.
// Thread rule: executor-confined. Lifetime: outlives its calls.
#pragma once

#include <chrono>
#include <cstddef>
#include <functional>
#include <memory>
#include <optional>
#include <utility>
#include <vector>

#include "common/base/result.h"
#include "common/runtime/clock.h"
#include "common/runtime/executor.h"
#include "common/runtime/signal.h"

namespace millrace {

template <class Item, class Answer>
class Batcher {
public:
    // A slow call holds later batches up for this long at most.
    static constexpr std::chrono::milliseconds kWaitMax{5};

    // Returns one answer for each item, in their order. An error goes to all callers of the batch.
    using Send = std::function<Task<Result<std::vector<Answer>>>(std::vector<Item>)>;

    Batcher(Clock& clock, std::size_t items_max, Send send)
        : clock_{clock}, items_max_{items_max}, send_{std::move(send)} {}

    Task<Result<Answer>> add(Item item) {
        const bool is_first = !open_;
        if (is_first) open_ = std::make_shared<Batch>();
        const std::shared_ptr<Batch> batch = open_;
        const std::size_t index = batch->items.size();
        batch->items.push_back(std::move(item));
        if (batch->items.size() >= items_max_) open_.reset();
        if (is_first) co_await send(batch);
        while (!batch->answers) co_await batch->answered.wait();

        Result<std::vector<Answer>>& answers = *batch->answers;
        if (!answers) co_return answers.error();
        if (index >= answers->size())
            co_return Error{ErrorCode::kBadRequest, "the reply has too few answers", Fate::kUnknown};
        Answer answer = std::move((*answers)[index]);
        co_return answer;
    }

private:
    struct Batch {
        std::vector<Item> items;
        std::optional<Result<std::vector<Answer>>> answers;
        Signal answered;
    };

    Task<void> send(std::shared_ptr<Batch> batch) {
        if (sending_ > 0) co_await sent_.wait_until(clock_, clock_.now() + kWaitMax);
        co_await yield();
        if (open_ == batch) open_.reset();
        ++sending_;
        batch->answers.emplace(co_await send_(std::move(batch->items)));
        --sending_;
        batch->answered.notify_all();
        sent_.notify_all();
    }

    Clock& clock_;
    const std::size_t items_max_;
    const Send send_;
    std::shared_ptr<Batch> open_;
    std::size_t sending_ = 0;
    Signal sent_;
};

}  // namespace millrace
