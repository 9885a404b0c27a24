// SPDX-License-Identifier: Apache-2.0
//
// The actions of the call kafkaGroups (docs/formats/kafka-groups.md). Constants; any thread.
#pragma once

#include <algorithm>
#include <array>
#include <optional>

#include "common/base/check.h"
#include "proto/records/kafka_groups.pb.h"

namespace millrace::proto {

struct GroupAction {
    using Request = records::KafkaGroupsRequest;
    enum Sender : std::uint8_t { kUser, kNode };
    enum Scope : std::uint8_t { kOneScope, kAnyScope };
    enum Pace : std::uint8_t { kQuick, kSlow };

    Request::Action action;
    Sender sender;  // a node may also forward a user's action
    Scope scope;    // whether the request may leave its scope empty
    Pace pace;      // chooses how long a node waits for another
    // An action that changes a group or a transaction takes its ticket from this action, and has a dry run.
    std::optional<Request::Action> ticket{};
    const char* audited = "";  // its name in the audit log

    // REQUIRES: the action is valid.
    static const GroupAction& of(const Request& request) {
        static constexpr auto kAll = std::to_array<GroupAction>({
            {Request::LIST, kUser, kAnyScope, kQuick},
            {Request::DESCRIBE, kUser, kOneScope, kQuick},
            {Request::RESET, kUser, kOneScope, kSlow, Request::TICKET, "resetKafkaGroup"},
            {Request::DELETE, kUser, kOneScope, kSlow, Request::TICKET, "deleteKafkaGroup"},
            {Request::COPY, kUser, kOneScope, kSlow, Request::TICKET},
            {Request::CREATE_SHARE, kUser, kOneScope, kSlow, Request::TICKET, "createShareGroup"},
            {Request::CONFIGURE, kUser, kOneScope, kSlow, Request::TICKET, "configureKafkaGroup"},
            {Request::RETRY, kUser, kOneScope, kSlow, Request::TICKET, "retryShareGroup"},
            {Request::REMOVE_TOPICS, kUser, kOneScope, kSlow, Request::TICKET, "removeShareTopics"},
            {Request::TICKET, kUser, kOneScope, kSlow},
            {Request::LIST_TRANSACTIONS, kUser, kAnyScope, kQuick},
            {Request::ABORT_TRANSACTION, kUser, kOneScope, kSlow, Request::TRANSACTION_TICKET, "abortKafkaTransaction"},
            {Request::TRANSACTION_TICKET, kUser, kOneScope, kSlow},
            {Request::TERMS, kNode, kOneScope, kQuick},
            {Request::SUBSCRIBERS, kNode, kOneScope, kQuick},
            {Request::DROP_SCOPE, kNode, kOneScope, kSlow},
            {Request::FIND_TIME, kNode, kOneScope, kSlow},
            {Request::FIND_ENDS, kNode, kAnyScope, kSlow},
            {Request::FIND_UNENDED, kNode, kAnyScope, kQuick},
            {Request::FIND_OLD_KEYS, kNode, kAnyScope, kQuick},
            {Request::QUEUES, kNode, kAnyScope, kQuick},
            {Request::REFRESH_QUEUES, kNode, kAnyScope, kSlow},
            {Request::RETRY_QUEUES, kNode, kAnyScope, kSlow},
        });
        const auto* const row = std::ranges::find(kAll, request.action(), &GroupAction::action);
        MR_CHECK(row != kAll.end());
        return *row;
    }
};

}  // namespace millrace::proto
