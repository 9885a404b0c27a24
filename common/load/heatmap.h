// SPDX-License-Identifier: Apache-2.0
//
// The load of a stream by key range and time: the answer to `millrace stream heatmap`. Values; any thread.
#pragma once

#include <cstdint>
#include <string>
#include <string_view>
#include <vector>

#include "common/base/result.h"
#include "common/model/key_range.h"
#include "common/model/segment_name.h"

namespace millrace::cluster {

struct HeatmapRequest {
    StreamName stream;
    bool forwarded = false;  // another controller forwarded the request
};

struct Heatmap {
    static constexpr std::size_t kColumnsMax = 240;
    static constexpr std::size_t kBandsMax = 64;

    // One segment, or several neighbours if the stream has more than kBandsMax.
    struct Band {
        KeyRange keys;
        std::uint32_t segments = 1;
        float events_per_second = 0;  // summed over the band's segments
        float bytes_per_second = 0;
        bool operator==(const Band&) const = default;
    };
    // Old columns are wider than new ones. Each begins where the previous one ends.
    struct Column {
        std::int64_t begin_ms = 0;  // since 1970
        std::int64_t end_ms = 0;
        std::vector<Band> bands;  // in the order of keys; they cover [0, 1]
        bool operator==(const Column&) const = default;
    };

    // Oldest first, covering at most a day. Empty if the stream has had no writes since this controller took it over.
    std::vector<Column> columns;
    bool operator==(const Heatmap&) const = default;
};

std::string encode(const HeatmapRequest& request);
std::string encode(const Heatmap& heatmap);
// kCorrupt, kUnsupported, kInvalidArgument.
Result<HeatmapRequest> decode_heatmap_request(const std::string& bytes);
Result<Heatmap> decode_heatmap(const std::string& bytes);

// Removes everything before `begin_ms`, and columns that span no time.
void clip_columns(std::vector<Heatmap::Column>& columns, std::int64_t begin_ms);

}  // namespace millrace::cluster
