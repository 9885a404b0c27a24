// SPDX-License-Identifier: Apache-2.0
#include "controller/scaling/rate_record.h"

#include <algorithm>

namespace millrace::controller::scaling {

namespace {

// The rounding tolerance, so that three reports of 0.999 s fill a window of 3 s.
constexpr double kRoundingSeconds = 0.05;

}  // namespace

void RateRecord::add(double seconds, double rate, double keep_seconds) {
    age_ += seconds;
    for (std::size_t i = 0; i < averages_.size(); ++i) {
        // Until the record is as old as the average's period, this gives the plain mean.
        averages_[i] += (rate - averages_[i]) * seconds / std::min(age_, kAverageSeconds[i] + seconds);
    }
    samples_.push_back({static_cast<float>(seconds), static_cast<float>(rate)});
    auto oldest = samples_.end();
    for (double kept = 0; kept < keep_seconds && oldest != samples_.begin();) kept += (--oldest)->seconds;
    samples_.erase(samples_.begin(), oldest);
}

std::optional<RateRecord::Spread> RateRecord::spread(int blocks, double seconds) const {
    std::vector<double> means;
    double time = 0;
    double amount = 0;
    for (auto sample = samples_.rbegin(); sample != samples_.rend() && std::ssize(means) < blocks; ++sample) {
        for (double left = sample->seconds; left > kRoundingSeconds && std::ssize(means) < blocks;) {
            const double taken = std::min(left, seconds - time);
            left -= taken;
            time += taken;
            amount += taken * sample->rate;
            if (time < seconds - kRoundingSeconds) continue;
            means.push_back(amount / time);
            time = amount = 0;
        }
    }
    if (std::ssize(means) < blocks) return std::nullopt;
    std::ranges::sort(means);
    return Spread{means.front(), means[means.size() / 2], means.back()};
}

std::optional<double> RateRecord::mean(double seconds) const {
    const std::optional<Spread> one = spread(1, seconds);
    return one ? std::optional{one->median} : std::nullopt;
}

}  // namespace millrace::controller::scaling
