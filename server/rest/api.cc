// SPDX-License-Identifier: Apache-2.0
#include "server/rest/api.h"

#include <algorithm>
#include <map>
#include <set>
#include <utility>

#include "common/base/lines.h"
#include "common/base/text.h"
#include "common/base/text_file.h"
#include "common/model/topic.h"
#include "common/runtime/with_network.h"
#include "common/telemetry/audit.h"
#include "controller/workflow/steps.h"
#include "server/console/pages.h"
#include "server/frontend/job_network.h"
#include "server/rest/admission.h"
#include "server/rest/body_form.h"
#include "server/rest/origin.h"
#include "server/rest/registry_routes.h"
#include "server/rest/routes.h"
#include "server/rest/transfer.h"
#include "server/security/http_guard.h"

namespace millrace::server::rest {
namespace {

Lane lane_of(const Match& match) {
    if (match.handle == append_events || match.handle == create_writer || match.handle == settle_records)
        return Lane::kAppends;
    return match.handle == follow_stream || match.handle == take_records ? Lane::kFollowers : Lane::kOther;
}

bool moves_events(const Match& match) {
    return lane_of(match) != Lane::kOther || match.handle == read_page || match.handle == get_event;
}

// These routes can scale a stream, which waits for its open transactions.
bool waits_for_transactions(const Match& match) {
    return match.handle == set_partitions || match.handle == scale_stream || match.handle == update_stream ||
           match.handle == update_policies;
}

// The memory for a large sample of events or entries, which exists as bytes, as a tree and as text. Returns 0 for small
// samples and other routes, and leaves illegal parameters to the route.
std::size_t bytes_of_sample(const Match& match, const std::map<std::string, std::string>& query) {
    if (match.handle != get_older_events && match.handle != get_newest_events && match.handle != list_table_entries)
        return 0;
    const auto number = [&query](const std::string& name, std::size_t usual, std::size_t most) {
        const auto given = query.find(name);
        const std::size_t value = given == query.end() ? usual : parse_number<std::size_t>(given->second).value_or(0);
        return value > most ? 0 : value;
    };
    const std::size_t shown = number("limit", 20, 100) * number("max_bytes", 4096, 65'536);
    constexpr std::size_t kUnreservedSampleBytes = 512 * 1024;
    return shown > kUnreservedSampleBytes ? 4 * shown : 0;
}

// A request from its login on.
struct Job {
    Match match;
    auth::Credentials credentials;
    std::optional<auth::Identity> caller;
    std::map<std::string, std::string> path;
    std::map<std::string, std::string> query;
    std::optional<Admission::Ticket> ticket;
    std::optional<std::string> body;
    std::string content_type;
    std::string last_event_id;
    MonotonicTime reply_by;
    const ByteStream* stream = nullptr;  // valid until the reply is set

    std::optional<HttpResponse> reply{};
    Signal replied{};

    // The first reply counts.
    void end(HttpResponse response) {
        if (!reply) reply = std::move(response);
        replied.notify_all();
    }
};

// Makes a job's controller calls with its caller's credentials.
class JobChannel final : public rpc::Channel {
public:
    JobChannel(LocalCalls& calls, const Job& job) : calls_{calls}, job_{job} {}

    Task<Result<std::string>> call(std::string method, std::string body, Deadline, rpc::Metadata metadata) override {
        if (job_.reply) co_return Error{ErrorCode::kClosed, "the HTTP request has ended"};
        metadata["authorization"] = job_.credentials.authorization;
        rpc::Request request{std::move(method),
                             std::move(body),
                             std::move(metadata),
                             job_.credentials.peer,
                             job_.credentials.certificate_name,
                             job_.credentials.certificate_is_own};
        co_return co_await calls_.call(std::move(request));
    }
    Task<void> close() override { co_return; }

private:
    LocalCalls& calls_;
    const Job& job_;
};

// The streams of reader groups and watermarks keep their names, whatever topics exist.
bool may_name_topic(std::string_view name) {
    return name.find('_') != name.npos && check_topic_name(name) && !name.starts_with("_RG") &&
           !name.starts_with("_MARK");
}

// Replaces a topic's exact name with that of its stream. A typing error must not reach the stream that has '.' there.
Task<Result<void>> resolve_topic(Call& call) {
    const std::string name = call.path.at("stream");
    const auto kind = co_await call.client.controller.kind({call.scope(), stream_of_topic(name)});
    if (kind && kind->topic == name) call.path["stream"] = stream_of_topic(name);
    if (check_internal_name("stream", call.path.at("stream"))) co_return ok();
    if (!kind && !kind.error().is(ErrorCode::kNotFound)) co_return kind.error();
    co_return bad_input("only a topic's name may have _, and no topic has the name '" + name + "'");
}

// Returns the scope whose shares and limits the job uses, or "". A stranger cannot spend them.
std::string scope_to_charge(const Job& job) {
    std::string scope = header_of(job.path.contains("scope") ? job.path : job.query, "scope");
    if (!check_internal_name("scope", scope)) return "";
    if (!job.caller) return scope;
    std::string stream = header_of(job.path, "stream");
    if (may_name_topic(stream)) stream = stream_of_topic(stream);
    const Permission held = job.caller->permission_on(auth::stream_resource(scope, stream), auth::Spelling::kEither);
    // A reader's appends would hold the writers' places until their bodies have arrived.
    if (job.match.handle == append_events) return includes(held, Permission::kAppend) ? scope : "";
    if (job.caller->may(Permission::kRead, auth::scope_resource(scope))) return scope;
    return !stream.empty() && includes(held, Permission::kDescribe) ? scope : "";
}

Result<void> decode_target(Job& job, const std::string& query) {
    for (const auto& [name, encoded] : job.match.names) {
        MR_TRY(job.path[name], url_decoded(encoded));
        // The registry has rules and error codes of its own for these. Ids and users have freer names.
        if (name == "subject" || name == "version" || name == "id" || name == "user") continue;
        if (name == "stream" && may_name_topic(job.path[name])) continue;
        MR_TRY_VOID(check_internal_name(name, job.path[name]));
    }
    MR_TRY(job.query, parse_query(query));
    if (!job.match.skips_unknown) MR_TRY_VOID(check_query(job.query, job.match.parameters));
    // This parameter only filters lists.
    if (const auto filter = job.query.find("stream"); filter != job.query.end()) {
        const std::size_t begin = filter->second.find('/') + 1;
        if (const std::string name = filter->second.substr(begin); may_name_topic(name))
            filter->second.replace(begin, name.size(), stream_of_topic(name));
    }
    return ok();
}

// Errors: kInvalidArgument, and kUnsupported for status 415.
Result<Body> read_json_body(const Match& match, const std::string& content_type, const std::string& bytes) {
    MR_TRY(const std::string text, decode_text(bytes));
    // Clients send one of these where a route takes no fields.
    const bool is_absent = trimmed(text).empty() || trimmed(text) == "null";
    if (is_absent && match.fields.empty() && !match.skips_unknown) return Result<Body>{Body{}};
    // A byte order mark overrides the charset in the header.
    MR_TRY_VOID(check_reading(is_utf16(bytes) ? "" : content_type, text, Reading::kJson));
    Result<Body> body = parse_body(text);
    if (body && !match.skips_unknown) MR_TRY_VOID(check_fields(*body, "the body", match.fields));
    return body;
}

HttpResponse with_safe_headers(HttpResponse response) {
    response.headers.emplace_back("X-Content-Type-Options", "nosniff");
    response.headers.emplace_back("Cache-Control", "no-store");
    response.headers.emplace_back("Cross-Origin-Resource-Policy", "same-origin");
    return response;
}

HttpResponse wrong_method(const std::string& allowed) {
    HttpResponse response = error_reply(405, "this path takes only " + allowed);
    response.headers.emplace_back("Allow", allowed);
    return response;
}

bool is_json_type(const std::string& content_type) {
    const std::string type = lower_case(content_type.substr(0, content_type.find_first_of("; \t")));
    return type == "application/json" || type == "application/vnd.schemaregistry.v1+json" ||
           type == "application/vnd.schemaregistry+json";
}

class Api final : public telemetry::HttpService {
public:
    Api(Runtime runtime, LocalCalls& calls, ApiOptions options)
        : runtime_{runtime}, calls_{calls}, options_{std::move(options)} {}

    bool serves(std::string_view path) const override { return is_api_path(path) || console_page(path).has_value(); }

    Task<HttpResponse> answer(telemetry::HttpCall& call) override {
        if (std::optional<HttpResponse> page = console_page(call.request.path)) {
            const bool reads = call.method == "GET" || call.method == "HEAD";
            co_return with_safe_headers(reads ? std::move(*page) : wrong_method("GET, HEAD"));
        }
        Match match = route_of(call);
        const bool is_transfer = moves_events(match);
        const bool is_shared = is_transfer && is_listed_origin(call.headers, options_.origins);
        const bool resumes = match.handle == follow_stream && call.headers.contains("last-event-id");
        // An EventSource cannot set headers.
        if (match.handle == follow_stream && call.request.authorization.empty()) {
            const auto query = parse_query(call.query);
            if (query && !header_of(*query, "access_token").empty())
                call.request.authorization = "Bearer " + query->at("access_token");
        }
        HttpResponse response = co_await answer_route(call, std::move(match), is_shared);
        if (resumes) response = keep_event_source_trying(std::move(response), call.headers.at("last-event-id"));
        if (is_shared) share_with_origin(response, call.headers);
        response.keep_alive = (is_transfer || is_registry_path(call.request.path)) && response.status != 401;
        if (is_registry_path(call.request.path)) response = in_registry_form(std::move(response), call);
        // A browser shows its own dialog for a Basic challenge, even to a page that has a form or a token.
        if (response.status == 401) {
            const bool has_token = lower_case(call.request.authorization.substr(0, 7)) == "bearer ";
            add_challenges(response, !has_token && !call.headers.contains("x-requested-with"));
        }
        response.headers.emplace_back("Content-Security-Policy", "default-src 'none'; frame-ancestors 'none'");
        co_return with_safe_headers(std::move(response));
    }

    std::optional<telemetry::HttpLimits> limits(std::string_view path) const override {
        if (is_registry_path(path)) return kRegistryLimits;
        // A receipt has up to 300 bytes.
        if (path.starts_with("/api/v1/queues/") && path.ends_with("/settle"))
            return telemetry::HttpLimits{24 * 1024, 512 * 1024};
        if (!path.starts_with("/api/v1/streams/")) return std::nullopt;
        // A wide stream has long positions.
        if (path.ends_with("/page") || path.ends_with("/follow")) return telemetry::HttpLimits{256 * 1024, 0};
        if (path.ends_with("/events")) return telemetry::HttpLimits{24 * 1024, events::Batch::kBytesMax};
        return std::nullopt;
    }

    HttpResponse refusal(const telemetry::HttpCall& call, int status, std::string why) const override {
        HttpResponse response = error_reply(status, why);
        if (is_registry_path(call.request.path)) response = in_registry_form(std::move(response), call);
        if (is_listed_origin(call.headers, options_.origins)) share_with_origin(response, call.headers);
        return with_safe_headers(std::move(response));
    }

    Task<void> close() override {
        gate_.shut();
        for (const auto& job : jobs_) job->end(error_reply(503, "the server stops"));
        admission_.close();
        paces_.close();
        followers_.close();
        co_await sessions_.close();
        co_await gate_.close();
    }

private:
    // A browser's OPTIONS matches the route that it asks about.
    Match route_of(const telemetry::HttpCall& call) const {
        if (call.method == "OPTIONS" && is_listed_origin(call.headers, options_.origins)) {
            Match asked = match_route(header_of(call.headers, "access-control-request-method"), call.request.path);
            if (moves_events(asked)) return asked;
        }
        return match_route(call.method == "HEAD" ? "GET" : call.method, call.request.path);
    }

    Result<void> check_browser(const Headers& headers, bool is_shared) const {
        if (!is_shared) MR_TRY_VOID(check_origin(headers));
        // A rebound name fails the certificate's check, and the browser has no credentials for it.
        if (options_.uses_tls || options_.authenticator != nullptr) return ok();
        return check_host(headers, options_.hosts);
    }

    // `call` lives in the waiting caller's frame.
    Task<HttpResponse> answer_route(telemetry::HttpCall& call, Match match, bool is_shared) {
        if (const Result<void> allowed = check_browser(call.headers, is_shared); !allowed) {
            audit::refused({.peer = call.request.stream->peer(), .action = "useFromBrowser"}, allowed.error().detail());
            co_return error_reply(allowed.error());
        }
        if (match.allowed.empty() && is_registry_path(call.request.path)) co_return no_registry_route(call);
        if (match.allowed.empty()) co_return error_reply(404, "no such route; /api/v1/openapi.yaml lists the routes");
        if (match.handle == nullptr) co_return wrong_method(match.allowed);
        if (call.method == "OPTIONS") co_return preflight_reply();
        const bool has_body = call.method == "POST" || call.method == "PUT";
        // A page of another origin can send this type only with the server's consent, which it never gets.
        if (has_body && !moves_events(match) && !is_json_type(header_of(call.headers, "content-type")) &&
            !is_generic_registry_body(call)) {
            co_return error_reply(415, "the request needs the header Content-Type: application/json");
        }
        if (gate_.closed()) co_return error_reply(503, "the server stops");
        // From here on, the limit on logins and then the shares bound the requests.
        call.step_aside();
        const auto job = std::make_shared<Job>();
        job->match = std::move(match);
        job->credentials = credentials_of(call.request);
        if (options_.authenticator != nullptr) {
            Result<auth::Identity> caller = co_await log_in(job->credentials, runtime_.clock.now() + call.time);
            if (!caller && caller.error().is(ErrorCode::kUnavailable))
                co_return error_reply(429, caller.error().detail());
            if (!caller) co_return error_reply(caller.error());
            job->caller = std::move(*caller);
        }
        if (const Result<void> decoded = decode_target(*job, call.query); !decoded)
            co_return error_reply(decoded.error());

        const std::string scope = scope_to_charge(*job);
        const std::string user{job->caller ? job->caller->name() : ""};
        // No scope has a slash in its name.
        events::Owner owner{scope.empty() ? "/" + user : scope, user};
        Admission::Ticket& ticket =
            job->ticket.emplace(admission_, std::move(owner), Pace{paces_, scope}, lane_of(job->match));
        job->body = co_await ticket.enter(call, job->match.handle == append_events);
        Result<void> held = ok();
        if (const std::size_t bytes = bytes_of_sample(job->match, job->query); job->body && bytes > 0)
            held = co_await ticket.hold_reply(bytes, runtime_.clock.now() + call.time);
        if (gate_.closed()) co_return error_reply(503, "the server stops");
        if (!job->body) co_return ticket.refusal();
        if (!held) co_return error_reply(429, held.error().detail());
        if (!has_body && job->match.skips_unknown) job->body.reset();

        job->content_type = header_of(call.headers, "content-type");
        job->last_event_id = header_of(call.headers, "last-event-id");
        job->stream = call.request.stream;
        job->reply_by = runtime_.clock.now() + call.time;
        if (job->match.handle == take_records) {
            if (const auto wait = wait_in(job->query)) job->reply_by += *wait;
        }
        if (waits_for_transactions(job->match)) job->reply_by += controller::workflow::kTransactionsWait;
        jobs_.insert(job);
        gate_.spawn(runtime_.executor, [this, job]() -> Task<void> {
            co_await (moves_events(job->match) ? supervise(*job, nullptr) : run(*job));
            jobs_.erase(job);
        });
        while (!job->reply) co_await job->replied.wait();
        co_await ticket.account_for(*job->reply, job->reply_by);
        co_return std::move(*job->reply);
    }

    // The guard checks each call again. This check makes a wrong password count as one failed attempt.
    // Strangers must not fill all places. The check of a token or of a known password does not wait, so the limit
    // spares users who have logged in. Errors: those of the authenticator.
    Task<Result<auth::Identity>> log_in(auth::Credentials credentials, MonotonicTime until) {
        const auto outcome = std::make_shared<OneShot<Result<auth::Identity>>>();
        gate_.spawn(runtime_.executor, [this, outcome, credentials]() -> Task<void> {
            outcome->set(co_await options_.authenticator->authenticate(credentials));
        });
        co_await yield();
        if (outcome->is_set() || logins_ <= options_.admitted_max / 8) {
            ++logins_;
            std::optional<Result<auth::Identity>> caller = co_await outcome->wait_until(runtime_.clock, until);
            --logins_;
            if (caller) co_return std::move(*caller);
        }
        co_return Error{ErrorCode::kUnavailable, "too many requests wait for a password check; try again"};
    }

    Task<void> run(Job& job) {
        const auto exhausted = [&job] {
            job.end(error_reply(400, "the request needs over " + std::to_string(JobNetwork::kReceivedBytesMax >> 20) +
                                         " MiB from the segment stores; ask for less, or use the command line"));
        };
        // These routes discard the bytes of their walks, and limit the rest themselves.
        const bool walks = job.match.handle == get_newest_events || job.match.handle == get_older_events;
        JobNetwork network{runtime_.network, options_.inside, walks ? std::function<void()>{} : exhausted};
        client::ClientCore client{with_network(runtime_, &network), client::Home{runtime_.executor, {}},
                                  std::make_unique<JobChannel>(calls_, job), Endpoint{"local", 0},
                                  client::Timeouts{.connect = kRetryTime, .retry = kRetryTime}};
        // Tokens go only to the cluster's own nodes.
        client.tokens.set_policy({.expected = options_.authenticator != nullptr, .may_travel = true});
        co_await supervise(job, &client);
        co_await client.close();
    }

    // Replies in time. A call that is still running keeps the job's place until it ends. A job without a client of its
    // own uses a session.
    Task<void> supervise(Job& job, client::ClientCore* client) {
        Gate work;
        work.spawn(runtime_.executor, [&]() -> Task<void> {
            Result<HttpResponse> response = co_await handle(job, client);
            job.end(response ? std::move(*response) : job.ticket->pace.reply_for(response.error()));
        });
        while (!job.reply) {
            if (co_await job.replied.wait_until(runtime_.clock, job.reply_by)) continue;
            job.end(job.ticket->pace.reply_for({ErrorCode::kTimedOut,
                                                "the request took longer than http-request-timeout-seconds allows; "
                                                "a change may still take effect"}));
        }
        if (client != nullptr) co_await client->pool.close();
        co_await work.close();
    }

    Result<Transfer> transfer_for(Job& job) {
        const Pace& pace = job.ticket->pace;
        const std::uint64_t connections = pace.limit(limits::Limit::kConnections);
        MR_TRY(events::Lease lease,
               sessions_.lease(job.credentials, job.caller, job.path.at("scope"),
                               connections == limits::kUnlimited ? std::nullopt : std::optional{connections}));
        std::function<Task<Result<auth::Identity>>()> again;
        if (job.caller && lane_of(job.match) == Lane::kFollowers) {
            again = [this, credentials = job.credentials, caller = *job.caller] {
                return options_.authenticator->check_again(credentials, caller);
            };
        }
        // The route stops a little early, so that its own error reaches the caller.
        const MonotonicTime now = runtime_.clock.now();
        const std::chrono::nanoseconds time = (job.reply_by - now) / 10 * 9;
        // Some clients half-close straight after their request, and still read the reply.
        const auto has_left = [&job, &clock = runtime_.clock, trusted_until = now + std::chrono::milliseconds{250}] {
            return job.reply || (clock.now() > trusted_until && job.stream->has_peer_ended());
        };
        return Transfer{.lease = std::move(lease),
                        .followers = followers_,
                        .pace = pace,
                        .ticket = &*job.ticket,
                        .log_in = std::move(again),
                        .body = std::exchange(job.body, std::nullopt).value_or(""),
                        .content_type = job.content_type,
                        .last_event_id = std::move(job.last_event_id),
                        .ends_at = now + time,
                        .time = time,
                        .has_client_left = has_left};
    }

    Answer handle(Job& job, client::ClientCore* client) {
        Result<Body> body{Body{}};
        if (job.body && job.match.handle != append_events)
            body = read_json_body(job.match, job.content_type, *std::exchange(job.body, std::nullopt));
        if (!body) co_return error_reply(body.error().is(ErrorCode::kUnsupported) ? 415 : 400, body.error().detail());
        std::optional<Transfer> transfer;
        if (client == nullptr) {
            MR_CO_TRY(Transfer made, transfer_for(job));
            client = &transfer.emplace(std::move(made)).lease.session.client;
        }
        Call call{.client = *client,
                  .schema_work = schema_work_,
                  .caller = std::move(job.caller),
                  .path = std::move(job.path),
                  .query = std::move(job.query),
                  .body = std::move(*body),
                  .transfer = transfer ? &*transfer : nullptr};
        call.node = options_.node.get();
        call.sampler = options_.sampler;
        call.peer = job.credentials.peer;
        if (may_name_topic(header_of(call.path, "stream"))) MR_CO_TRY_VOID(co_await resolve_topic(call));
        co_return co_await run_route(job.match, call);
    }

    const Runtime runtime_;
    LocalCalls& calls_;
    const ApiOptions options_;
    std::size_t logins_ = 0;  // the requests that await a login
    Permits schema_work_{2};
    Paces paces_{runtime_.clock, options_.limits};
    Admission admission_{runtime_, options_, schema_work_};
    std::set<std::shared_ptr<Job>> jobs_;  // those that run
    events::Sessions sessions_{
        runtime_, calls_, {options_.inside, options_.authenticator != nullptr, {kRetryTime, kRetryTime}}};
    Followers followers_{runtime_.clock, options_.followers_max, options_.memory_bytes / 4};
    Gate gate_;
};

}  // namespace

std::shared_ptr<telemetry::HttpService> make_api(Runtime runtime, LocalCalls& calls, ApiOptions options) {
    return std::make_shared<Api>(runtime, calls, std::move(options));
}

}  // namespace millrace::server::rest
