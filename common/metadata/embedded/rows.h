// SPDX-License-Identifier: Apache-2.0
//
// Encodes the rows of the embedded store (docs/formats/metadata-store.md). All paths must be valid. Pure; any thread.
#pragma once

#include <string>
#include <string_view>

#include "common/metadata/metadata_store.h"

namespace millrace::metadata::embedded {

inline constexpr std::string_view kFormatKey = "f";
inline constexpr std::string_view kFormatValue = "1";
// The id of the last change.
inline constexpr std::string_view kPositionKey = "c";
inline constexpr std::string_view kEphemeralPrefix = "e";

// The key of a node's stat. The keys of a node's children form one range, sorted by name.
std::string stat_key(std::string_view path);
std::string children_prefix(std::string_view parent);
// The key of a node's value.
std::string value_key(std::string_view path);
// The key of the empty row that marks a node as ephemeral.
std::string ephemeral_key(std::string_view path);

std::string encode_stat(const Stat& stat);
// kCorrupt: the row is malformed.
Result<Stat> decode_stat(std::string_view path, std::string_view row);
std::string encode_position(ChangeId id);
Result<ChangeId> decode_position(std::string_view row);

}  // namespace millrace::metadata::embedded
