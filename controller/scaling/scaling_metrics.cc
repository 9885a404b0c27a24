// SPDX-License-Identifier: Apache-2.0
#include "controller/scaling/scaling_metrics.h"

#include "controller/stream/epoch.h"

namespace millrace::controller::scaling {

StreamMetrics::StreamMetrics(const std::string& stream)
    : segments_{telemetry::gauge("millrace_controller_stream_segments_count",
                                 "Open segments of a stream that scales automatically", {{"stream", stream}})},
      highest_load_{telemetry::gauge("millrace_controller_stream_highest_load_ratio",
                                     "Rate of a stream's busiest segment, divided by the target rate",
                                     {{"stream", stream}})} {
    const std::vector<KeyRange> ranges = stream::even_ranges(kKeyRanges);
    for (std::size_t i = 0; i < kKeyRanges; ++i) {
        const auto text = [](double bound) { return std::to_string(bound).substr(0, 5); };
        const telemetry::Labels labels{{"stream", stream}, {"keys", text(ranges[i].low) + "-" + text(ranges[i].high)}};
        events_[i] = &telemetry::gauge(
            "millrace_controller_stream_rate_events",
            "Events per second in an eighth of a stream's keys, estimated from the rates of its segments", labels);
        bytes_[i] = &telemetry::gauge(
            "millrace_controller_stream_rate_bytes",
            "Bytes per second in an eighth of a stream's keys, estimated from the rates of its segments", labels);
    }
}

StreamMetrics::~StreamMetrics() {
    segments_.set(telemetry::Gauge::kNotKnown);
    highest_load_.set(telemetry::Gauge::kNotKnown);
    for (telemetry::Gauge* gauge : events_) gauge->set(telemetry::Gauge::kNotKnown);
    for (telemetry::Gauge* gauge : bytes_) gauge->set(telemetry::Gauge::kNotKnown);
}

void StreamMetrics::show(const Bands& segments, double highest_load) {
    segments_.set(static_cast<double>(segments.size()));
    highest_load_.set(highest_load);
    Bands bands;
    for (const KeyRange& range : stream::even_ranges(kKeyRanges)) bands.push_back({range});
    spread_rates(segments, 1, bands);
    for (std::size_t i = 0; i < kKeyRanges; ++i) {
        events_[i]->set(bands[i].events_per_second);
        bytes_[i]->set(bands[i].bytes_per_second);
    }
}

}  // namespace millrace::controller::scaling
