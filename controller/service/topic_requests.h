// SPDX-License-Identifier: Apache-2.0
//
// The calls for topics share these checks and replies. Pure; any thread.
#pragma once

#include "common/base/result.h"
#include "common/model/segment_name.h"
#include "controller/service/decisions.h"
#include "controller/store/stream_store.h"
#include "proto/records/controller.pb.h"
#include "proto/records/topic_calls.pb.h"

namespace millrace::controller::service {

Result<StreamName> stream_in(const records::TopicRequest& request);
// kInUse unless the stream is the topic that the request means.
Result<void> check_is_named(const StreamName& name, const records::StreamRecord& record,
                            const records::TopicRequest& request);
// Checks that the result of a load is the topic that the request means. Errors: those of the load; kNotFound, kInUse.
Result<void> check_is_topic(const StreamName& name, const Result<store::StoredStream>& stream,
                            const records::TopicRequest& request);
records::StreamCutRecord cut_of_request(const records::TopicRequest::Cut& given);
Error topic_is_sealed(const records::StreamRecord& record);
records::Topic to_topic(const records::StreamRecord& record);

// A TopicRouting, which is empty for most streams.
std::string serialized_routing(const records::StreamRecord& record);
// A repeat gets the topic as it is.
Once once_for_topic(const records::TopicRequest& request, records::Topic& reply);

}  // namespace millrace::controller::service
