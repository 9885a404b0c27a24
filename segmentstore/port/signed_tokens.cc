// SPDX-License-Identifier: Apache-2.0
#include "segmentstore/port/signed_tokens.h"

#include <atomic>
#include <string>
#include <unordered_map>
#include <utility>

namespace millrace::segmentstore {

namespace {

class TokenHolder final : public Principal {
public:
    // A token from the future counts as expired.
    TokenHolder(auth::VerifiedToken token, const Clock& clock, const auth::Authenticator* users)
        : token_{std::move(token)},
          clock_{clock},
          expires_{token_.expired(clock.wall_now()) ? WallTime{} : token_.expires},
          users_{token_.basis ? users : nullptr} {}

    bool may(Permission permission, std::string_view segment) const override { return token_.may(permission, segment); }
    WallTime expires() const override { return expires_; }
    bool is_node() const override { return token_.node; }
    std::string_view user() const override { return token_.user; }
    // A stale position can name a segment that the stream does not have. Its reader then fetches a new token, and must
    // learn that the segment is missing.
    bool predates(Permission permission, std::string_view segment) const override {
        constexpr std::chrono::seconds kNewFor{3};
        return token_.predates(permission, segment) && clock_.wall_now() >= token_.issued + kNewFor;
    }

    bool is_revoked() const override {
        if (users_ == nullptr) return false;
        if (const std::uint64_t version = users_->version(); version != checked_version_) {
            const auto user = users_->user_now(token_.user, token_.basis->proof);
            if (!user || !token_.basis->holds_for(user->rules)) is_revoked_ = true;
            checked_version_ = version;
        }
        return is_revoked_;
    }

    bool may_see_totals() const override {
        if (users_ == nullptr) return token_.node;
        const auto user = users_->user_now(token_.user, token_.basis->proof);
        return user && includes(auth::permission_on(user->rules, auth::root_resource()), Permission::kRead);
    }

private:
    const auth::VerifiedToken token_;
    const Clock& clock_;
    const WallTime expires_;
    const auth::Authenticator* const users_;  // null if nothing can revoke the token
    mutable std::atomic<std::uint64_t> checked_version_{UINT64_MAX};
    mutable std::atomic<bool> is_revoked_{false};
};

class SignedTokens final : public TokenVerifier {
public:
    // Forgetting everything this often also ends the tokens of a key that was removed.
    static constexpr std::chrono::seconds kRememberFor{2};
    static constexpr std::size_t kRememberedBytesMax = 4 << 20;

    SignedTokens(const auth::TokenAuthority& authority, const Clock& clock, const auth::Authenticator* users)
        : authority_{authority}, clock_{clock}, users_{users} {}

    Result<std::shared_ptr<const Principal>> verify(std::string_view token) const override {
        // This node may since have loaded the user for whom another node has issued the token.
        if (std::shared_ptr<const Principal> known = recall(token); known && !known->is_revoked()) return known;
        MR_TRY(auth::VerifiedToken verified, authority_.verify(token));
        std::shared_ptr<const Principal> holder = std::make_shared<TokenHolder>(std::move(verified), clock_, users_);
        const MutexLock lock{mutex_};
        known_.insert_or_assign(std::string{token}, holder);
        bytes_ += token.size();
        return holder;
    }

private:
    std::shared_ptr<const Principal> recall(std::string_view token) const {
        const MonotonicTime now = clock_.now();
        const MutexLock lock{mutex_};
        if (now >= forget_at_ || bytes_ > kRememberedBytesMax) {
            known_.clear();
            bytes_ = 0;
            forget_at_ = now + kRememberFor;
        }
        const auto found = known_.find(token);
        return found == known_.end() ? nullptr : found->second;
    }

    struct Hash {
        using is_transparent = void;
        std::size_t operator()(std::string_view token) const { return std::hash<std::string_view>{}(token); }
    };
    // Takes the same time wherever two tokens differ, so that nobody can guess a remembered token byte by byte.
    struct Equal {
        using is_transparent = void;
        bool operator()(std::string_view a, std::string_view b) const {
            if (a.size() != b.size()) return false;
            unsigned char difference = 0;
            for (std::size_t i = 0; i < a.size(); ++i) difference |= static_cast<unsigned char>(a[i] ^ b[i]);
            return difference == 0;
        }
    };

    const auth::TokenAuthority& authority_;
    const Clock& clock_;
    const auth::Authenticator* const users_;
    mutable Mutex mutex_;
    mutable std::unordered_map<std::string, std::shared_ptr<const Principal>, Hash, Equal> known_ MR_GUARDED_BY(mutex_);
    mutable std::size_t bytes_ MR_GUARDED_BY(mutex_) = 0;
    mutable MonotonicTime forget_at_ MR_GUARDED_BY(mutex_){};
};

}  // namespace

std::shared_ptr<const TokenVerifier> signed_tokens(const auth::TokenAuthority& authority, const Clock& clock,
                                                   const auth::Authenticator* users) {
    return std::make_shared<SignedTokens>(authority, clock, users);
}

}  // namespace millrace::segmentstore
