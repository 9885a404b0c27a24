// SPDX-License-Identifier: Apache-2.0
#include "server/rest/api.h"

#include <algorithm>
#include <map>
#include <set>
#include <utility>

#include "common/base/text.h"
#include "common/runtime/with_network.h"
#include "server/console/pages.h"
#include "server/frontend/job_network.h"
#include "server/rest/origin.h"
#include "server/rest/registry_routes.h"
#include "server/rest/routes.h"
#include "server/rest/transfer.h"
#include "server/security/http_guard.h"

namespace millrace::server::rest {
namespace {

// How long a request retries a busy controller or an unreachable segment store.
constexpr std::chrono::seconds kRetryTime{5};

// An append mostly waits for a sync, so many more may run than other requests.
constexpr std::size_t kAppendsMax = 1024;

// The requests of a lane share one limit. Followers limit themselves.
enum class Lane : std::uint8_t { kOther, kAppends, kFollowers };

Lane lane_of(const Match& match) {
    if (match.handle == append_events || match.handle == create_writer) return Lane::kAppends;
    return match.handle == follow_stream ? Lane::kFollowers : Lane::kOther;
}

bool moves_events(const Match& match) { return lane_of(match) != Lane::kOther || match.handle == read_page; }

// A request that has passed the checks that need no waiting.
struct Job {
    Match match;
    std::string query;
    std::optional<std::string> body;
    auth::Credentials credentials;
    MonotonicTime reply_by;
    std::string last_event_id;

    std::string user{};
    bool awaits_login = false;
    bool turned_away = false;  // has no place any more; the authenticator limits the checks that wait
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
        rpc::Request request{std::move(method), std::move(body), std::move(metadata), job_.credentials.peer,
                             job_.credentials.certificate_name};
        co_return co_await calls_.call(std::move(request));
    }
    Task<void> close() override { co_return; }

private:
    LocalCalls& calls_;
    const Job& job_;
};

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

    Task<HttpResponse> answer(telemetry::HttpCall call) override {
        if (std::optional<HttpResponse> page = console_page(call.request.path)) {
            const bool reads = call.method == "GET" || call.method == "HEAD";
            co_return with_safe_headers(reads ? std::move(*page) : wrong_method("GET, HEAD"));
        }
        Match match = route_of(call);
        const bool is_transfer = moves_events(match);
        const bool is_shared = is_transfer && is_listed_origin(call.headers, options_.origins);
        const bool resumes = match.handle == follow_stream && call.headers.contains("last-event-id");
        HttpResponse response = co_await answer_route(call, std::move(match), is_shared);
        if (resumes) response = keep_event_source_trying(std::move(response), call.headers.at("last-event-id"));
        if (is_shared) share_with_origin(response, call.headers);
        response.keep_alive = is_transfer && response.status != 401;
        if (is_registry_path(call.request.path)) response = in_registry_form(std::move(response));
        // A browser shows its own dialog for a Basic challenge, even to a page that has a form for logging in.
        if (response.status == 401) add_challenges(response, !call.headers.contains("x-requested-with"));
        response.headers.emplace_back("Content-Security-Policy", "default-src 'none'; frame-ancestors 'none'");
        co_return with_safe_headers(std::move(response));
    }

    std::optional<telemetry::HttpLimits> limits(std::string_view path) const override {
        if (!path.starts_with("/api/v1/streams/")) return std::nullopt;
        // A wide stream has long positions.
        if (path.ends_with("/page") || path.ends_with("/follow")) return telemetry::HttpLimits{256 * 1024, 0};
        if (path.ends_with("/events")) return telemetry::HttpLimits{24 * 1024, events::Batch::kBytesMax};
        return std::nullopt;
    }

    HttpResponse refusal(const telemetry::HttpCall& call, int status, std::string why) const override {
        HttpResponse response = error_reply(status, why);
        if (is_listed_origin(call.headers, options_.origins)) share_with_origin(response, call.headers);
        return with_safe_headers(std::move(response));
    }

