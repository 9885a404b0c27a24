// SPDX-License-Identifier: Apache-2.0
//
// Converts a stream's configuration between the JSON of Pravega's REST API and the controller's protocol. Pure.
#pragma once

#include "proto/controller/controller.pb.h"
#include "server/rest/call.h"

namespace millrace::server::rest {

namespace pb = io::pravega::controller::stream::api::grpc::v1;

pb::StreamInfo stream_info(const StreamName& stream);
// The client library's StreamConfig has no tags, so some routes use the protocol's message. In pravega_routes.cc.
Task<Result<pb::StreamConfig>> stored_config(client::ControllerClient& controller, StreamName stream);
// Reads a CreateStreamRequest or an UpdateStreamRequest. The JSON is coarser than a configuration, so what the request
// repeats from the stream_property() of `present` stays exactly as it is. kInvalidArgument names the field.
Result<pb::StreamConfig> read_stream_request(const StreamName& stream, const Body& body,
                                             const pb::StreamConfig& present = {});
Json stream_property(const StreamName& stream, const pb::StreamConfig& config);

}  // namespace millrace::server::rest
