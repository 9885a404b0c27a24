// SPDX-License-Identifier: Apache-2.0
//
// Converts between protocol messages and internal values. Pure; any thread.
#pragma once

#include "controller/stream/epoch.h"
#include "proto/controller/controller.pb.h"
#include "proto/records/controller.pb.h"

namespace millrace::controller::service {

namespace pb = io::pravega::controller::stream::api::grpc::v1;

// Accepts user names and the clients' internal names, which begin with '_'. kInvalidArgument quotes the bad name.
Result<StreamName> to_name(const pb::StreamInfo& info);

pb::StreamInfo to_info(const StreamName& name);
pb::SegmentId to_id(const StreamName& name, SegmentId id);
pb::SegmentRange to_range(const StreamName& name, const stream::Segment& segment);

// Sorts the cut by segment, without validating it.
records::StreamCutRecord to_cut(const google::protobuf::Map<std::int64_t, std::int64_t>& cut);

// The maximum number of segments for a stream of this name, chosen so that any list of them fits into one reply.
std::size_t max_segments(const StreamName& name);

// kInvalidArgument says what is wrong with the configuration.
Result<records::ConfigRecord> to_config(const pb::StreamConfig& config);
pb::StreamConfig from_config(const StreamName& name, const records::ConfigRecord& config);

}  // namespace millrace::controller::service