    Task<void> close() override {
        gate_.shut();
        for (const auto& [lane, jobs] : jobs_) {
            for (const auto& job : jobs) job->end(error_reply(503, "the server stops"));
        }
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
        return check_host(headers, options_.advertised);
    }

    // `call` lives in the waiting caller's frame.
    Task<HttpResponse> answer_route(telemetry::HttpCall& call, Match match, bool is_shared) {
        if (const Result<void> allowed = check_browser(call.headers, is_shared); !allowed)
            co_return error_reply(allowed.error());
        if (match.allowed.empty()) co_return error_reply(404, "no such route; /api/v1/openapi.yaml lists the routes");
        if (match.handle == nullptr) co_return wrong_method(match.allowed);
        if (call.method == "OPTIONS") co_return preflight_reply();
        const bool has_body = call.method == "POST" || call.method == "PUT";
        // A page of another origin can send this type only with the server's consent, which it never gets.
        if (has_body && !moves_events(match) && !is_json_type(header_of(call.headers, "content-type"))) {
            co_return error_reply(415, "the request needs the header Content-Type: application/json");
        }
        if (gate_.closed()) co_return error_reply(503, "the server stops");
        const Lane lane = lane_of(match);
        std::set<std::shared_ptr<Job>>& jobs = jobs_[lane];
        if (lane != Lane::kFollowers) {
            const auto placed = std::ranges::count_if(jobs, [](const auto& other) { return !other->turned_away; });
            if (static_cast<std::size_t>(placed) >= limit_of(lane)) co_return too_many(limit_of(lane), "", lane);
        }
        if (lane != Lane::kOther) call.step_aside();

        const auto job = std::make_shared<Job>();
        job->match = std::move(match);
        job->query = std::move(call.query);
        if (has_body) job->body = std::move(call.body);
        job->credentials = credentials_of(call.request);
        job->reply_by = call.ends_at;
        job->last_event_id = header_of(call.headers, "last-event-id");
        // An EventSource cannot set headers.
        if (lane == Lane::kFollowers && job->credentials.authorization.empty()) {
            const auto query = parse_query(job->query);
            if (query && query->contains("access_token"))
                job->credentials.authorization = "Bearer " + query->at("access_token");
        }
        jobs.insert(job);
        gate_.spawn(runtime_.executor, [this, job, &jobs]() -> Task<void> {
            co_await (moves_events(job->match) ? supervise(*job, nullptr) : run(*job));
            jobs.erase(job);
        });
        while (!job->reply) co_await job->replied.wait();
        co_return std::move(*job->reply);
    }

    std::size_t limit_of(Lane lane) const { return lane == Lane::kAppends ? kAppendsMax : options_.requests_max; }

    static HttpResponse too_many(std::size_t limit, const std::string& whose, Lane lane = Lane::kOther) {
        if (lane == Lane::kAppends) {
            return error_reply(429, "the server runs at most " + std::to_string(limit) + " appends" + whose +
                                        " at once; try again, or send batches");
        }
        return error_reply(429, "the server runs at most " + std::to_string(limit) + " requests" + whose +
                                    " at once; try again, or raise http-connections-max");
    }

    // Strangers must not fill all places. The check of a token or of a known password does not wait, so this spares
    // users who have logged in.
    void limit_logins(Job& job) {
        const std::size_t share = (options_.requests_max + 2) / 3;
        if (logins_ < share) {
            job.awaits_login = true;
            ++logins_;
            return;
        }
        job.turned_away = true;
        job.body.reset();
        job.end(too_many(share, " that wait for a password check"));
    }

