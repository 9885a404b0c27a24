// SPDX-License-Identifier: Apache-2.0
#include "common/load/heatmap.h"

#include <algorithm>

#include "common/cluster/records.h"

namespace millrace::cluster {

namespace {

constexpr std::int64_t kLastHeatmapMs = std::int64_t{1} << 47;

// Also rejects NaN.
bool is_rate(double rate) { return rate >= 0 && rate <= 1e30; }

}  // namespace

std::string encode(const HeatmapRequest& request) {
    records::HeatmapRequest record;
    record.set_version(kRecordVersion);
    record.set_stream(request.stream.to_string());
    record.set_forwarded(request.forwarded);
    return record.SerializeAsString();
}

Result<HeatmapRequest> decode_heatmap_request(const std::string& bytes) {
    MR_TRY(const auto record, parse_record<records::HeatmapRequest>(bytes, "the request for a heatmap"));
    MR_TRY(const StreamName stream, StreamName::parse(record.stream()));
    return HeatmapRequest{stream, record.forwarded()};
}

std::string encode(const Heatmap& heatmap) {
    records::Heatmap record;
    record.set_version(kRecordVersion);
    for (const Heatmap::Column& column : heatmap.columns) {
        records::Heatmap::Column& out = *record.add_columns();
        out.set_begin_ms(column.begin_ms);
        out.set_end_ms(column.end_ms);
        for (const Heatmap::Band& band : column.bands) {
            records::Heatmap::Band& row = *out.add_bands();
            row.set_high(band.keys.high);
            row.set_segments(band.segments);
            row.set_events_per_second(band.events_per_second);
            row.set_bytes_per_second(band.bytes_per_second);
        }
    }
    return record.SerializeAsString();
}

Result<Heatmap> decode_heatmap(const std::string& bytes) {
    MR_TRY(const auto record, parse_record<records::Heatmap>(bytes, "the heatmap"));
    const Error damaged{ErrorCode::kCorrupt, "the heatmap has impossible times, keys or rates"};
    Heatmap heatmap;
    std::int64_t time = -kLastHeatmapMs;
    for (const records::Heatmap::Column& in : record.columns()) {
        if (in.begin_ms() < time || in.end_ms() <= in.begin_ms() || in.end_ms() > kLastHeatmapMs) return damaged;
        time = in.end_ms();
        Heatmap::Column column{in.begin_ms(), in.end_ms(), {}};
        double low = 0;
        for (const records::Heatmap::Band& row : in.bands()) {
            const bool has_rates = is_rate(row.events_per_second()) && is_rate(row.bytes_per_second());
            if (!(row.high() > low) || row.segments() == 0 || !has_rates) return damaged;
            column.bands.push_back({{low, row.high()},
                                    row.segments(),
                                    static_cast<float>(row.events_per_second()),
                                    static_cast<float>(row.bytes_per_second())});
            low = row.high();
        }
        if (low != 1) return damaged;
        heatmap.columns.push_back(std::move(column));
    }
    return heatmap;
}

void clip_columns(std::vector<Heatmap::Column>& columns, std::int64_t begin_ms) {
    for (Heatmap::Column& column : columns) {
        column.begin_ms = std::max(column.begin_ms, begin_ms);
        begin_ms = std::max(begin_ms, column.end_ms);
    }
    std::erase_if(columns, [](const Heatmap::Column& column) { return column.end_ms <= column.begin_ms; });
}

}  // namespace millrace::cluster
