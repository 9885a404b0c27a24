// SPDX-License-Identifier: Apache-2.0
//
// The names, numbers and rules that the registry shares with its clients (docs/formats/schemas.md). Pure.
#pragma once

#include <algorithm>
#include <array>
#include <cstdint>
#include <string>
#include <string_view>

#include "common/base/text.h"
#include "common/model/segment_name.h"
#include "common/schema/schema.h"

namespace millrace::schema {

inline constexpr std::int32_t kNewestVersion = -1;
// Programs of feature level 3 cannot parse a longer schema.
inline constexpr std::size_t kThirdLevelSchemaBytesMax = 128 * 1024;

// `Reply` is records::SchemaReply.
template <class Reply>
Source source_in(const Reply& reply) {
    Source source{static_cast<Format>(reply.schema().format()), reply.schema().text()};
    source.lenient = true;
    for (int i = 0; i < std::min(reply.import_names_size(), reply.import_texts_size()); ++i) {
        source.imports.push_back({reply.import_names(i), reply.import_texts(i)});
    }
    return source;
}

// The error codes of Confluent's protocol. Their first three digits are the HTTP status.
enum Refusal : std::uint32_t {
    kIncompatible = 409,
    kNoSubject = 40401,
    kNoVersion = 40402,
    kNoSchema = 40403,
    kSubjectDeleted = 40404,
    kSubjectNotDeleted = 40405,
    kVersionDeleted = 40406,
    kVersionNotDeleted = 40407,
    kNoOwnCompatibility = 40408,
    kNoOwnMode = 40409,
    kInvalidSchema = 42201,
    kInvalidVersion = 42202,
    kInvalidCompatibility = 42203,
    kInvalidMode = 42204,
    kNotPermitted = 42205,
    kReferenced = 42206,
    kInvalidSubject = 42208,
};

// The registry stores these numbers.
enum Compatibility : std::uint32_t {
    kInherited,
    kUnchecked,
    kBackward,
    kBackwardTransitive,
    kForward,
    kForwardTransitive,
    kFull,
    kFullTransitive,
};
inline constexpr std::array<std::string_view, 8> kCompatibilityNames{
    "", "NONE", "BACKWARD", "BACKWARD_TRANSITIVE", "FORWARD", "FORWARD_TRANSITIVE", "FULL", "FULL_TRANSITIVE"};

// The setting `normalize`. The registry stores the first three numbers.
enum Switch : std::uint32_t { kUnset, kOff, kOn, kRemoved };

// The registry stores these numbers. A scope's kReadOnlyOverride wins over the modes of its subjects.
enum Mode : std::uint32_t { kNoMode, kReadWrite, kImport, kReadOnly, kReadOnlyOverride };
inline constexpr std::array<std::string_view, 5> kModeNames{"READWRITE", "READWRITE", "IMPORT", "READONLY",
                                                            "READONLY_OVERRIDE"};

inline std::string mode_name(std::uint32_t mode) {
    return std::string{mode < kModeNames.size() ? kModeNames[mode] : "UNKNOWN"};
}

inline std::string compatibility_name(std::uint32_t mode) {
    return std::string{mode < kCompatibilityNames.size() ? kCompatibilityNames[mode] : "UNKNOWN"};
}

// Accepts either case, and '-' for '_'.
inline Result<Compatibility> parse_compatibility(std::string_view name) {
    std::string wanted = lower_case(name);
    std::ranges::replace(wanted, '-', '_');
    for (std::uint32_t mode = kUnchecked; mode < kCompatibilityNames.size(); ++mode) {
        if (lower_case(kCompatibilityNames[mode]) == wanted) return static_cast<Compatibility>(mode);
    }
    return invalid(shown(name) +
                   " is no compatibility: use NONE, or BACKWARD, FORWARD or FULL with or without _TRANSITIVE");
}

inline Result<void> check_subject(std::string_view subject) {
    const auto is_control = [](unsigned char c) { return c < ' ' || c == 0x7F; };
    const auto is_wide_control = [](unsigned char a, unsigned char b) { return a == 0xC2 && b < 0xA0; };
    std::string scratch;
    if (!subject.empty() && subject.size() <= 300 && append_string(scratch, subject) &&
        std::ranges::none_of(subject, is_control) &&
        std::ranges::adjacent_find(subject, is_wide_control) == subject.end()) {
        return ok();
    }
    return invalid(shown(subject) + " is no subject: use 1 to 300 bytes of UTF-8, without control characters");
}

inline std::string subject_of_stream(const std::string& stream) { return stream + "-value"; }

// Returns the stream whose permissions apply to the subject, or "" if those of the scope apply.
inline std::string stream_of_subject(std::string_view subject) {
    const std::string_view stream = subject.substr(0, subject.rfind('-'));
    const bool has_suffix = subject.ends_with("-value") || subject.ends_with("-key");
    return has_suffix && check_user_name("stream", stream) ? std::string{stream} : "";
}

}  // namespace millrace::schema
