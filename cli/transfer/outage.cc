// SPDX-License-Identifier: Apache-2.0
#include "cli/transfer/outage.h"

#include <algorithm>

#include "proto/controller/queue_calls.h"

namespace millrace::cli {
namespace {

// More failures in a row than this were an outage, even if a success follows.
constexpr std::size_t kChanceFailuresMax = 3;
constexpr std::chrono::milliseconds kFirstOutagePace{5};
constexpr std::chrono::seconds kOutagePaceMax{1};
// More records would not lengthen the pause.
constexpr std::size_t kFailedRecordsMax = proto::kQueuePauseMax / kOutagePaceMax;

}  // namespace

void Outage::note_success() {
    if (failures_ <= kChanceFailuresMax) {
        for (const std::string& record : failed_) suspects_.put(record, true, 1);
    }
    has_succeeded_ = true;
    failures_ = 0;
    failed_.clear();
    began_.reset();
}

std::optional<Outage::Time> Outage::note_failure(const std::string& record, Stake stake, Time now, bool is_temporary) {
    const bool is_suspect = suspects_.find(record) != nullptr;
    const bool has_failed = is_suspect || failed_.contains(record);
    if (!is_suspect) {
        ++failures_;
        if (failed_.size() < kFailedRecordsMax) failed_.insert(record);
    }
    if (failed_.size() < 2 && (stake == Stake::kNone || (has_succeeded_ && !is_temporary))) {
        if (has_failed || stake != Stake::kLastDelivery) return std::nullopt;
        // This may be the first failure of an outage, so other records get one turn before the record dies.
        suspects_.put(record, true, 1);
        return kOutagePaceMax;
    }
    began_ = began_.value_or(now);
    // A queue gives out its oldest records first. So those that have failed must pause long enough to leave turns to
    // the later ones, which may well succeed.
    return std::clamp<Time>(std::min<Time>(now - *began_, 2 * std::ssize(failed_) * kOutagePaceMax), kOutagePaceMax,
                            proto::kQueuePauseMax);
}

Outage::Time Outage::pace() const {
    if (failed_.size() < 2) return Time{0};
    return std::min<Time>(kFirstOutagePace * (1 << std::min<std::size_t>(failures_, 10)), kOutagePaceMax);
}

}  // namespace millrace::cli
