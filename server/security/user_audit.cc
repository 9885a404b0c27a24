// SPDX-License-Identifier: Apache-2.0
#include "server/security/user_audit.h"

#include <utility>
#include <vector>

#include "common/auth/crypto.h"
#include "common/base/crc32c.h"
#include "common/base/text.h"
#include "common/telemetry/log.h"

namespace millrace::server {
namespace {

constexpr std::chrono::seconds kCompareAgain{1};
// More than the digests of auth::kMaxUsers take.
constexpr std::uint64_t kDigestsBytesMax = 64 << 20;

std::string short_digest(std::string_view text) {
    return auth::encode_hex(auth::hmac_sha512("audit", text).substr(0, 8));
}

std::string digests_header(std::string_view body) { return "1 " + hex_digits(crc32c(as_bytes(body)), 8); }

}  // namespace

UserAudit::UserAudit(Runtime runtime, audit::AuditLog& log, std::string directory)
    : runtime_{runtime}, log_{log}, directory_{std::move(directory)} {
    gate_.spawn(runtime_.executor, [this] { return run(); });
}

void UserAudit::note(const auth::Users& users) {
    next_ = users.all();
    changed_.notify_all();
}

Task<void> UserAudit::close() {
    gate_.shut();
    changed_.notify_all();
    co_await gate_.close();
}

Task<void> UserAudit::run() {
    co_await load();
    while (!gate_.closed()) {
        if (!next_) {
            co_await changed_.wait();
            continue;
        }
        const auth::Users::ByName users = *std::exchange(next_, std::nullopt);
        const Result<void> compared = co_await compare(users);
        const Result<void> saved = co_await save();
        if ((compared && saved) || next_ || gate_.closed()) continue;
        next_ = users;
        co_await changed_.wait_until(runtime_.clock, runtime_.clock.now() + kCompareAgain);
    }
}

Task<Result<void>> UserAudit::record(std::string action, std::string name, std::string detail) {
    // These lines can wait, so they leave the slots of a full disk to the changes that free space.
    if (gate_.closed() || log_.is_stuck()) co_return Error{ErrorCode::kUnavailable, "the audit log takes no line now"};
    audit::Entry entry{
        .peer = "users file", .action = std::move(action), .object = std::move(name), .detail = std::move(detail)};
    MR_CO_TRY(const std::size_t slot, co_await log_.begin(std::move(entry)));
    (void)co_await log_.end(slot, {});
    co_return ok();
}

Task<Result<void>> UserAudit::compare(auth::Users::ByName users) {
    for (const auto& [name, user] : users) {
        std::vector<std::string> rules;
        for (const auth::Rule& rule : user->rules) rules.push_back(rule.to_string());
        if (user->logins) rules.push_back("login=" + join(auth::login_method_names(*user->logins), "+"));
        // The line has the salt, so this digest does not help to guess the password.
        const auth::User secrets{name, user->password, {}, {}, user->old_password, user->scram};
        const Digest now{short_digest(secrets.to_line()), short_digest(join(rules, ";"))};
        const auto before = recorded_.find(name);
        const bool is_new = before == recorded_.end();
        if (is_new || before->second != now) {
            std::vector<std::string> parts;
            if (!is_new && before->second.password != now.password) parts.emplace_back("password changed");
            if (is_new || before->second.rules != now.rules) parts.push_back("rules: " + join(rules, ";"));
            MR_CO_TRY_VOID(co_await record(is_new ? "addUser" : "changeUser", name, join(parts, "; ")));
            recorded_[name] = now;
        }
        co_await yield();
    }
    for (auto one = recorded_.begin(); one != recorded_.end();) {
        if (users.contains(one->first)) {
            ++one;
            continue;
        }
        MR_CO_TRY_VOID(co_await record("removeUser", one->first, ""));
        one = recorded_.erase(one);
    }
    co_return ok();
}

Task<void> UserAudit::load() {
    const auto file = co_await runtime_.disk.open(path_, {});
    if (!file && file.error().is(ErrorCode::kNotFound)) co_return;
    std::string text;
    if (file) {
        const Result<std::uint64_t> size = co_await (*file)->size();
        text.resize(size && *size <= kDigestsBytesMax ? *size : 0);
        (void)co_await (*file)->read_at(0, std::as_writable_bytes(std::span{text}));
    }
    std::string_view body = text;
    if (const std::string_view header = take_until(body, '\n'); header != digests_header(body)) {
        MR_LOG_WARN("the audit log cannot read its digests of the users, and records all users as added",
                    {"file", path_});
        co_return;
    }
    for (std::string_view line : split(body, "\n")) {
        Digest digest{std::string{take_until(line, ' ')}, std::string{take_until(line, ' ')}};
        recorded_[std::string{line}] = std::move(digest);
    }
}

Task<Result<void>> UserAudit::save() {
    std::string body;
    for (const auto& [name, digest] : recorded_) body += digest.password + " " + digest.rules + " " + name + "\n";
    body.insert(0, digests_header(body) + "\n");
    Disk& disk = runtime_.disk;
    MR_CO_TRY(const auto file, co_await disk.open(path_ + ".tmp", {.mode = OpenMode::kCreate}));
    MR_CO_TRY_VOID(co_await file->truncate(0));
    MR_CO_TRY_VOID(co_await file->write_and_sync(0, as_bytes(body)));
    MR_CO_TRY_VOID(co_await disk.rename(path_ + ".tmp", path_));
    co_return co_await disk.sync_directory(directory_);
}

}  // namespace millrace::server
