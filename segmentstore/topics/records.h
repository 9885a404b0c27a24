// SPDX-License-Identifier: Apache-2.0
//
// Reads the records of any kind of frame in Kafka's form, and rebuilds batches with fewer records.
// Thread rule: that of the StoredFrames.
#pragma once

#include <functional>

#include "common/kafka/batch_builder.h"
#include "segmentstore/topics/stored_frames.h"

namespace millrace::topics {

inline std::int64_t event_bytes_of(const kafka::Record& record) {
    return static_cast<std::int64_t>(container::kFramePrefixBytes + record.value.value_or(ByteView{}).size());
}

class RecordReader {
public:
    // The views of a record are valid during the call only.
    using Filter = std::function<bool(RecordOffset, const kafka::Record&)>;
    // The batch that keep() has written. Its offsets begin at its first record, and end with its last one.
    struct Kept {
        std::int32_t records = 0;
        std::int64_t event_bytes = 0;
    };

    explicit RecordReader(kafka::Decompressor& decompressor) : decompressor_{decompressor} {}

    // The calls return false as those of StoredFrames do, and have no effect on `out` then.

    // Reads a frame of one event or record. A plain event's value stays empty unless `with_value` is set.
    bool single(StoredFrames& frames, const TopicPlace& place, const FrameHead& head, bool with_value,
                kafka::Record& record);
    // Visits the frame's records until `visit` returns false. It leaves out the value of a plain event.
    bool each(StoredFrames& frames, const TopicPlace& place, const FrameHead& head, const Filter& visit);
    // Appends a batch of the records that `keeps` accepts to `out`, or nothing if there are none. The batch keeps
    // its compression, because a consumer may lack the others.
    // REQUIRES: the frame is a batch or a record.
    bool keep(StoredFrames& frames, const TopicPlace& place, const FrameHead& head, const Filter& keeps,
              ByteBuffer& out, Kept& kept);

private:
    kafka::Decompressor& decompressor_;
    container::RecordFrame frame_;
    ByteBuffer headers_;
    kafka::BatchHeader batch_;  // of the frame that each() visits
};

}  // namespace millrace::topics
