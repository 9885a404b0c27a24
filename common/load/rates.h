// SPDX-License-Identifier: Apache-2.0
//
// The write rates of all streams that are being written now. Values; any thread.
#pragma once

#include <cstdint>
#include <map>
#include <string>
#include <string_view>
#include <vector>

#include "common/base/result.h"
#include "common/model/segment_name.h"

namespace millrace::cluster {

struct RatesRequest {
    bool forwarded = false;  // another controller forwarded the request
    std::string stream{};    // SCOPE/STREAM, if only that one is wanted. An older controller reports all
};

struct Rates {
    struct Segment {
        SegmentId id;
        double events_per_second = 0;
        double bytes_per_second = 0;
        bool hot = false;
    };
    struct Stream {
        StreamName stream;
        double events_per_second = 0;
        double bytes_per_second = 0;
        std::uint32_t segments = 0;
        // The segments with writes, in the order of keys. Empty if they did not fit, or the controller is older.
        std::vector<Segment> busy{};
    };

    std::vector<Stream> streams;  // the most bytes per second first; idle streams are absent
    bool complete = true;         // false: a controller did not answer, or the quietest streams did not fit
};

// Marks the segment that takes three times the mean of the others, in events or else in bytes.
void mark_hot_segment(Rates::Stream& stream);
// Puts the most bytes per second first, and equal rates in the order of their names.
void sort_by_rate(std::vector<Rates::Stream>& streams);

std::string encode(const RatesRequest& request);
// Omits the last streams if the reply would exceed the size of a message.
std::string encode(const Rates& rates);
// kCorrupt.
Result<RatesRequest> decode_rates_request(const std::string& bytes);
Result<Rates> decode_rates(const std::string& bytes);
// The rates of one stream's segments. Idle ones are absent. kUnsupported: the reply does not say.
Result<std::map<SegmentId, Rates::Segment>> decode_segment_rates(const std::string& bytes, const StreamName& stream);

}  // namespace millrace::cluster
