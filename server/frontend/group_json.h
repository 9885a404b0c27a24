// SPDX-License-Identifier: Apache-2.0
//
// Describes a reader group in JSON, for the command line and the REST API. Pure.
#pragma once

#include <string>

#include <nlohmann/json_fwd.hpp>

#include "client/group/frontier.h"
#include "millrace/reader_group.h"

namespace millrace::server {

struct SegmentLag {
    StreamName stream;
    client::group::UnreadPart part;
    std::optional<std::int64_t> oldest_ms{};  // when the first unread event was stored; empty if none is, or unknown
};
nlohmann::ordered_json to_json(const std::vector<SegmentLag>& lags);

// The number of segments at the group's position, or the most key ranges. More readers would stay idle, however wide
// the streams are now.
std::size_t usable_readers(const GroupDescription& group);

// The table with the states of the group's workers, as SCOPE/TABLE; empty if there is none.
std::string table_of(const GroupDescription& group);
bool has_key_ranges(const GroupDescription& group);
// "0.25-0.5", rounded.
std::string spell_keys(KeyRange keys);

std::string group_as_json(const GroupName& name, const GroupDescription& group);

}  // namespace millrace::server
