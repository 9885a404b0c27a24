// SPDX-License-Identifier: Apache-2.0
//
// The verifier for the tokens that controllers and nodes sign.
// Thread rule: the store's executor.
#pragma once

#include <memory>

#include "common/auth/authenticator.h"
#include "segmentstore/store/principal.h"

namespace millrace::segmentstore {

// The verifier remembers valid tokens for a few seconds. With `users`, a token ends when its basis no longer holds for
// them. The arguments must outlive the verifier and its principals.
std::shared_ptr<const TokenVerifier> signed_tokens(const auth::TokenAuthority& authority, const Clock& clock,
                                                   const auth::Authenticator* users = nullptr);

}  // namespace millrace::segmentstore
