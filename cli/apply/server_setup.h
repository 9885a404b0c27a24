// SPDX-License-Identifier: Apache-2.0
//
// Reads a server's objects in the form of a file's entries. A function returns nothing if the object does not exist.
#pragma once

#include <map>
#include <optional>
#include <string>
#include <vector>

#include "cli/apply/scope_file.h"

namespace millrace::cli {

// Turns kNotFound into nothing.
template <class T>
Result<std::optional<T>> if_present(Result<T> result) {
    if (result) return std::optional{std::move(*result)};
    if (result.error().is(ErrorCode::kNotFound)) return std::optional<T>{};
    return result.error();
}

struct FoundStream {
    StreamSetup setup;
    std::int32_t segments = 0;  // the current ones; 0 if it is sealed
};
Result<std::optional<FoundStream>> find_stream(Client& client, const StreamName& name);

// Spares the calls for each stream of the scopes that it has loaded.
class ServerStreams {
public:
    explicit ServerStreams(Client& client) : client_{client} {}

    // Makes two calls for each page of streams, and returns the sorted names.
    Result<std::vector<std::string>> load(const std::string& scope);
    Result<std::optional<FoundStream>> find(const StreamName& name) const;

private:
    Client& client_;
    // The pages lack a damaged stream, and from a server of 0.7 all of them. Those have no value here.
    std::map<std::string, std::map<std::string, std::optional<FoundStream>>> scopes_;
};

Result<std::optional<GroupSetup>> find_group(Client& client, const GroupName& name);

struct FoundQueue {
    QueueSetup setup;
    records::KafkaGroup group;  // it may also be a consumer group, or have only settings
};
Result<std::optional<FoundQueue>> find_queue(const CommandLine& line, const std::string& scope, const std::string& id);

Result<std::optional<TableSetup>> find_table(Client& client, const TableName& name);

}  // namespace millrace::cli
