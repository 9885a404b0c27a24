// SPDX-License-Identifier: Apache-2.0
//
// Records the changes of the users file in the audit log. People edit that file, also while the server is down, so this
// compares it with a digest of each user that it keeps beside the log (docs/formats/audit.md).
// Thread rule: the runtime's executor. Lifetime: close() must have completed before destruction; the log outlives it.
#pragma once

#include <map>
#include <optional>
#include <string>

#include "common/auth/users.h"
#include "common/telemetry/audit_log.h"

namespace millrace::server {

class UserAudit {
public:
    UserAudit(Runtime runtime, audit::AuditLog& log, std::string directory);

    // The users that are in force from now on. A revocation must not wait for a disk, so the lines follow later.
    void note(const auth::Users& users);
    Task<void> close();

private:
    struct Digest {
        std::string password;
        std::string rules;
        bool operator==(const Digest&) const = default;
    };

    Task<void> run();
    Task<void> load();
    Task<Result<void>> save();
    Task<Result<void>> compare(auth::Users::ByName users);
    Task<Result<void>> record(std::string action, std::string name, std::string detail);

    const Runtime runtime_;
    audit::AuditLog& log_;
    const std::string directory_;
    const std::string path_ = directory_ + "/user-digests";
    std::map<std::string, Digest> recorded_;
    std::optional<auth::Users::ByName> next_;
    Signal changed_;
    Gate gate_;
};

}  // namespace millrace::server
