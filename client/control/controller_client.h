// SPDX-License-Identifier: Apache-2.0
//
// Typed controller calls. Each method turns the statuses of docs/protocol/controller.md into a Result. The Controllers
// class handles retries and failover.
// Thread rule: executor-confined. Lifetime: close() must have completed before destruction.
#pragma once

#include <cstdint>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <type_traits>
#include <vector>

#include "client/control/controllers.h"
#include "common/base/result.h"
#include "common/model/key_range.h"
#include "common/model/key_routing.h"
#include "common/model/segment_name.h"
#include "common/rpc/rpc.h"
#include "common/runtime/runtime.h"
#include "millrace/stream_config.h"

namespace millrace::client {

struct SegmentRange {
    SegmentId id;
    KeyRange range;
    bool operator==(const SegmentRange&) const = default;
};

// A segment that took over keys, together with all its predecessors.
struct Successor {
    SegmentRange segment;
    std::vector<SegmentId> predecessors;
    bool operator==(const Successor&) const = default;
};

struct StreamKind {
    StreamConfig config;
    std::string topic;  // its exact name, or empty if the stream is no topic
};

struct TopicState {
    TopicKeys keys{};
    bool converts = false;     // the stream is about to become a topic
    bool is_changing = false;  // its newest segments follow a routing that is not in force yet
};

// The protocol's StreamConfig, without the name of a stream.
std::string serialized_config(const StreamConfig& config);
Result<StreamConfig> parse_config(const std::string& serialized);

class ControllerClient {
public:
    // `rpc` outlives this object. REQUIRES: at least one address.
    ControllerClient(Runtime runtime, rpc::Rpc& rpc, std::vector<Endpoint> addresses,
                     std::chrono::nanoseconds connect_timeout);
    // One fixed controller, without failover.
    ControllerClient(Runtime runtime, std::unique_ptr<rpc::Channel> channel, Endpoint address,
                     std::chrono::nanoseconds connect_timeout);

    // Timeouts for calls that the controller answers immediately.
    CallTimeouts normally() const { return {connect_timeout_, std::chrono::nanoseconds{0}}; }
    // Timeouts for calls that wait for a workflow to finish.
    CallTimeouts for_workflow() const {
        return {.tries = connect_timeout_, .reply = std::chrono::minutes{2}, .changes = true};
    }
    // Short timeouts, for callers that do their own retries.
    CallTimeouts briefly() const;

    // Any call can fail with kUnavailable (names the addresses and the time spent), kNotFound, or the controller's own
    // error. A missing stream always yields kNotFound with its name.

    Task<Result<bool>> create_scope(std::string scope);  // false: it already existed
    Task<Result<std::vector<std::string>>> list_scopes();
    // kFailedPrecondition: the scope is not empty.
    Task<Result<void>> delete_scope(std::string scope);
    Task<Result<bool>> create_stream(StreamName stream, StreamConfig config);
    Task<Result<std::vector<std::string>>> list_streams(std::string scope);
    Task<Result<StreamConfig>> configuration(StreamName stream);
    Task<Result<StreamKind>> kind(StreamName stream, std::optional<CallTimeouts> call_timeouts = {});
    Task<Result<TopicState>> topic_state(StreamName stream, CallTimeouts call_timeouts);
    // Preserves the stored fields that StreamConfig does not cover. Errors: kSealed, kFailedPrecondition.
    Task<Result<void>> change_configuration(StreamName stream, ConfigChange edit);
    // `cut` is in protocol form: a negative offset marks a waiting segment. Errors: kSealed, kFailedPrecondition.
    Task<Result<void>> truncate(StreamName stream, std::map<SegmentId, std::int64_t> cut);
    Task<Result<void>> seal(StreamName stream);
    // kFailedPrecondition: the stream is not sealed.
    Task<Result<void>> remove(StreamName stream);
    // Returns the epoch that the scale will end. Errors: kFailedPrecondition.
    Task<Result<StreamEpoch>> start_scale(StreamName stream, std::vector<SegmentId> sealed,
                                          std::vector<KeyRange> ranges);
    // Whether the stream has moved past `epoch`.
    Task<Result<bool>> scale_done(StreamName stream, StreamEpoch epoch);

    // Sorted by key range; empty if the stream is sealed.
    Task<Result<std::vector<SegmentRange>>> current_segments(StreamName stream, CallTimeouts call_timeouts);
    // Sorted by key range. kNotFound: no such epoch or stream.
    Task<Result<std::vector<SegmentRange>>> epoch_segments(StreamName stream, StreamEpoch epoch);
    // The stream's current head, without the segments that wait for a predecessor.
    Task<Result<std::map<SegmentId, std::int64_t>>> head(StreamName stream);
    // Like head(), for a wall-clock time: the cut precedes every event stored at or after `unix_ms`.
    Task<Result<std::map<SegmentId, std::int64_t>>> segments_at(StreamName stream, std::int64_t unix_ms);
    // The segments that lie at least partly between two cuts, oldest first. kInvalidArgument: `to` lies before `from`.
    Task<Result<std::vector<SegmentId>>> segments_between(StreamName stream, std::map<SegmentId, std::int64_t> from,
                                                          std::map<SegmentId, std::int64_t> to);
    // Returns no successors if the segment is current or the stream is sealed.
    Task<Result<std::vector<Successor>>> successors(StreamName stream, SegmentId segment, CallTimeouts call_timeouts);
    // Retries only briefly, but keeps waiting while a live controller delays its reply because the segment has no
    // store.
    Task<Result<Endpoint>> segment_endpoint(StreamName stream, SegmentId segment);

    // Makes any other read-only call that returns immediately, with raw bytes as request and reply. `method` is
    // "/package.Service/name".
    Task<Result<std::string>> call(std::string method, std::string body);

    Controllers& controllers() { return controllers_; }
    bool is_dry_run() const { return controllers_.mode().is_dry_run; }
    // For a request's create_id.
    std::uint64_t new_create_id() { return runtime_.random.next(); }

    Task<void> close() { return controllers_.close(); }

private:
    // The protocol's getSegments; a `timestamp` of 0 asks for the head.
    Task<Result<std::map<SegmentId, std::int64_t>>> get_segments(StreamName stream, std::int64_t timestamp);
    // `call` is a constant of proto/controller/methods.h.
    template <class Call>
    Task<Result<typename Call::Reply>> ask(const Call& call, typename Call::Request request,
                                           CallTimeouts call_timeouts);
    // Makes a mutating call, on the stream `about` if set, and lets `judge` interpret the reply. If the call is refused
    // but an earlier attempt may have succeeded, the error says so.
    template <class Call, class Judge>
    Task<std::invoke_result_t<Judge, const typename Call::Reply&>> change(std::optional<StreamName> about,
                                                                          const Call& call,
                                                                          typename Call::Request request, Judge judge);
    template <class Call>
    Task<Result<typename Call::Reply>> ask_about(StreamName stream, const Call& call, typename Call::Request request,
                                                 CallTimeouts call_timeouts);

    Runtime runtime_;
    Controllers controllers_;
    const std::chrono::nanoseconds connect_timeout_;
};

}  // namespace millrace::client
