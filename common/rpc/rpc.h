// SPDX-License-Identifier: Apache-2.0
//
// An interface for unary calls with a method name and serialized messages. gRPC implements it (rpc/grpc); nothing else
// sees gRPC's headers. Handlers and replies run on our executor, never on the library's threads.
#pragma once

#include <cstddef>
#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <string>

#include "common/base/result.h"
#include "common/runtime/deadline.h"
#include "common/runtime/network.h"
#include "common/runtime/task.h"

namespace millrace::rpc {

// Maximum size of a request or reply. All existing clients use this limit.
inline constexpr std::size_t kMaxMessageBytes = 4 * 1024 * 1024;

// Limits on a server's concurrent calls and on the total size of their requests. Further calls fail with kNoSpace.
inline constexpr std::size_t kMaxRunningCalls = 4096;
inline constexpr std::size_t kMaxRunningBytes = 64 * 1024 * 1024;

// Limit on a call's metadata: keys, values and the protocol's overhead per pair. Every client and server accepts 8 KiB;
// the remainder is for the library's own headers.
inline constexpr std::size_t kMaxMetadataBytes = 6 * 1024;
inline constexpr std::size_t kBytesPerMetadataPair = 32;

// Limit on an error's encoded text, which also travels in a header.
inline constexpr std::size_t kMaxStatusTextBytes = 4 * 1024;

// The gRPC status codes that our services use, with gRPC's numbers.
enum class StatusCode : std::uint8_t {
    kOk = 0,
    kCancelled = 1,
    kUnknown = 2,
    kInvalidArgument = 3,
    kDeadlineExceeded = 4,
    kNotFound = 5,
    kAlreadyExists = 6,
    kPermissionDenied = 7,
    kResourceExhausted = 8,
    kFailedPrecondition = 9,
    kAborted = 10,
    kOutOfRange = 11,
    kUnimplemented = 12,
    kInternal = 13,
    kUnavailable = 14,
    kDataLoss = 15,
    kUnauthenticated = 16,
};

StatusCode to_status(ErrorCode code);
ErrorCode from_status(StatusCode code);

// Whether a call that ended with this status may have taken effect.
Fate fate_of(StatusCode code);

// Returns the status that a server sends for a handler's error: normally to_status() of its code. Returns kInternal if
// that status would imply that the call had no effect although the error's fate is unknown.
StatusCode status_of(const Error& error);

// Returns the text that a server sends for a handler's error: its detail, cut at a character boundary to fit
// kMaxStatusTextBytes once encoded. Each byte outside printable ASCII encodes as three.
std::string status_text(const Error& error);

// Request headers. Keys consist of a-z 0-9 - _ . and must not begin with "grpc-", end with "-bin" or be an HTTP header
// such as "te". Values are printable ASCII without leading or trailing spaces.
using Metadata = std::map<std::string, std::string>;

// kInvalidArgument names the key; kTooLarge beyond kMaxMetadataBytes.
Result<void> check_metadata(const Metadata& metadata);

// An error's reason and fate travel as numbers in the trailers of its status.
inline constexpr const char* kReasonKey = "millrace-reason";
inline constexpr const char* kFateKey = "millrace-fate";
Metadata trailers_of(const Error& error);
// `error` says what the status alone proves. Servers of 0.7 and of Pravega send no such trailers.
Error with_trailers(Error error, const Metadata& trailers);

struct Request {
    std::string method;  // "/package.Service/rpcName"
    std::string body;    // serialized message
    Metadata metadata;   // set by the caller; the library may add keys
    std::string peer;
    // The common name in the caller's TLS certificate, which the server has verified. Empty if the caller showed none.
    std::string certificate_name{};
    bool certificate_is_own = false;  // see tls::peer_is_own()
};

// Returns the serialized reply, or an error that becomes a status (status_of(), status_text()). A reply above
// kMaxMessageBytes becomes kTooLarge, which tells callers that the call had no effect. Therefore only read-only
// handlers may produce replies that large.
using Handler = std::function<Task<Result<std::string>>(Request)>;

class Server {
public:
    virtual ~Server() = default;

    // The listening address, with the port actually bound.
    virtual Endpoint local() const = 0;
    // Refuses new calls and gives running ones until `deadline`. Completes when all calls have ended.
    virtual Task<void> close(Deadline deadline) = 0;
};

class Channel {
public:
    virtual ~Channel() = default;

    // from_status() determines the error code; kUnavailable and kTimedOut name the endpoint. The fate is unknown unless
    // the request was certainly never sent. The checks for kTooLarge and kInvalidArgument (check_metadata()) run before
    // sending.
    virtual Task<Result<std::string>> call(std::string method, std::string body, Deadline deadline,
                                           Metadata metadata = {}) = 0;
    // Cancels outstanding calls with kCancelled, and completes when all have ended.
    virtual Task<void> close() = 0;
};

class Rpc {
public:
    virtual ~Rpc() = default;

    // `handlers` is keyed by full method name; `otherwise` answers every other method. Errors: see Network::listen().
    virtual Task<Result<std::unique_ptr<Server>>> serve(Endpoint listen, std::map<std::string, Handler> handlers,
                                                        Handler otherwise) = 0;
    // The channel connects lazily and reconnects automatically.
    virtual std::unique_ptr<Channel> channel(Endpoint target) = 0;
};

}  // namespace millrace::rpc
