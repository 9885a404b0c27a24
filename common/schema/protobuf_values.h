// SPDX-License-Identifier: Apache-2.0
//
// Converts between Protobuf messages and JSON. The library's own conversion prints 64-bit numbers as strings, which SQL
// cannot add up, and has no limit on its memory. Any thread.
#pragma once

#include <string>
#include <string_view>

#include <google/protobuf/descriptor.h>
#include <google/protobuf/descriptor.pb.h>
#include <google/protobuf/message.h>

#include "common/schema/scalars.h"
#include "common/schema/schema.h"

namespace millrace::schema::protobuf {

namespace gpb = google::protobuf;

struct Codec {
    // Both append to `out`. encode() refuses a value that decode() could not print in both dialects.
    // `ignored` is null, or a member of the value that names no field.
    Result<void> encode(const gpb::Descriptor& type, const Json& value, const Json* ignored, std::string& out) const;
    Result<void> decode(const gpb::Descriptor& type, std::string_view bytes, std::string& out) const;

    // Returns the type that the URL of an Any names, or null.
    const gpb::Descriptor* packed_type(std::string_view url) const;

    const gpb::DescriptorPool& pool;
    gpb::MessageFactory& factory;
    Dialect dialect;
    bool prints_unknown = false;
};

// The member that holds the fields which a message's schema lacks, as Base64 of their bytes.
inline constexpr std::string_view kUnknownMember = "@unknown";

// Two bytes can stand for a message with all its fields, so a byte gets eight times the usual work.
constexpr std::size_t message_steps_for(std::size_t bytes) { return steps_for(8 * bytes); }
// A message takes memory for all its fields, even if it is empty.
inline bool pay_for(const gpb::Descriptor& type, Walk& walk) {
    return walk.spend(32 + 8 * static_cast<std::size_t>(type.field_count()));
}

// The types that have their own form in Protobuf's JSON.
enum class WellKnown : std::uint8_t { kNo, kWrapper, kTimestamp, kDuration, kFieldMask, kAny, kStruct, kList, kValue };
WellKnown well_known(const gpb::Descriptor& type);
inline bool is_null_value(const gpb::FieldDescriptor& field) {
    return field.enum_type() != nullptr && field.enum_type()->file()->name() == "google/protobuf/struct.proto";
}

// Protobuf allows a Duration of 10,000 years.
inline constexpr std::int64_t kDurationSecondsMax = 315'576'000'000;

}  // namespace millrace::schema::protobuf
