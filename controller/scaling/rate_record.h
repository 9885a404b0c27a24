// SPDX-License-Identifier: Apache-2.0
//
// The recent rates of one segment. Time advances only while a store measures the segment, so an outage counts as
// neither busy nor idle. Rates are multiples of the stream's target. Pure.
#pragma once

#include <array>
#include <optional>
#include <vector>

namespace millrace::controller::scaling {

class RateRecord {
public:
    // Keeps the samples of the last `keep_seconds`.
    void add(double seconds, double rate, double keep_seconds);
    double age() const { return age_; }

    struct Spread {
        double lowest = 0;
        double median = 0;
        double highest = 0;
    };
    // Compares the means of the last `blocks` periods of `seconds` each. Returns nothing if the record is too short.
    std::optional<Spread> spread(int blocks, double seconds) const;
    std::optional<double> mean(double seconds) const;

    // Pravega's moving averages.
    static constexpr std::array<double, 4> kAverageSeconds{120, 300, 600, 1200};
    const std::array<double, 4>& averages() const { return averages_; }

private:
    struct Sample {
        float seconds = 0;
        float rate = 0;
    };

    std::vector<Sample> samples_;  // oldest first
    std::array<double, 4> averages_{};
    double age_ = 0;
};

}  // namespace millrace::controller::scaling
