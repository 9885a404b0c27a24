// SPDX-License-Identifier: Apache-2.0
//
// Converts a stream's configuration between the JSON of Pravega's REST API and the controller's protocol. Pure.
#pragma once

#include "proto/controller/controller.pb.h"
#include "server/rest/call.h"

namespace millrace::server::rest {

namespace pb = io::pravega::controller::stream::api::grpc::v1;

pb::StreamInfo stream_info(const StreamName& stream);
// Reads a CreateStreamRequest or an UpdateStreamRequest. kInvalidArgument names the field.
Result<pb::StreamConfig> read_stream_request(const StreamName& stream, const Body& body);
Json stream_property(const StreamName& stream, const pb::StreamConfig& config);

}  // namespace millrace::server::rest
