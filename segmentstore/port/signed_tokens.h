// SPDX-License-Identifier: Apache-2.0
//
// The verifier for the tokens that controllers and nodes sign.
// Thread rule: the store's executor.
#pragma once

#include <memory>

#include "common/auth/tokens.h"
#include "segmentstore/store/principal.h"

namespace millrace::segmentstore {

// The verifier remembers valid tokens for a few seconds. `authority` and `clock` must outlive it.
std::shared_ptr<const TokenVerifier> signed_tokens(const auth::TokenAuthority& authority, const Clock& clock);

}  // namespace millrace::segmentstore
