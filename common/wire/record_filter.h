// SPDX-License-Identifier: Apache-2.0
//
// Lets a store replace the records of unwanted keys by gaps (docs/protocol/wire.md#filters). A reply may still have
// any record, so readers filter too. A value; any thread.
#pragma once

#include <cstdint>
#include <map>
#include <optional>
#include <string_view>
#include <vector>

#include "common/base/bytes.h"
#include "common/model/key_routing.h"

namespace millrace::wire {

class RecordFilter {
public:
    // Drops the records whose keys have a position inside `placed` and outside `keys`. A reply that would be empty
    // keeps its last small record, which tells the reader how far the segment's time has come.
    static RecordFilter of_range(const KeyRouting& routing, KeyRange keys, KeyRange placed);
    // Keeps the keys with the same hash, and with `keeps_last` also such a last record.
    static RecordFilter of_key(std::string_view key, bool keeps_last = false);

    // A record without a key has the empty one.
    bool keeps(std::string_view key) const;

    struct Reply {
        ByteBuffer frames;           // a sparse reply
        std::int64_t positions = 0;  // that it passes
        std::int64_t scanned = 0;    // the positions of the original reply, which may end inside a record
    };
    // Takes any reply to ReadRecords. Returns nothing if it begins with an incomplete event that the reader needs.
    std::optional<Reply> apply(ByteView reply) const;

    void encode(ByteBuffer& out) const;
    // Returns nothing unless the bytes begin with a valid filter of a known version.
    static std::optional<RecordFilter> decode(ByteView bytes);

    bool operator==(const RecordFilter&) const = default;

private:
    bool keeps_position(double position) const { return keys_.contains(position) || !placed_.contains(position); }

    KeyRange keys_;
    KeyRange placed_;
    bool keeps_last_ = false;
    // With Kafka's hash, every read would have to carry the ranges of thousands of partitions. But only those with a
    // border of the two ranges above are divided, and one bit describes each of the others.
    std::vector<bool> dropped_;
    std::map<std::uint16_t, KeyRange> divided_;
};

}  // namespace millrace::wire
