// SPDX-License-Identifier: Apache-2.0
//
// The stream manager's operations as coroutines. They call the controller, and ask segment stores for lengths.
// Thread rule: executor-confined. Lifetime: the client core outlives every call.
#pragma once

#include <chrono>
#include <map>
#include <memory>
#include <string>
#include <vector>

#include "client/client_core.h"
#include "common/wire/messages.h"
#include "millrace/stream_manager.h"

namespace millrace::client {

class StreamAdmin {
public:
    explicit StreamAdmin(ClientCore& client) : client_{client} {}

    Task<Result<bool>> create_scope(std::string scope);
    Task<Result<std::vector<std::string>>> list_scopes();
    Task<Result<void>> delete_scope(std::string scope);
    Task<Result<bool>> create_stream(StreamName stream, StreamConfig config);
    Task<Result<std::vector<std::string>>> list_streams(std::string scope);
    Task<Result<StreamDescription>> describe(StreamName stream);
    Task<Result<StreamStorage>> storage(StreamName stream);
    Task<Result<std::vector<EpochDescription>>> epochs(StreamName stream, std::size_t at_most);
    Task<Result<StreamConfig>> configuration(StreamName stream);
    Task<Result<std::string>> topic_name(StreamName stream);
    Task<Result<void>> update_configuration(StreamName stream, StreamConfig config);
    Task<Result<void>> change_configuration(StreamName stream, ConfigChange change);
    Task<Result<void>> truncate(StreamName stream, Position begin);
    Task<Result<void>> scale(StreamName stream, std::vector<SegmentId> sealed, std::vector<KeyRange> ranges);
    Task<Result<void>> seal(StreamName stream);
    Task<Result<void>> remove(StreamName stream);
    Task<Result<Position>> head(StreamName stream);
    Task<Result<Position>> tail(StreamName stream);
    Task<Result<Position>> position_at(StreamName stream, std::chrono::system_clock::time_point time);
    // Checks an application's position against the stream and converts it to the protocol's stream cut. Errors begin
    // with `what`.
    Task<Result<std::map<SegmentId, std::int64_t>>> checked_cut(std::string what, StreamName stream, Position position);

private:
    // Queries several segments at a time. The results are in the order of `segments`.
    Task<Result<std::vector<wire::StreamSegmentInfo>>> segment_infos(StreamName stream,
                                                                     std::vector<SegmentId> segments);
    // The current segments, or the last ones of a sealed stream.
    Task<Result<std::vector<SegmentId>>> newest_segments(StreamName stream);
    // Waits up to the connect timeout until `replaced` is no longer among the stream's newest segments.
    Task<Result<std::vector<SegmentId>>> segments_after_scale(StreamName stream, SegmentId replaced);
    // The newest epoch that has segments.
    Task<Result<StreamEpoch>> newest_epoch(StreamName stream);
    // The segments of the last epoch, even if the stream is sealed.
    Task<Result<std::vector<SegmentId>>> last_segments(StreamName stream);

    ClientCore& client_;
};

// Creates the public, blocking stream manager.
std::unique_ptr<StreamManager> make_stream_manager(ClientCore& client);

// kInvalidArgument names the field that is out of range.
Result<void> check_config(const StreamConfig& config);

// Joins adjacent ranges, so that callers can compare the keys that two sets cover. Adjacent bounds must be
// bit-identical.
Result<std::vector<KeyRange>> merged_ranges(std::vector<KeyRange> ranges);

}  // namespace millrace::client
