// SPDX-License-Identifier: Apache-2.0
#include "common/load/rates.h"

#include <algorithm>
#include <cmath>
#include <tuple>

#include "proto/records/overview.pb.h"

namespace millrace::cluster {

void mark_hot_segment(Rates::Stream& stream) {
    if (stream.segments < 2 || stream.busy.empty()) return;
    // Below `lead_min`, one second of an even load can look as skewed by chance.
    const auto mark = [&](double Rates::Segment::* rate, double total, double lead_min) {
        Rates::Segment& top = *std::ranges::max_element(stream.busy, {}, rate);
        const double others = (total - top.*rate) / (stream.segments - 1);
        return top.hot = top.*rate >= std::max(3 * others, others + lead_min);
    };
    if (!mark(&Rates::Segment::events_per_second, stream.events_per_second, 20))
        mark(&Rates::Segment::bytes_per_second, stream.bytes_per_second, 1024 * 1024);
}

void sort_by_rate(std::vector<Rates::Stream>& streams) {
    std::ranges::sort(streams, [](const Rates::Stream& a, const Rates::Stream& b) {
        return std::tie(b.bytes_per_second, a.stream) < std::tie(a.bytes_per_second, b.stream);
    });
}

std::string encode(const RatesRequest& request) {
    records::RatesRequest record;
    record.set_forwarded(request.forwarded);
    record.set_stream(request.stream);
    return record.SerializeAsString();
}

std::string encode(const Rates& rates) {
    constexpr std::size_t kBytesMax = 3 * 1024 * 1024;
    constexpr std::size_t kSegmentsMax = 16'000;  // less than 512 KiB
    records::Rates record;
    std::size_t bytes = 0;
    std::size_t segments = 0;
    for (const Rates::Stream& stream : rates.streams) {
        if (bytes > kBytesMax) break;
        records::Rates::Stream& row = *record.add_streams();
        row.set_scope(stream.stream.scope);
        row.set_stream(stream.stream.stream);
        row.set_events_per_second(stream.events_per_second);
        row.set_bytes_per_second(stream.bytes_per_second);
        row.set_segments(stream.segments);
        bytes += row.ByteSizeLong();
        if ((segments += stream.busy.size()) > kSegmentsMax) continue;
        for (const Rates::Segment& segment : stream.busy) {
            records::Rates::Segment& out = *row.add_busy();
            out.set_id(segment.id.value);
            out.set_events_per_second(segment.events_per_second);
            out.set_bytes_per_second(segment.bytes_per_second);
            out.set_hot(segment.hot);
        }
    }
    record.set_partial(!rates.complete || record.streams_size() < std::ssize(rates.streams));
    return record.SerializeAsString();
}

Result<RatesRequest> decode_rates_request(const std::string& bytes) {
    records::RatesRequest record;
    if (!record.ParseFromString(bytes)) return Error{ErrorCode::kCorrupt, "the request for rates is damaged"};
    return RatesRequest{record.forwarded(), record.stream()};
}

Result<Rates> decode_rates(const std::string& bytes) {
    const Error damaged{ErrorCode::kCorrupt, "the rates of the streams are damaged"};
    const auto is_valid = [](double rate) { return std::isfinite(rate) && rate >= 0; };
    records::Rates record;
    if (!record.ParseFromString(bytes)) return damaged;
    Rates rates{.streams = {}, .complete = !record.partial()};
    for (const records::Rates::Stream& row : record.streams()) {
        if (!is_valid(row.events_per_second()) || !is_valid(row.bytes_per_second())) return damaged;
        rates.streams.push_back(
            {{row.scope(), row.stream()}, row.events_per_second(), row.bytes_per_second(), row.segments()});
        for (const records::Rates::Segment& in : row.busy()) {
            if (!is_valid(in.events_per_second()) || !is_valid(in.bytes_per_second())) return damaged;
            rates.streams.back().busy.push_back({{in.id()}, in.events_per_second(), in.bytes_per_second(), in.hot()});
        }
    }
    return rates;
}

Result<std::map<SegmentId, Rates::Segment>> decode_segment_rates(const std::string& bytes, const StreamName& stream) {
    MR_TRY(const Rates rates, decode_rates(bytes));
    const auto found = std::ranges::find(rates.streams, stream, &Rates::Stream::stream);
    std::map<SegmentId, Rates::Segment> segments;
    if (found == rates.streams.end() && rates.complete) return segments;
    if (found == rates.streams.end() || found->busy.empty()) {
        return Error{
            ErrorCode::kUnsupported,
            "the rates of the segments are unknown: a controller is away, is older, or has too many to report"};
    }
    for (const Rates::Segment& segment : found->busy) segments[segment.id] = segment;
    return segments;
}

}  // namespace millrace::cluster
