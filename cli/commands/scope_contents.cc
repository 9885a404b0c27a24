// SPDX-License-Identifier: Apache-2.0
#include "cli/commands/scope_contents.h"

#include "cli/commands/kafka_group.h"
#include "cli/registry_call.h"

namespace millrace::cli {

Result<std::vector<std::string>> names_in_scope(const CommandLine& line, Client& client, const std::string& scope,
                                                std::string_view kind) {
    if (kind == "stream") return client.streams().list_streams(scope);
    if (kind == "group") return client.groups().list(scope);
    if (kind == "table") return client.tables().list(scope);
    std::vector<std::string> names;
    if (kind == "bookmark") {
        MR_TRY(const auto bookmarks, client.bookmarks().list(scope));
        for (const BookmarkDescription& one : bookmarks) {
            if (one.reader.empty()) names.push_back(one.name);
        }
    } else if (kind == "queue") {
        MR_TRY(const records::KafkaGroups list, list_kafka_groups(line, scope));
        if (!list.troubles().empty())
            return Error{ErrorCode::kUnavailable, "queues may be missing: " + list.troubles(0)};
        for (const records::KafkaGroup& one : list.groups()) {
            if (one.type() == "share") names.push_back(one.id());
        }
    } else {
        MR_TRY(const auto reply,
               call_registry(line, registry_request(records::SchemaRequest::LIST_SUBJECTS, scope, "")));
        for (const records::SchemaReply::Version& one : reply.versions()) names.push_back(one.subject());
    }
    return names;
}

}  // namespace millrace::cli
