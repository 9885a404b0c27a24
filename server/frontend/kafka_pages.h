// SPDX-License-Identifier: Apache-2.0
//
// Carries a list of Kafka's groups or transactions in pages, because one message may be too small for it
// (docs/formats/kafka-groups.md).
// Thread rule: any thread.
#pragma once

#include <functional>

#include "common/base/result.h"
#include "common/runtime/task.h"
#include "proto/records/kafka_groups.pb.h"

namespace millrace::server {

bool is_paged(const records::KafkaGroupsRequest& request);

// Sorts the list, and keeps the page that the request asks for. A trouble then says if more follow.
void keep_page(records::KafkaGroups& list, const records::KafkaGroupsRequest& request);

using AskPage = std::function<Task<Result<records::KafkaGroups>>(records::KafkaGroupsRequest)>;
// Joins the request's page and all later ones. The failure of a later page becomes a trouble.
Task<Result<records::KafkaGroups>> ask_all_pages(records::KafkaGroupsRequest request, AskPage ask);

}  // namespace millrace::server