    Task<void> run(Job& job) {
        const auto exhausted = [&job] {
            job.end(error_reply(400, "the request needs over " + std::to_string(JobNetwork::kReceivedBytesMax >> 20) +
                                         " MiB from the segment stores; ask for less, or use the command line"));
        };
        JobNetwork network{runtime_.network, options_.inside, exhausted};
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
            job.end(response ? std::move(*response) : error_reply(response.error()));
        });
        if (options_.authenticator != nullptr) {
            co_await yield();
            if (job.user.empty() && !job.reply) limit_logins(job);
        }
        while (!job.reply) {
            if (co_await job.replied.wait_until(runtime_.clock, job.reply_by)) continue;
            job.end(error_reply(504,
                                "the request took longer than http-request-timeout-seconds allows; "
                                "a change may still take effect"));
        }
        if (client != nullptr) co_await client->pool.close();
        co_await work.close();
    }

    Answer handle(Job& job, client::ClientCore* client) {
        std::optional<auth::Identity> identity;
        // The guard checks each call again. This check makes a wrong password count as one failed attempt.
        if (options_.authenticator != nullptr) {
            Result<auth::Identity> caller = co_await options_.authenticator->authenticate(job.credentials);
            if (std::exchange(job.awaits_login, false)) --logins_;
            if (job.reply) co_return Error{ErrorCode::kClosed, "the HTTP request has ended"};
            if (!caller && caller.error().is(ErrorCode::kUnavailable))
                co_return error_reply(429, caller.error().detail());
            MR_CO_TRY(identity, std::move(caller));
            const std::string user{identity->name()};
            if (const Lane lane = lane_of(job.match); lane != Lane::kFollowers) {
                const std::size_t share = (2 * limit_of(lane) + 2) / 3;
                const auto running =
                    std::ranges::count_if(jobs_[lane], [&](const auto& other) { return other->user == user; });
                if (static_cast<std::size_t>(running) >= share) co_return too_many(share, " of one user", lane);
            }
            job.user = user;
        }
        std::map<std::string, std::string> path;
        for (const auto& [name, encoded] : job.match.names) {
            MR_CO_TRY(path[name], percent_decoded(encoded));
            // The registry has rules and error codes of its own for these.
            if (name == "subject" || name == "version" || name == "id") continue;
            MR_CO_TRY_VOID(check_internal_name(name, path[name]));
        }
        std::optional<Transfer> transfer;
        if (client == nullptr) {
            MR_CO_TRY(events::Lease lease, sessions_.lease(job.credentials, path.at("scope")));
            client = &lease.session.client;
            // The route stops a little early, so that its own error reaches the caller.
            const MonotonicTime ends_at = job.reply_by - (job.reply_by - runtime_.clock.now()) / 10;
            transfer.emplace(Transfer{std::move(lease), followers_, batches_,
                                      std::exchange(job.body, std::nullopt).value_or(""), job.last_event_id, ends_at});
        }
        Call call{.client = *client,
                  .schema_work = schema_work_,
                  .caller = std::move(identity),
                  .path = std::move(path),
                  .query = {},
                  .body = {},
                  .transfer = transfer ? &*transfer : nullptr};
        call.node = options_.node.get();
        MR_CO_TRY(call.query, parse_query(job.query));
        if (job.body) {
            MR_CO_TRY(call.body, parse_body(*job.body));
        }
        co_return co_await job.match.handle(call);
    }

    const Runtime runtime_;
    LocalCalls& calls_;
    const ApiOptions options_;
    std::map<Lane, std::set<std::shared_ptr<Job>>> jobs_;
    std::size_t logins_ = 0;  // the jobs that await a login
    Permits schema_work_{2};
    events::Sessions sessions_{
        runtime_, calls_, {options_.inside, options_.authenticator != nullptr, {kRetryTime, kRetryTime}}};
    Followers followers_{runtime_.clock, options_.followers_max};
    MemoryBudget batches_{128 * 1024 * 1024};
    Gate gate_;
};

}  // namespace

std::shared_ptr<telemetry::HttpService> make_api(Runtime runtime, LocalCalls& calls, ApiOptions options) {
    return std::make_shared<Api>(runtime, calls, std::move(options));
}

}  // namespace millrace::server::rest
