// SPDX-License-Identifier: Apache-2.0
//
// Blocking HTTP requests on libcurl, with time limits, reused connections, and a way to end them all.
// Thread rule: any thread, but send() and pause() never on an executor. Lifetime: outlives its calls.
#pragma once

#include <chrono>
#include <condition_variable>
#include <map>
#include <mutex>
#include <optional>
#include <string>
#include <vector>

#include "common/base/bytes.h"
#include "common/base/result.h"
#include "common/runtime/clock.h"

namespace millrace::web {

// Headers by their lower-case names, or the parameters of a query.
using Fields = std::map<std::string, std::string>;

struct Url {
    std::string scheme;  // "http" or "https"
    std::string host;
    std::string port;  // empty: the scheme's own
    std::string path;  // encoded, without a final '/'

    // kInvalidArgument, which does not repeat the text, because it may contain a password.
    static Result<Url> parse(const std::string& text);
    std::string authority() const { return port.empty() ? host : host + ":" + port; }
    std::string to_string() const { return scheme + "://" + authority() + path; }
};

// Whether the host of a Url names this machine.
bool is_loopback(const std::string& host);

struct HttpRequest {
    std::string method = "GET";
    std::string url;
    Fields headers = {};
    ByteView body = {};
    std::size_t reply_bytes_max = 4 * 1024 * 1024;
    // The request fails when no byte moves for this long.
    std::chrono::milliseconds silence_max{20'000};
    bool may_use_proxy = true;
};

struct HttpReply {
    long status = 0;
    Fields headers;
    ByteBuffer body;

    bool succeeded() const { return status >= 200 && status < 300; }
    // Empty if the reply lacks it.
    std::string header(const std::string& name) const;
};

// "Fri, 24 May 2013 00:00:00 GMT"
std::optional<WallTime> parse_http_date(const std::string& text);
// Shortens text from another machine and removes control characters, so that a message can quote it.
std::string quotable(std::string_view text);

class Http {
public:
    // `ca_bundle` is a file of trusted certificates; empty: those of the system.
    // `ca_setting` is the setting that names the file. The error about an untrusted certificate mentions it.
    Http(Clock& clock, std::string ca_bundle, std::string ca_setting);
    Http(const Http&) = delete;
    Http& operator=(const Http&) = delete;
    ~Http();

    // Any status is a reply. Errors: kUnavailable (worth a retry), kFailedPrecondition (an untrusted certificate),
    // kTooLarge (the reply), kClosed.
    Result<HttpReply> send(const HttpRequest& request);
    // Sleeps. kClosed.
    Result<void> pause(std::chrono::nanoseconds duration);
    // From `grace` after now, every call ends with kClosed, within about a second. The earliest time wins.
    void give_up_after(std::chrono::nanoseconds grace);

    Clock& clock() const { return clock_; }

private:
    struct Transfer;

    bool has_given_up();
    Result<HttpReply> perform(void* handle, const HttpRequest& request);

    Clock& clock_;
    const std::string ca_bundle_;
    const std::string ca_setting_;
    std::mutex mutex_;  // for the members below
    std::condition_variable end_moved_;
    MonotonicTime end_ = MonotonicTime::max();
    std::vector<void*> idle_;  // curl's handles, each with its open connections
};

}  // namespace millrace::web
