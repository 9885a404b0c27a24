// SPDX-License-Identifier: Apache-2.0
#include "server/security/key_download.h"

#include <memory>

#include "common/http/client/http_client.h"
#include "common/runtime/asio/thread_pool.h"
#include "server/os/secret_files.h"

namespace millrace::server {
namespace {

constexpr std::chrono::seconds kDownloadLimit{15};

class KeyDownload {
public:
    KeyDownload(const SecuritySettings& settings, Clock& clock, bool is_local)
        : clock_{clock},
          url_{*settings.jwt_keys_url},
          authorities_{settings.jwt_keys_ca->text},
          token_file_{settings.jwt_keys_token_file->text},
          is_local_{is_local} {}

    Task<Result<std::string>> fetch() {
        // A new client has its own time limit, and reads renewed authorities.
        http_ = std::make_shared<web::Http>(clock_, authorities_, "jwt-keys-ca");
        http_->give_up_after(kDownloadLimit);
        return run_blocking(thread_, [this, http = http_] { return download(*http); });
    }

    void cancel() {
        if (http_) http_->give_up_after({});
    }

private:
    Result<std::string> download(web::Http& http) const {
        web::HttpRequest request{.url = url_, .reply_bytes_max = auth::kMaxKeyFileBytes, .may_use_proxy = !is_local_};
        if (!token_file_.empty()) {
            // Kubernetes replaces the token every hour.
            MR_TRY(const std::string token, secrets::read_password(token_file_));
            request.headers["authorization"] = "Bearer " + token;
        }
        const Result<web::HttpReply> reply = http.send(request);
        if (!reply && reply.error().is(ErrorCode::kClosed))
            return Error{ErrorCode::kTimedOut, "no whole answer within 15 s"};
        if (!reply) return reply.error();
        if (reply->succeeded()) return std::string{as_text(reply->body.view())};
        std::string why = "the provider answered with status " + std::to_string(reply->status);
        if (const std::string other = reply->header("location"); !other.empty())
            why += "; the server follows no redirect, so name " + web::quotable(other);
        if (reply->status == 401 || reply->status == 403) why += "; check jwt-keys-token-file";
        return Error{ErrorCode::kUnavailable, why};
    }

    Clock& clock_;
    const std::string url_;
    const std::string authorities_;
    const std::string token_file_;
    const bool is_local_;
    std::shared_ptr<web::Http> http_;
    ThreadPool thread_{"mr-jwt-keys", 1};
};

}  // namespace

Result<auth::KeySource> key_source_of(const SecuritySettings& settings, Clock& clock) {
    auto url = web::Url::parse(*settings.jwt_keys_url);
    if (!url) return std::move(url).error().while_doing("jwt-keys-url");
    const bool is_local = web::is_loopback(url->host);
    if (url->scheme != "https" && !is_local) {
        return Error{ErrorCode::kInvalidArgument,
                     "jwt-keys-url must begin with https://, because a forged key lets anybody log in"};
    }
    const auto download = std::make_shared<KeyDownload>(settings, clock, is_local);
    return auth::KeySource{url->to_string(), [download] { return download->fetch(); },
                           [download] { download->cancel(); }, *settings.jwt_keys_refresh};
}

}  // namespace millrace::server
