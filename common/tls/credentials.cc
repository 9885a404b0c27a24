// SPDX-License-Identifier: Apache-2.0
//
// A reload compares contents, not file times, so it also notices a swapped symbolic link or a restored copy.
#include "common/tls/credentials.h"

#include <algorithm>

#include "common/runtime/text_file.h"
#include "common/telemetry/log.h"
#include "common/tls/context.h"

namespace millrace::tls {

namespace {

constexpr std::uint64_t kPemBytesMax = 4 * 1024 * 1024;
constexpr std::chrono::seconds kReloadPeriod{1};
constexpr std::chrono::milliseconds kExpiryWarning = std::chrono::days{14};

Task<Result<Pems>> read_pems(Disk& disk, Files files) {
    Pems pems;
    const std::tuple<const char*, const std::string&, std::string&> parts[] = {
        {"certificate", files.certificate, pems.certificate},
        {"key", files.key, pems.key},
        {"CA", files.authorities, pems.authorities}};
    for (const auto& [thing, path, text] : parts) {
        if (path.empty()) continue;
        Result<std::string> read = co_await load_text_file(disk, path, kPemBytesMax);
        if (!read) {
            const std::string what = source_name(thing, path);
            if (read.error().is(ErrorCode::kNotFound)) co_return Error{ErrorCode::kNotFound, what + " does not exist"};
            co_return std::move(read).error().while_doing("cannot read " + what);
        }
        text = std::move(*read);
    }
    co_return pems;
}

std::string expiry_trouble(const std::optional<CertificateFacts>& facts, WallTime now, const std::string& what) {
    if (!facts) return {};
    if (const Result<void> valid = check_dates(*facts, now, what); !valid) return valid.error().detail();
    if (facts->not_after - now > std::min(kExpiryWarning, (facts->not_after - facts->not_before) / 3)) return {};
    return what + " expires on " + date_text(facts->not_after) + "; renew it (docs/operate/certificates.md)";
}

}  // namespace

Task<Result<std::shared_ptr<Credentials>>> Credentials::load(Runtime runtime, Files files) {
    MR_CO_TRY(Pems pems, co_await read_pems(runtime.disk, files));
    MR_CO_TRY(std::shared_ptr<Credentials> credentials, from_pems(std::move(pems), runtime.clock.wall_now(), files));
    credentials->files_ = std::move(files);
    co_return credentials;
}

Result<std::shared_ptr<Credentials>> Credentials::from_pems(Pems pems, WallTime now, const Files& names) {
    MR_TRY(std::shared_ptr<const Context> context, Context::make(std::move(pems), names, now));
    std::shared_ptr<Credentials> credentials{new Credentials};
    const MutexLock lock{credentials->mutex_};
    credentials->context_ = std::move(context);
    return credentials;
}

Result<bool> Credentials::replace(Pems pems, WallTime now, const Files& names) {
    const std::shared_ptr<const Context> old = context();
    if (pems.certificate == old->pems.certificate && pems.key == old->pems.key &&
        pems.authorities == old->pems.authorities && pems.own_authorities == old->pems.own_authorities) {
        return note(false);
    }
    // A file that is being rewritten is empty for a moment. That must not turn into trust in the system's authorities.
    if (old->authority && pems.authorities.empty()) {
        return note(Error{ErrorCode::kInvalidArgument, source_name("CA", names.authorities) + " is empty"});
    }
    if (old->certificate && pems.certificate.empty()) {
        return note(Error{ErrorCode::kInvalidArgument, source_name("certificate", names.certificate) + " is empty"});
    }
    Result<std::shared_ptr<const Context>> fresh = Context::make(std::move(pems), names, now, old.get());
    if (!fresh) return note(std::move(fresh).error());
    {
        const MutexLock lock{mutex_};
        context_ = std::move(*fresh);
    }
    return note(true);
}

Result<bool> Credentials::note(Result<bool> outcome) {
    const std::string failure = outcome ? std::string{} : outcome.error().detail();
    bool is_new = false;
    {
        const MutexLock lock{mutex_};
        is_new = std::exchange(failure_, failure) != failure;
    }
    if (!outcome && is_new) MR_LOG_WARN("cannot reload TLS certificates, so the old ones stay", {"reason", failure});
    if (outcome && *outcome) {
        const std::optional<WallTime> end = expiry().certificate;
        MR_LOG_INFO("TLS certificates reloaded", {"expires", end ? date_text(*end) : std::string{}});
    }
    return outcome;
}

Task<Result<bool>> Credentials::reload(Runtime runtime) {
    if (files_.certificate.empty() && files_.key.empty() && files_.authorities.empty()) co_return false;
    {
        const MutexLock lock{mutex_};
        // One reload at a time, so that a slow one cannot bring back older contents.
        if (std::exchange(reloading_, true)) co_return false;
        reloaded_ = runtime.clock.now();
    }
    Result<Pems> pems = co_await read_pems(runtime.disk, files_);
    Result<bool> outcome =
        pems ? replace(std::move(*pems), runtime.clock.wall_now(), files_) : note(std::move(pems).error());
    const MutexLock lock{mutex_};
    reloading_ = false;
    co_return outcome;
}

Task<void> Credentials::reload_if_due(Runtime runtime) {
    {
        const MutexLock lock{mutex_};
        if (runtime.clock.now() < reloaded_ + kReloadPeriod) co_return;
    }
    (void)co_await reload(runtime);  // it logs a failure, and the last good contents still work
}

std::string Credentials::trouble(WallTime now) const {
    const MutexLock lock{mutex_};
    std::string all;
    for (const std::string& one :
         {failure_.empty() ? std::string{} : failure_ + ", so the last good certificates stay in force",
          expiry_trouble(context_->certificate, now, source_name("certificate", context_->names.certificate)),
          expiry_trouble(context_->authority, now, source_name("CA", context_->names.authorities))}) {
        if (!one.empty()) all += (all.empty() ? "" : "; ") + one;
    }
    return all;
}

Expiry Credentials::expiry() const {
    const std::shared_ptr<const Context> current = context();
    Expiry expiry;
    if (current->certificate) expiry.certificate = current->certificate->not_after;
    if (current->authority) expiry.authorities = current->authority->not_after;
    return expiry;
}

std::shared_ptr<const Context> Credentials::context() const {
    const MutexLock lock{mutex_};
    return context_;
}

}  // namespace millrace::tls
