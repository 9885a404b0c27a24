// SPDX-License-Identifier: Apache-2.0
//
// The limits of all scopes in one process (docs/operate/limits.md). The process's segment store and controller share
// one object, whether security is on or off.
// Thread rule: the main loop. Lifetime: outlives the store and the controller; close() must have completed
// before destruction.
#pragma once

#include <memory>
#include <string>
#include <string_view>

#include "common/base/result.h"
#include "common/runtime/runtime.h"

namespace millrace::limits {

class StoredBytes;
class Tenants;

class Limits {
public:
    // Reads the limits file, and reloads it when it changes. Errors name the file and the line.
    static Task<Result<std::unique_ptr<Limits>>> open(Runtime runtime, std::string path);

    virtual ~Limits() = default;
    virtual Task<void> close() = 0;
    // Why the newest file is not in force; empty if it is.
    virtual std::string trouble() const = 0;

    // Counts a client's call to the controller against the scope's requests per second, and delays it as needed. Call
    // this after the permission check, so that strangers cannot spend a scope's budget, and not for calls of nodes.
    // Errors: kNoSpace, if the call would have to wait too long; the detail names the scope and the limit.
    virtual Task<Result<void>> admit_call(std::string scope) = 0;
    // Answers a call of proto::kShareUsageMethod. Errors: kCorrupt, kUnsupported.
    virtual Result<std::string> share_usage(const std::string& request) = 0;

    // For the segment store.
    virtual Tenants& tenants() = 0;
    virtual StoredBytes& stored_bytes() = 0;
};

}  // namespace millrace::limits
