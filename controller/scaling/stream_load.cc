// SPDX-License-Identifier: Apache-2.0
#include "controller/scaling/stream_load.h"

#include <algorithm>
#include <utility>

#include "common/model/topic.h"
#include "controller/service/decisions.h"
#include "controller/store/records.h"

namespace millrace::controller::scaling {

namespace {

// A report can be late or lost. The last known rate applies for up to this many rounds.
constexpr int kUnmeasuredRoundsMax = 2;
// Exceeds the longest period that a planner considers, so that it observes the idle time in full.
constexpr int kIdleRoundsOfPlanner = 3600;
constexpr std::size_t kReplacedMax = 1024;

}  // namespace

void StreamLoad::add(const cluster::LoadReport::Stream& report) {
    stale_ = stale_ || report.reshaped;
    if (report.reshaped || !report.segments.empty()) idle_rounds_ = 0;
    for (const cluster::LoadReport::Segment& segment : report.segments) {
        if (amounts_.size() > 2 * stream::kMaxSegments) break;
        stale_ = stale_ || static_cast<std::uint32_t>(segment.id.epoch().number()) > epoch_;
        Amount& amount = amounts_[segment.id.number()];
        amount.events += static_cast<double>(segment.events);
        amount.bytes += static_cast<double>(segment.bytes);
    }
}

bool StreamLoad::matches(const records::StreamRecord& record) const {
    return record.nonce() == nonce_ && record.current().epoch() == epoch_ &&
           store::same_scaling(record.config(), config_);
}

void StreamLoad::follow(const StreamName& name, const records::StreamRecord& record, const Options& options,
                        std::uint32_t containers, std::int64_t now_ms) {
    stale_ = stale_ || service::busy(record);
    const bool scales = record.config().scale_type() != service::pb::ScalingPolicy::FIXED_NUM_SEGMENTS &&
                        record.config().target_rate() > 0 && record.state() != records::StreamRecord::SEALED &&
                        !record.has_copy();
    if (!places_.empty() && matches(record) && scales == has_policy()) return;
    // A roll for a transaction's commit briefly restores the key ranges of that transaction's epoch.
    const bool may_roll = record.has_scale() && record.current().reference_epoch() != record.current().epoch();
    if (may_roll && !places_.empty() && record.nonce() == nonce_) return;

    const stream::Epoch epoch = store::to_epoch(record.current());
    remember_replaced(epoch);
    if (record.nonce() != nonce_) {
        history_ = {};
        replaced_.clear();
    }
    if (record.nonce() != nonce_ || !scales || !store::same_scaling(record.config(), config_) ||
        record.topic().partitions_size() != partitions_) {
        planner_.reset();
    }
    partitions_ = record.topic().partitions_size();
    nonce_ = record.nonce();
    epoch_ = record.current().epoch();
    config_ = record.config();
    if (scales && !planner_) {
        Bounds bounds{static_cast<std::size_t>(config_.min_segments()), service::max_segments(name),
                      static_cast<std::size_t>(config_.scale_factor())};
        for (const records::PartitionRecord& one : record.topic().partitions()) bounds.borders.push_back(one.high());
        std::ranges::sort(bounds.borders);
        if (record.has_topic()) bounds.max_segments = std::min(bounds.max_segments, kMaxTopicSegments);
        planner_.emplace(options, std::move(bounds));
    }
    if (planner_) planner_->follow(epoch, static_cast<double>(now_ms) / 1000);
    places_.clear();
    const Bands before = std::exchange(rates_, {});
    for (const stream::Segment& segment : epoch.segments) {
        places_.push_back({segment.id, container_of(segment_name(name, segment.id), containers)});
        rates_.push_back({segment.range});
    }
    spread_rates(before, 1, rates_);
}

void StreamLoad::remember_replaced(const stream::Epoch& next) {
    for (std::size_t i = 0; i < places_.size(); ++i)
        replaced_[places_[i].id.number()] = {rates_[i].keys, places_[i].container};
    for (const stream::Segment& segment : next.segments) replaced_.erase(segment.id.number());
    while (replaced_.size() > kReplacedMax) replaced_.erase(replaced_.begin());
    just_scaled_ = true;
}

cluster::Heatmap::Band StreamLoad::take_rates(std::int32_t number, KeyRange keys, double seconds) {
    const auto found = amounts_.find(number);
    if (found == amounts_.end()) return {.keys = keys};
    const Amount amount = found->second;
    amounts_.erase(found);
    return {.keys = keys,
            .events_per_second = static_cast<float>(amount.events / seconds),
            .bytes_per_second = static_cast<float>(amount.bytes / seconds)};
}

std::vector<bool> StreamLoad::add_older_transactions(std::span<const double> measured) {
    std::vector<bool> covered(rates_.size());
    // The round in which a scale happened still includes ordinary writers' last appends to the replaced segments.
    if (std::exchange(just_scaled_, false) || amounts_.empty()) return covered;
    for (const auto& [number, replaced] : replaced_) {
        const double seconds = measured[replaced.container.number()];
        if (seconds == 0 || !amounts_.contains(number)) continue;
        const cluster::Heatmap::Band older = take_rates(number, replaced.keys, seconds);
        spread_rates({older}, 1, rates_);
        if (!planner_ || load_of(older) < Planner::kMergeBelow) continue;
        for (std::size_t i = 0; i < rates_.size(); ++i) {
            if (rates_[i].keys.low < older.keys.high && older.keys.low < rates_[i].keys.high) covered[i] = true;
        }
    }
    return covered;
}

bool StreamLoad::is_dormant() const {
    if (!planner_) return idle_rounds_ > kUnmeasuredRoundsMax + 1;
    return idle_rounds_ > kIdleRoundsOfPlanner && std::ssize(places_) <= config_.min_segments();
}

double StreamLoad::load_of(const cluster::Heatmap::Band& rates) const {
    const bool by_events = config_.scale_type() == service::pb::ScalingPolicy::BY_RATE_IN_EVENTS_PER_SEC;
    return double{by_events ? rates.events_per_second : rates.bytes_per_second / 1024} / config_.target_rate();
}

double StreamLoad::highest_load() const {
    double highest = 0;
    for (const cluster::Heatmap::Band& rates : rates_) highest = std::max(highest, load_of(rates));
    return highest;
}

std::optional<Plan> StreamLoad::end_round(std::span<const double> measured, std::int64_t now_ms,
                                          std::size_t columns_max, std::uint32_t pace, bool may_merge) {
    ++idle_rounds_;
    for (std::size_t i = 0; i < places_.size(); ++i) {
        Place& place = places_[i];
        const double seconds = measured[place.container.number()];
        if (seconds == 0) {
            if (++place.unmeasured_rounds > kUnmeasuredRoundsMax) rates_[i] = {rates_[i].keys};
            continue;
        }
        place.unmeasured_rounds = 0;
        rates_[i] = take_rates(place.id.number(), rates_[i].keys, seconds);
    }
    // Older transactions do not show how their load divides among the new segments, so the planner waits.
    const std::vector<bool> covered = add_older_transactions(measured);
    for (std::size_t i = 0; planner_ && i < places_.size(); ++i) {
        const double seconds = measured[places_[i].container.number()];
        if (seconds > 0 && !covered[i]) planner_->measure(i, seconds, load_of(rates_[i]));
    }
    // Any remaining load belongs to sealed segments, or to a new stream of this name.
    stale_ = stale_ || !amounts_.empty();
    amounts_.clear();
    history_.add(now_ms, rates_, columns_max, pace);
    return planner_ ? planner_->decide(static_cast<double>(now_ms) / 1000, may_merge) : std::nullopt;
}

}  // namespace millrace::controller::scaling
