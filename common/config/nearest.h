// SPDX-License-Identifier: Apache-2.0
//
// Helpers for error messages: display an unknown word and suggest the closest known one. Pure functions; any thread.
#pragma once

#include <cstddef>
#include <string>
#include <string_view>
#include <vector>

namespace millrace::config {

// Makes untrusted text fit on one line: keeps at most 200 bytes and replaces control characters with '?'.
std::string shown(std::string_view text);
// The number of insertions, deletions and replacements that turn `a` into `b`.
std::size_t edit_distance(std::string_view a, std::string_view b);
// Returns the known word that `word` misspells or abbreviates; empty if none is close.
std::string nearest(std::string_view word, const std::vector<std::string>& known);
// Returns " Did you mean 'x'?", or an empty string if no known word is close.
std::string hint_for(std::string_view word, const std::vector<std::string>& known);

}  // namespace millrace::config
