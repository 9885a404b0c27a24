// SPDX-License-Identifier: Apache-2.0
#include "client/access/login.h"

#include <algorithm>
#include <exception>
#include <utility>

#include "client/access/loopback.h"
#include "common/base/base64.h"
#include "common/base/lines.h"
#include "common/runtime/permits.h"
#include "common/runtime/text_file.h"

namespace millrace::client {

namespace {

constexpr std::chrono::seconds kBearerKeptFor{1};
constexpr std::size_t kBearerBytesMax = 16 * 1024;

// Accepts a token as people save it. Errors never quote it.
Result<std::string> bearer_header(std::string_view text) {
    text = trimmed(without_byte_order_mark(text));
    if (text.starts_with("Bearer ")) text.remove_prefix(7);
    if (text.empty()) return Error{ErrorCode::kUnauthenticated, "the token is empty"};
    if (text.size() > kBearerBytesMax) return Error{ErrorCode::kUnauthenticated, "the token is longer than 16 KiB"};
    if (!std::ranges::all_of(text, [](char c) { return c > ' ' && c < 0x7f; })) {
        return Error{ErrorCode::kUnauthenticated, "a token is one word of printable ASCII characters"};
    }
    return "Bearer " + std::string{text};
}

// The value of the "authorization" header, which all channels of a client share.
class LoginHeader {
public:
    LoginHeader(Runtime runtime, ClientCredentials credentials)
        : runtime_{runtime}, credentials_{std::move(credentials)} {
        if (!is_bearer()) header_ = "Basic " + to_base64(credentials_.user + ":" + credentials_.password);
    }

    bool is_bearer() const { return credentials_.user.empty(); }
    std::string subject() const {
        if (!is_bearer()) return "as user '" + credentials_.user + "'";
        return credentials_.token ? "with a bearer token" : "with the token in '" + credentials_.token_file + "'";
    }

    // Reads a bearer token again unless it was read after `since`.
    Task<Result<std::string>> get(MonotonicTime since) {
        if (!is_bearer() || read_at_ > since) co_return header_;
        const Permits::Permit turn = co_await reading_.take();
        if (read_at_ > since) co_return header_;
        Result<std::string> text = std::string{};
        if (credentials_.token) {
            text = co_await ask_callback();
        } else {
            text = co_await load_text_file(runtime_.disk, credentials_.token_file);
        }
        if (text) text = bearer_header(*text);
        // A file may be missing or empty for a moment while its token is replaced, so the last token stays in use.
        if (!text && (header_.empty() || credentials_.token)) {
            const bool passes = text.error().is(ErrorCode::kUnavailable);
            co_return Error{passes ? ErrorCode::kUnavailable : ErrorCode::kUnauthenticated,
                            "cannot log in " + subject() + ": " + text.error().detail()};
        }
        if (text) header_ = std::move(*text);
        read_at_ = runtime_.clock.now();
        co_return header_;
    }

private:
    Task<Result<std::string>> ask_callback() {
        return run_blocking(runtime_.blocking, [this]() -> Result<std::string> {
            try {
                return credentials_.token();
            } catch (const std::exception& thrown) {
                return Error{ErrorCode::kUnauthenticated, thrown.what()};
            }
        });
    }

    Runtime runtime_;
    const ClientCredentials credentials_;
    std::string header_;
    MonotonicTime read_at_ = MonotonicTime::min();
    Permits reading_{1};
};

class LoginChannel final : public rpc::Channel {
public:
    LoginChannel(Clock& clock, std::shared_ptr<LoginHeader> login, std::unique_ptr<rpc::Channel> inner, Endpoint target,
                 bool allowed)
        : clock_{clock},
          login_{std::move(login)},
          inner_{std::move(inner)},
          target_{std::move(target)},
          allowed_{allowed} {}

    Task<Result<std::string>> call(std::string method, std::string body, Deadline deadline,
                                   rpc::Metadata metadata) override {
        if (!allowed_) {
            co_return Error{ErrorCode::kUnavailable,
                            "the client sends no credentials without TLS to " + target_.to_string()};
        }
        MR_CO_TRY(const std::string header, co_await login_->get(clock_.now() - kBearerKeptFor));
        metadata["authorization"] = header;
        auto reply = co_await inner_->call(method, body, deadline, metadata);
        if (!reply && reply.error().is(ErrorCode::kUnauthenticated) && login_->is_bearer()) {
            // The token may have expired, and been replaced, since it was read.
            MR_CO_TRY(const std::string newer, co_await login_->get(clock_.now()));
            metadata["authorization"] = newer;
            if (newer != header) reply = co_await inner_->call(std::move(method), std::move(body), deadline, metadata);
        }
        if (reply || !reply.error().is(ErrorCode::kUnauthenticated)) co_return reply;
        co_return std::move(reply).error().while_doing("cannot log in at " + target_.to_string() + " " +
                                                       login_->subject());
    }

    Task<void> close() override { return inner_->close(); }

private:
    Clock& clock_;
    const std::shared_ptr<LoginHeader> login_;
    const std::unique_ptr<rpc::Channel> inner_;
    const Endpoint target_;
    const bool allowed_;
};

class LoginRpc final : public rpc::Rpc {
public:
    LoginRpc(Runtime runtime, std::unique_ptr<rpc::Rpc> inner, ClientCredentials credentials, bool may_travel)
        : clock_{runtime.clock},
          inner_{std::move(inner)},
          login_{std::make_shared<LoginHeader>(runtime, std::move(credentials))},
          may_travel_{may_travel} {}

    Task<Result<std::unique_ptr<rpc::Server>>> serve(Endpoint listen, std::map<std::string, rpc::Handler> handlers,
                                                     rpc::Handler otherwise) override {
        return inner_->serve(std::move(listen), std::move(handlers), std::move(otherwise));
    }

    std::unique_ptr<rpc::Channel> channel(Endpoint target) override {
        return std::make_unique<LoginChannel>(clock_, login_, inner_->channel(target), target,
                                              may_travel_ || names_this_machine(target.host));
    }

private:
    Clock& clock_;
    const std::unique_ptr<rpc::Rpc> inner_;
    const std::shared_ptr<LoginHeader> login_;
    const bool may_travel_;
};

}  // namespace

Result<void> check_credentials(const ClientCredentials& credentials) {
    const auto wrong = [](const char* what) {
        return Error{ErrorCode::kInvalidArgument, std::string{"ClientOptions::credentials: "} + what};
    };
    if (credentials.user.empty() != credentials.password.empty()) return wrong("give both user and password");
    if (credentials.user.find(':') != std::string::npos) return wrong("a user's name has no ':'");
    const int kinds = !credentials.user.empty() + !credentials.token_file.empty() + (credentials.token != nullptr);
    if (kinds > 1) return wrong("give only one of user, token_file and token");
    return ok();
}

std::unique_ptr<rpc::Rpc> with_login(Runtime runtime, std::unique_ptr<rpc::Rpc> inner, ClientCredentials credentials,
                                     bool may_travel) {
    return std::make_unique<LoginRpc>(runtime, std::move(inner), std::move(credentials), may_travel);
}

}  // namespace millrace::client
