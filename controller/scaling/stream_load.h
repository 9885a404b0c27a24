// SPDX-License-Identifier: Apache-2.0
//
// Tracks the load of one stream in a controller. It turns the stores' reports into rates, and passes them to the
// planner and the history. The state is in memory only, so another controller starts afresh. Pure.
#pragma once

#include <cstdint>
#include <map>
#include <optional>
#include <span>
#include <vector>

#include <boost/unordered/unordered_flat_map.hpp>

#include "common/load/load_report.h"
#include "controller/scaling/load_history.h"
#include "controller/scaling/planner.h"
#include "proto/records/controller.pb.h"

namespace millrace::controller::scaling {

class StreamLoad {
public:
    void add(const cluster::LoadReport::Stream& report);
    // Whether follow() needs the stream's record again before the next round.
    bool is_stale() const { return stale_; }
    // Call this before reading the record for follow(), so that a change reported during the read is not lost.
    void begin_read() { stale_ = false; }
    void follow(const StreamName& name, const records::StreamRecord& record, const Options& options,
                std::uint32_t containers, std::int64_t now_ms);
    // Whether a plan still applies to the stream with this record.
    bool matches(const records::StreamRecord& record) const;
    void mark_stale() { stale_ = true; }

    // Whether the stream needs no rounds, because it has had no writes for a while and nothing can merge.
    bool is_dormant() const;
    // Ends a round of measurements. `measured` holds, for each container, the seconds that its reports covered.
    std::optional<Plan> end_round(std::span<const double> measured, std::int64_t now_ms, std::size_t columns_max,
                                  std::uint32_t pace = 1, bool may_merge = true);

    std::uint64_t nonce() const { return nonce_; }
    bool has_policy() const { return planner_.has_value(); }
    std::size_t hot_keys() const { return planner_ ? planner_->hot_keys() : 0; }
    const Bands& rates() const { return rates_; }
    SegmentId segment(std::size_t index) const { return places_[index].id; }  // in the order of rates()
    double highest_load() const;
    const LoadHistory& history() const { return history_; }

private:
    struct Amount {
        double events = 0;
        double bytes = 0;
    };
    struct Place {
        SegmentId id;
        ContainerId container;
        int unmeasured_rounds = 0;
    };

    // A transaction that began before a scale keeps writing to the key ranges of its own epoch.
    struct Replaced {
        KeyRange keys;
        ContainerId container;
    };

    double load_of(const cluster::Heatmap::Band& rates) const;
    cluster::Heatmap::Band take_rates(std::int32_t number, KeyRange keys, double seconds);
    void remember_replaced(const stream::Epoch& next);
    // Adds the load of older transactions to rates_. Flags the segments whose key range gets much of that load.
    std::vector<bool> add_older_transactions(std::span<const double> measured);

    bool stale_ = true;
    std::uint64_t nonce_ = 0;
    std::uint32_t epoch_ = 0;
    records::ConfigRecord config_;
    int partitions_ = 0;
    std::vector<Place> places_;                                // sorted by key range
    Bands rates_;                                              // in the same order as places_
    boost::unordered_flat_map<std::int32_t, Amount> amounts_;  // the load since the last round, by segment number
    std::map<std::int32_t, Replaced> replaced_;                // keyed by segment number
    bool just_scaled_ = false;
    int idle_rounds_ = 0;
    std::optional<Planner> planner_;
    LoadHistory history_;
};

}  // namespace millrace::controller::scaling
