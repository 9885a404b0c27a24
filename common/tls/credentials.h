// SPDX-License-Identifier: Apache-2.0
//
// What one process shows and trusts in TLS: a certificate chain, its key, and certificate authorities. A reload affects
// new connections only. Any thread; all shards share one object.
#pragma once

#include <memory>
#include <optional>
#include <string>

#include "common/base/mutex.h"
#include "common/base/result.h"
#include "common/runtime/runtime.h"

namespace millrace::tls {

// Paths of PEM files; an empty path means none. A listener needs `certificate` and `key`, which may be one file.
struct Files {
    std::string certificate{};  // our certificate first, then any intermediate authorities
    std::string key{};          // unencrypted; PKCS #1, PKCS #8 or SEC 1
    // Without it, connect() trusts the system's authorities, and a listener accepts no client certificate.
    std::string authorities{};
};

// The contents of such files.
struct Pems {
    std::string certificate{};
    std::string key{};
    std::string authorities{};
    std::string own_authorities{};  // adds no trust; see peer_is_own()
};

struct Expiry {
    std::optional<WallTime> certificate;  // the earliest in our chain
    std::optional<WallTime> authorities;  // the latest among them, because a bundle may keep a retired one
};

class Context;

class Credentials {
public:
    // The error names the file and the cause: it is missing, is not PEM, holds an encrypted key, the key does not match
    // the certificate, or the certificate has expired.
    static Task<Result<std::shared_ptr<Credentials>>> load(Runtime runtime, Files files);
    // Like load(), for an owner that reads or makes the contents itself. `names` appear in errors only: reload() does
    // nothing for these credentials.
    static Result<std::shared_ptr<Credentials>> from_pems(Pems pems, WallTime now, const Files& names = {});
    // Puts new contents in force, and returns whether they differ from the old ones. After an error the old ones stay
    // in force, and trouble() reports it.
    Result<bool> replace(Pems pems, WallTime now, const Files& names = {});

    // Reads the files again, on the disk's threads, and returns whether new contents took effect. After an error the
    // last good contents stay in force. Logs each change and each new error once. A server calls this about once a
    // second. connect() calls it too, at most once a second, so a client needs no timer.
    Task<Result<bool>> reload(Runtime runtime);
    // Calls reload() unless one began within the last second.
    Task<void> reload_if_due(Runtime runtime);

    // For /health: why the last reload failed, or that a certificate has expired or will within 14 days (or within the
    // last third of its life, if that is shorter). Empty if all is well.
    std::string trouble(WallTime now) const;
    Expiry expiry() const;

    // The contents in force, for this room's own use.
    std::shared_ptr<const Context> context() const;

private:
    Credentials() = default;

    Result<bool> note(Result<bool> outcome);

    Files files_;  // only load() sets it
    mutable Mutex mutex_;
    std::shared_ptr<const Context> context_ MR_GUARDED_BY(mutex_);
    std::string failure_ MR_GUARDED_BY(mutex_);
    bool reloading_ MR_GUARDED_BY(mutex_) = false;
    MonotonicTime reloaded_ MR_GUARDED_BY(mutex_) = MonotonicTime::min();
};

}  // namespace millrace::tls
