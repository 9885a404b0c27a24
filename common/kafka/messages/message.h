// SPDX-License-Identifier: Apache-2.0
//
// The form of a message. It is a plain struct whose members have the names of Kafka's fields. Its walk lists them in
// the order of their bytes, for a visitor `v` that knows the version. A member that a version lacks keeps its default
// when it is decoded, and is left out when it is encoded. Only codec.cc instantiates the walks.
#pragma once

#include <array>
#include <cstdint>
#include <limits>
#include <optional>
#include <string>
#include <vector>

#include "common/base/bytes.h"
#include "common/kafka/messages/calls.h"
#include "common/kafka/messages/codes.h"

#define MR_WALK static void walk(auto& m, auto& v)
#define MR_FIELD(member) v.field(#member, m.member)
// Versions before `first` have no null. They refuse it when they decode, and encode it as empty.
#define MR_FIELD_NULL_FROM(member, first) v.field(#member, m.member, v.version >= (first))

namespace millrace::kafka {

inline constexpr std::size_t kStringBytesMax = 0x7fff;

using NullableString = std::optional<std::string>;
// All zeros mean none.
using TopicId = std::array<std::byte, 16>;

// Stands for a set of permitted operations that the client did not ask for.
inline constexpr std::int32_t kOperationsOmitted = std::numeric_limits<std::int32_t>::min();

// Batches are the only decoded bytes that share the frame's memory, so keeping another field never keeps a frame alive.
// A null field decodes as empty.
struct Records {
    Bytes bytes{};
};

// The batches are the concatenation of the parts, which may end anywhere. Decoding yields at most one part.
struct RecordSlices {
    std::vector<Bytes> parts{};
};

struct TopicPartitions {
    std::string topic{};
    std::vector<std::int32_t> partitions{};
    MR_WALK {
        MR_FIELD(topic);
        MR_FIELD(partitions);
    }
};

}  // namespace millrace::kafka
