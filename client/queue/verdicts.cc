// SPDX-License-Identifier: Apache-2.0
#include "client/queue/verdicts.h"

#include <algorithm>

#include "proto/controller/queue_calls.h"

namespace millrace::client {
namespace {

// The colon and the holder, which follow the offset.
constexpr std::size_t kReceiptTailBytes = 17;

void add_settlement(records::QueueRequest& request, const Queue::Settlement& settlement) {
    using enum Queue::Verdict;
    records::QueueRequest::Item& item = *request.add_items();
    item.set_receipt(settlement.receipt);
    item.set_verdict(static_cast<std::int32_t>(settlement.verdict == kReturn ? kRelease : settlement.verdict));
    if (settlement.verdict != kReturn) return;
    item.set_is_uncounted(true);
    item.set_passes_on(settlement.passes_on);
    item.set_pause_ms(static_cast<std::uint32_t>(
        std::clamp<std::chrono::milliseconds>(settlement.pause, {}, proto::kQueuePauseMax).count()));
}

}  // namespace

void advance_receipt(std::string& receipt) {
    std::size_t end = receipt.size() - std::min(receipt.size(), kReceiptTailBytes);
    while (end > 0 && receipt[end - 1] == '9') receipt[--end] = '0';
    if (end > 0 && receipt[end - 1] >= '0' && receipt[end - 1] < '9')
        ++receipt[end - 1];
    else
        receipt.insert(end, 1, '1');
}

Verdicts::Verdicts(std::span<const Queue::Settlement> settlements)
    : settlements_{settlements}, outcomes_(settlements.size(), Queue::Outcome::kUnknown) {}

void Verdicts::add_to(records::QueueRequest& request) {
    runs_.clear();
    std::string expected;
    for (std::size_t next = 0; next < settlements_.size();) {
        const std::size_t begin = next++;
        if (outcomes_[begin] != Queue::Outcome::kUnknown) continue;
        const Queue::Settlement& first = settlements_[begin];
        for (expected = first.receipt; joins_ && next < settlements_.size(); ++next) {
            const Queue::Settlement& one = settlements_[next];
            advance_receipt(expected);
            if (one.receipt != expected || one.verdict != first.verdict || one.pause != first.pause ||
                one.passes_on != first.passes_on)
                break;
        }
        add_settlement(request, first);
        request.mutable_items()->rbegin()->set_following(static_cast<std::uint32_t>(next - begin - 1));
        runs_.push_back(std::span{outcomes_}.subspan(begin, next - begin));
    }
}

bool Verdicts::note(const records::QueueReply& reply) {
    using Reply = records::QueueReply;
    if (reply.outcomes_size() != std::ssize(runs_) || !std::ranges::all_of(reply.outcomes(), Reply::Outcome_IsValid))
        return false;
    has_untried_ = false;
    for (int next = 0; const std::span<Queue::Outcome> run : runs_) {
        const Reply::Outcome outcome = reply.outcomes(next++);
        if (outcome == Reply::RUN_DONE) {
            std::ranges::fill(run, Queue::Outcome::kDone);
        } else if (outcome != Reply::UNKNOWN) {
            run.front() = static_cast<Queue::Outcome>(outcome);
            if (run.size() > 1) has_untried_ = true;
        }
    }
    if (has_untried_) joins_ = false;
    return true;
}

}  // namespace millrace::client
