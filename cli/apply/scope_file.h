// SPDX-License-Identifier: Apache-2.0
//
// The set-up of a scope, as `millrace apply` reads it from a file and `millrace export` from a server
// (docs/use/apply.md). An entry's `place` is its FILE:LINE.
#pragma once

#include <map>
#include <set>
#include <string>
#include <vector>

#include "cli/command.h"
#include "cli/input/stream_place.h"
#include "common/model/topic_settings.h"
#include "proto/records/kafka_groups.pb.h"
#include "proto/records/schemas.pb.h"

namespace millrace::cli {

struct StreamSetup {
    std::string place;
    StreamName name;
    StreamConfig config{};  // a topic has its retention in `settings` instead
    std::string topic{};    // its exact name; empty for another stream, which lacks the members below
    std::int32_t partitions = 0;
    std::string hash{};  // empty if the file has none
    TopicSettings settings{};
};

struct GroupSetup {
    std::string place;
    GroupName name;
    GroupConfig config{};            // its streams are sorted
    StreamPlace from{};              // for a stream that is new to the group
    std::set<StreamName> deleted{};  // the group has these too, but they were deleted since
};

struct QueueSetup {
    std::string place;
    records::KafkaGroupsRequest creation{};  // its settings have their usual forms, and none is empty
    std::set<std::string> deleted{};         // the queue has the names of these topics too, which do not exist
    bool needs_letters_topic = false;        // Kafka's setting may name a topic that comes later, but our key may not
};

struct TableSetup {
    std::string place;
    TableName name;
    TableConfig config{};
};

struct SubjectSetup {
    struct Version {
        std::string place;
        // If the file has a reference's subject, its number counts that subject's list. 0 means the last version.
        records::SchemaRecord record{};
    };
    std::string place;
    std::string name;
    std::uint32_t compatibility = 0;  // 0: that of the scope
    std::vector<Version> versions{};
};

struct ScopeSetup {
    std::string place;
    std::string name;
    std::uint32_t compatibility = 0;  // 0: the file leaves it to others
    std::vector<StreamSetup> streams{};
    std::vector<GroupSetup> groups{};
    std::vector<QueueSetup> queues{};
    std::vector<TableSetup> tables{};
    std::vector<SubjectSetup> subjects{};
};

struct UserSetup {
    std::string place;
    std::string name;
    std::map<std::string, std::vector<std::string>> keys{};  // see server::user_of_keys()
    std::string password_file{};
    bool scram = false;
};

struct FileSetup {
    std::vector<ScopeSetup> scopes;
    std::vector<UserSetup> users;
};

// Starts an error with the place that caused it.
template <class T>
Result<T> at_place(const std::string& place, Result<T> result) {
    return result ? std::move(result) : Result<T>{std::move(result).error().while_doing(place)};
}

// Finds every mistake that needs no server. "-" is stdin.
Result<FileSetup> read_scope_file(const CommandLine& line, const std::string& path);

}  // namespace millrace::cli
