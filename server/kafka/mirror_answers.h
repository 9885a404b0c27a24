// SPDX-License-Identifier: Apache-2.0
//
// Tells a mirror what Kafka's protocol has no call for: a topic's identity, the age of its records, and its stream
// readers (docs/formats/copies.md#topics). Thread rule: the session's loop.
#pragma once

#include "server/kafka/handlers.h"

namespace millrace::kafka::port {

using MirrorSettings = decltype(decltype(DescribeConfigsResponse::results)::value_type::configs);

bool is_mirror(Exchange& exchange);
void add_identity(const Topic& topic, MirrorSettings& settings);
// Adds a setting for each stream of each reader group and bookmark that the caller may see in its scope.
Task<Failure> add_readers(Exchange& exchange, MirrorSettings& settings);

bool asks_by_age(Exchange& exchange, const ListOffsetsRequest& request);
Task<ListOffsetsResponse> list_by_age(Exchange& exchange, ListOffsetsRequest request);

}  // namespace millrace::kafka::port
