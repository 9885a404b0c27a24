// SPDX-License-Identifier: Apache-2.0
//
// Measures what a command would delete or skip, and finds the readers that depend on it. Nothing here changes the
// server. A damaged object must stay deletable, so a figure that the server cannot give is reported as unknown.
#pragma once

#include <string>
#include <vector>

#include "cli/commands/confirmation.h"
#include "cli/input/stream_place.h"

namespace millrace::cli {

Result<Preview> preview_stream_deletion(const CommandLine& line, Client& client, const StreamName& stream, bool seals);
Result<Preview> preview_truncation(const CommandLine& line, Client& client, const Position& position, bool is_tail);
// A topic gets `changes`, which the server validates, and another stream gets `policy`.
Result<Preview> preview_retention(const CommandLine& line, Client& client, const StreamName& stream,
                                  const RetentionPolicy& policy, const TopicSettingChanges& changes);
Result<Preview> preview_scope_deletion(const CommandLine& line, Client& client, const std::string& scope);
Result<Preview> preview_table_deletion(Client& client, const TableName& table);
Result<Preview> preview_bookmark_deletion(Client& client, const BookmarkName& bookmark);
// "group logs/indexer, with 12 KiB unread". With `stream`, it counts only that one.
std::string group_with_lag(Client& client, const GroupName& name, const StreamName* stream = nullptr);
// The group leaves each stream that `starts` lacks.
Preview preview_reset(Client& client, const GroupName& group, const std::vector<GroupStream>& starts);

}  // namespace millrace::cli
