// SPDX-License-Identifier: Apache-2.0
#include "common/load/rates.h"

#include <algorithm>
#include <cmath>
#include <tuple>

#include "proto/records/overview.pb.h"

namespace millrace::cluster {

void sort_by_rate(std::vector<Rates::Stream>& streams) {
    std::ranges::sort(streams, [](const Rates::Stream& a, const Rates::Stream& b) {
        return std::tie(b.bytes_per_second, a.stream) < std::tie(a.bytes_per_second, b.stream);
    });
}

std::string encode(const RatesRequest& request) {
    records::RatesRequest record;
    record.set_forwarded(request.forwarded);
    return record.SerializeAsString();
}

std::string encode(const Rates& rates) {
    constexpr std::size_t kBytesMax = 3 * 1024 * 1024;
    records::Rates record;
    std::size_t bytes = 0;
    for (const Rates::Stream& stream : rates.streams) {
        if (bytes > kBytesMax) break;
        records::Rates::Stream& row = *record.add_streams();
        row.set_scope(stream.stream.scope);
        row.set_stream(stream.stream.stream);
        row.set_events_per_second(stream.events_per_second);
        row.set_bytes_per_second(stream.bytes_per_second);
        row.set_segments(stream.segments);
        bytes += row.ByteSizeLong();
    }
    record.set_partial(!rates.complete || record.streams_size() < std::ssize(rates.streams));
    return record.SerializeAsString();
}

Result<RatesRequest> decode_rates_request(const std::string& bytes) {
    records::RatesRequest record;
    if (!record.ParseFromString(bytes)) return Error{ErrorCode::kCorrupt, "the request for rates is damaged"};
    return RatesRequest{record.forwarded()};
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
    }
    return rates;
}

}  // namespace millrace::cluster
