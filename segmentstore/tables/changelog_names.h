// SPDX-License-Identifier: Apache-2.0
//
// The names of the internal segments that hold a container's tables (docs/formats/tables.md). Pure.
#pragma once

#include <string>
#include <string_view>

#include "common/model/store_attributes.h"
#include "segmentstore/state/operation.h"

namespace millrace::tables {

inline constexpr const char* kChangelog = "#internal table-changes";
inline constexpr std::string_view kFilePrefix = "#internal table-file-";

inline std::string file_segment(std::uint64_t number) { return std::string{kFilePrefix} + std::to_string(number); }
// Of the changelog. Its value is the number of the file segment that holds the checkpoint's manifest.
inline container::AttributeId manifest_attribute() { return {tagged_attribute("mr-table", 0).bytes}; }
// Names the manifest before that one. Its checkpoint is whole for as long as its segment exists.
inline container::AttributeId previous_manifest_attribute() { return {tagged_attribute("mr-table", 1).bytes}; }
// Repeats the manifest's progress: the low 32 bits of its offset, followed by its checksum.
inline container::AttributeId progress_attribute() { return {tagged_attribute("mr-table", 2).bytes}; }
// These two are set when a part of the changelog is lost. The tables with a higher id than the first have all their
// changes at or after the second, which is an offset where a change begins.
inline container::AttributeId lost_through_attribute() { return {tagged_attribute("mr-table", 3).bytes}; }
inline container::AttributeId resume_attribute() { return {tagged_attribute("mr-table", 4).bytes}; }

}  // namespace millrace::tables
