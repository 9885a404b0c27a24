// SPDX-License-Identifier: Apache-2.0
#include "common/http/client/http_client.h"

#include <curl/curl.h>

#include <algorithm>
#include <array>
#include <cstdlib>
#include <memory>

#include "common/base/text.h"

namespace millrace::web {

namespace {

constexpr std::chrono::milliseconds kConnectLimit{5'000};
// Ends a transfer that trickles, which the limit on silence would not.
constexpr std::chrono::milliseconds kTransferLimit{600'000};

Error given_up() { return {ErrorCode::kClosed, "the HTTP client is closing"}; }

bool has_system_bundle() { return curl_version_info(CURLVERSION_NOW)->cainfo != nullptr; }

// OpenSSL heeds this variable, but libcurl knows only the file of the system that it was built for.
std::string or_system_bundle(std::string bundle) {
    const char* const named = std::getenv("SSL_CERT_FILE");
    return bundle.empty() && named != nullptr ? named : std::move(bundle);
}

std::string part_of(CURLU* url, CURLUPart part, unsigned flags = 0) {
    char* text = nullptr;
    if (curl_url_get(url, part, &text, flags) != CURLUE_OK) return {};
    const std::string copy{text};
    curl_free(text);
    return copy;
}

}  // namespace

Result<Url> Url::parse(const std::string& text) {
    const std::unique_ptr<CURLU, void (*)(CURLU*)> url{curl_url(), curl_url_cleanup};
    const bool valid = curl_url_set(url.get(), CURLUPART_URL, text.c_str(), 0) == CURLUE_OK;
    Url parsed{part_of(url.get(), CURLUPART_SCHEME), part_of(url.get(), CURLUPART_HOST),
               part_of(url.get(), CURLUPART_PORT, CURLU_NO_DEFAULT_PORT), part_of(url.get(), CURLUPART_PATH)};
    if (!valid || (parsed.scheme != "http" && parsed.scheme != "https") || text.find('@') != text.npos) {
        return Error{ErrorCode::kInvalidArgument,
                     "it should be http://HOST[:PORT] or https://HOST[:PORT], without a user"};
    }
    while (parsed.path.ends_with('/')) parsed.path.pop_back();
    return parsed;
}

std::string HttpReply::header(const std::string& name) const {
    const auto found = headers.find(name);
    return found == headers.end() ? std::string{} : found->second;
}

std::optional<WallTime> parse_http_date(const std::string& text) {
    const std::time_t seconds = curl_getdate(text.c_str(), nullptr);
    constexpr std::time_t kYear10000 = 253'402'300'800;
    if (seconds < 0 || seconds >= kYear10000) return std::nullopt;
    return WallTime{std::chrono::seconds{seconds}};
}

bool is_loopback(const std::string& host) {
    const bool is_address = host.starts_with("127.") && host.find_first_not_of("0123456789.") == host.npos;
    return is_address || host == "localhost" || host == "[::1]";
}

std::string quotable(std::string_view text) {
    std::string shown{text.substr(0, 300)};
    std::ranges::replace_if(shown, [](unsigned char letter) { return letter < ' ' || letter > '~'; }, ' ');
    return shown;
}

// The state of one request, for curl's callbacks.
struct Http::Transfer {
    Http& http;
    const HttpRequest& request;
    MonotonicTime moved_at;
    curl_off_t moved = 0;
    HttpReply reply = {};
    std::optional<Error> ended = {};

    static std::size_t on_header(char* data, std::size_t, std::size_t size, void* self) {
        const std::string_view line{data, size};
        Fields& headers = static_cast<Transfer*>(self)->reply.headers;
        // A proxy's reply, or an interim one, may precede the real one.
        if (line.starts_with("HTTP/")) headers.clear();
        const std::size_t colon = line.find(':');
        if (colon == line.npos) return size;
        const std::string_view value = trimmed(line.substr(colon + 1));
        if (value.empty()) return size;
        headers[lower_case(line.substr(0, colon))] = value;
        constexpr std::size_t kHeadersMax = 256;
        return headers.size() > kHeadersMax ? 0 : size;
    }

    static std::size_t on_body(char* data, std::size_t, std::size_t size, void* self) {
        Transfer& transfer = *static_cast<Transfer*>(self);
        if (size > transfer.request.reply_bytes_max - transfer.reply.body.size()) {
            transfer.ended =
                Error{ErrorCode::kTooLarge, "the reply has more than the expected " +
                                                std::to_string(transfer.request.reply_bytes_max) + " bytes"};
            return 0;
        }
        if (transfer.reply.body.empty()) {
            const std::size_t announced = std::strtoull(transfer.reply.header("content-length").c_str(), nullptr, 10);
            transfer.reply.body.reserve(std::min(announced, transfer.request.reply_bytes_max));
        }
        transfer.reply.body.append(as_bytes({data, size}));
        return size;
    }

    // Curl calls this at least once a second.
    static int on_progress(void* self, curl_off_t, curl_off_t received, curl_off_t, curl_off_t sent) {
        Transfer& transfer = *static_cast<Transfer*>(self);
        const MonotonicTime now = transfer.http.clock_.now();
        if (std::exchange(transfer.moved, received + sent) != received + sent) transfer.moved_at = now;
        if (transfer.http.has_given_up()) {
            transfer.ended = given_up();
        } else if (now - transfer.moved_at > transfer.request.silence_max) {
            transfer.ended = Error{ErrorCode::kUnavailable,
                                   "no answer for " + std::to_string(transfer.request.silence_max.count()) + " ms"};
        }
        return transfer.ended ? 1 : 0;
    }
};

Http::Http(Clock& clock, std::string ca_bundle, std::string ca_setting)
    : clock_{clock}, ca_bundle_{or_system_bundle(std::move(ca_bundle))}, ca_setting_{std::move(ca_setting)} {
    static const CURLcode initialized = curl_global_init(CURL_GLOBAL_DEFAULT);
    MR_CHECK(initialized == CURLE_OK);
}

Http::~Http() {
    for (void* handle : idle_) curl_easy_cleanup(handle);
}

Result<HttpReply> Http::send(const HttpRequest& request) {
    if (has_given_up()) return given_up();
    void* handle = nullptr;
    {
        const std::lock_guard lock{mutex_};
        if (!idle_.empty()) {
            handle = idle_.back();
            idle_.pop_back();
        }
    }
    if (handle == nullptr) handle = curl_easy_init();
    MR_CHECK(handle != nullptr);
    Result<HttpReply> reply = perform(handle, request);
    // The connection may lead to a broken server behind the name, so a retry must not take it again.
    if (reply && reply->status >= 500) {
        curl_easy_cleanup(handle);
        return reply;
    }
    curl_easy_reset(handle);
    const std::lock_guard lock{mutex_};
    idle_.push_back(handle);
    return reply;
}

Result<HttpReply> Http::perform(void* handle, const HttpRequest& request) {
    // An empty value removes a header that curl would add.
    Fields fields = request.headers;
    fields.insert({{"expect", ""}, {"content-type", ""}, {"user-agent", "millrace"}});
    std::unique_ptr<curl_slist, void (*)(curl_slist*)> headers{nullptr, curl_slist_free_all};
    for (const auto& [name, value] : fields) {
        headers.reset(curl_slist_append(headers.release(), (name + (value.empty() ? ":" : ": ") + value).c_str()));
    }
    Transfer transfer{*this, request, clock_.now()};
    std::array<char, CURL_ERROR_SIZE> detail{};
    const auto set = [handle](CURLoption option, auto value) { curl_easy_setopt(handle, option, value); };
    set(CURLOPT_URL, request.url.c_str());
    set(CURLOPT_PROTOCOLS_STR, "http,https");
    set(CURLOPT_HTTP_VERSION, static_cast<long>(CURL_HTTP_VERSION_1_1));
    set(CURLOPT_HTTPHEADER, headers.get());
    set(CURLOPT_CUSTOMREQUEST, request.method.c_str());
    if (request.method == "HEAD") set(CURLOPT_NOBODY, 1L);
    if (request.method == "PUT" || request.method == "POST") {
        set(CURLOPT_POSTFIELDSIZE_LARGE, static_cast<curl_off_t>(request.body.size()));
        set(CURLOPT_POSTFIELDS, request.body.empty() ? "" : as_text(request.body).data());
    }
    if (!request.may_use_proxy) set(CURLOPT_PROXY, "");
    if (!ca_bundle_.empty()) set(CURLOPT_CAINFO, ca_bundle_.c_str());
    // With a directory of authorities, libcurl parses the whole bundle again for each connection.
    if (!ca_bundle_.empty() || has_system_bundle()) set(CURLOPT_CAPATH, static_cast<const char*>(nullptr));
    set(CURLOPT_NOSIGNAL, 1L);
    // Otherwise a request that ends early would still wait for a name server that hangs.
    set(CURLOPT_QUICK_EXIT, 1L);
    set(CURLOPT_TCP_KEEPALIVE, 1L);
    set(CURLOPT_BUFFERSIZE, 256L * 1024);
    set(CURLOPT_CONNECTTIMEOUT_MS, static_cast<long>(std::min(kConnectLimit, request.silence_max).count()));
    set(CURLOPT_TIMEOUT_MS, static_cast<long>(kTransferLimit.count()));
    set(CURLOPT_ERRORBUFFER, detail.data());
    set(CURLOPT_HEADERFUNCTION, &Transfer::on_header);
    set(CURLOPT_HEADERDATA, &transfer);
    set(CURLOPT_WRITEFUNCTION, &Transfer::on_body);
    set(CURLOPT_WRITEDATA, &transfer);
    set(CURLOPT_XFERINFOFUNCTION, &Transfer::on_progress);
    set(CURLOPT_XFERINFODATA, &transfer);
    set(CURLOPT_NOPROGRESS, 0L);

    const CURLcode code = curl_easy_perform(handle);
    if (transfer.ended) return *transfer.ended;
    const std::string why = quotable(detail[0] != '\0' ? detail.data() : curl_easy_strerror(code));
    if (code == CURLE_PEER_FAILED_VERIFICATION || code == CURLE_SSL_CACERT_BADFILE) {
        return Error{ErrorCode::kFailedPrecondition,
                     why + ". " + ca_setting_ + " names the file of trusted certificates"};
    }
    if (code != CURLE_OK) return Error{ErrorCode::kUnavailable, why};
    curl_easy_getinfo(handle, CURLINFO_RESPONSE_CODE, &transfer.reply.status);
    return std::move(transfer.reply);
}

Result<void> Http::pause(std::chrono::nanoseconds duration) {
    const MonotonicTime until = clock_.now() + duration;
    std::unique_lock lock{mutex_};
    for (MonotonicTime now = clock_.now(); now < end_; now = clock_.now()) {
        if (now >= until) return ok();
        end_moved_.wait_for(lock, std::min(until, end_) - now);
    }
    return given_up();
}

void Http::give_up_after(std::chrono::nanoseconds grace) {
    const std::lock_guard lock{mutex_};
    end_ = std::min(end_, clock_.now() + grace);
    end_moved_.notify_all();
}

bool Http::has_given_up() {
    const std::lock_guard lock{mutex_};
    return clock_.now() >= end_;
}

}  // namespace millrace::web
