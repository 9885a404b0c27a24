// SPDX-License-Identifier: Apache-2.0
//
// Turns the settings of the identity providers into the authenticator's options (docs/operate/users.md).
// It reads files, so call it on a blocking pool.
#pragma once

#include "common/auth/auth_service.h"
#include "server/settings/security_settings.h"

namespace millrace::server {

// An error names the file of jwt-providers. `clock` outlives `options`.
Result<void> add_providers(const SecuritySettings& settings, Clock& clock, auth::AuthOptions& options);

}  // namespace millrace::server
