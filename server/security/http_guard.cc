// SPDX-License-Identifier: Apache-2.0
#include "server/security/http_guard.h"

#include <memory>
#include <utility>

#include "common/auth/authenticator.h"
#include "common/telemetry/audit.h"
#include "common/tls/network.h"

namespace millrace::server {
namespace {

using telemetry::HttpResponse;

struct PageGuard {
    auth::Authenticator& authenticator;
    std::map<std::string, telemetry::HttpServer::Handler> detailed;
    std::size_t free_checks;
};

HttpResponse refusal_page(const Error& error) {
    HttpResponse response{.status = 403, .body = error.detail() + "\n"};
    if (error.is(ErrorCode::kUnauthenticated)) {
        response.status = 401;
        add_challenges(response, true);
    } else if (error.is(ErrorCode::kUnavailable)) {
        response.status = 429;
        response.headers = {{"Retry-After", "5"}};
    }
    return response;
}

Task<Result<auth::Identity>> page_reader(PageGuard& guard, auth::Credentials credentials) {
    if (guard.free_checks == 0) co_return Error{ErrorCode::kUnavailable, "too many requests wait for a password check"};
    --guard.free_checks;
    const Result<auth::Identity> caller = co_await guard.authenticator.authenticate(std::move(credentials));
    ++guard.free_checks;
    co_return caller;
}

Task<std::optional<HttpResponse>> guard_page(std::shared_ptr<PageGuard> guard, telemetry::HttpRequest request) {
    auth::Credentials credentials = credentials_of(request);
    const auto detailed = guard->detailed.find(request.path);
    const bool is_public = detailed != guard->detailed.end();
    // A probe is not a failed attempt.
    if (is_public && credentials.authorization.empty() && credentials.certificate_name.empty()) co_return std::nullopt;
    const Result<auth::Identity> caller = co_await page_reader(*guard, credentials);
    if (is_public && caller && caller->may(Permission::kRead, auth::root_resource())) co_return detailed->second();
    if (is_public) co_return std::nullopt;
    const Result<void> allowed = caller ? check_metrics_reader(*caller, credentials.peer) : caller.error();
    if (allowed) co_return std::nullopt;
    co_return refusal_page(allowed.error());
}

}  // namespace

auth::Credentials credentials_of(const telemetry::HttpRequest& request) {
    return {request.authorization, tls::peer_name(*request.stream), request.stream->peer(),
            tls::peer_is_own(*request.stream)};
}

Result<void> check_metrics_reader(const auth::Identity& caller, const std::string& peer) {
    if (caller.may(Permission::kRead, auth::root_resource())) return ok();
    const std::string user{caller.name()};
    const std::string why = caller.why_not(Permission::kRead, auth::root_resource());
    audit::refused({.user = user, .peer = peer, .action = "readMetrics"}, why);
    return Error{ErrorCode::kPermissionDenied, why};
}

void add_challenges(HttpResponse& response, bool offers_basic) {
    if (offers_basic) response.headers.emplace_back("WWW-Authenticate", "Basic realm=\"millrace\", charset=\"UTF-8\"");
    response.headers.emplace_back("WWW-Authenticate", "Bearer realm=\"millrace\"");
}

telemetry::HttpHook guard_pages(auth::Authenticator& authenticator,
                                std::map<std::string, telemetry::HttpServer::Handler> detailed,
                                std::size_t checks_max) {
    const auto guard = std::make_shared<PageGuard>(PageGuard{authenticator, std::move(detailed), checks_max});
    return [guard](telemetry::HttpRequest request) { return guard_page(guard, std::move(request)); };
}

}  // namespace millrace::server
