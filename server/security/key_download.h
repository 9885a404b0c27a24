// SPDX-License-Identifier: Apache-2.0
//
// Downloads an identity provider's public keys. It has a thread of its own, so a provider that hangs delays nothing
// else. Thread rule: one executor.
#pragma once

#include "common/auth/key_fetcher.h"
#include "server/settings/security_settings.h"

namespace millrace::server {

// kInvalidArgument: jwt-keys-url is no URL, or would let the network forge keys. `clock` outlives the result.
Result<auth::KeySource> key_source_of(const SecuritySettings& settings, Clock& clock);

}  // namespace millrace::server
