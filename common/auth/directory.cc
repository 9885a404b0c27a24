// SPDX-License-Identifier: Apache-2.0
#include "common/auth/directory.h"

#include "common/auth/crypto.h"

namespace millrace::auth {

void Directory::set_file(Users users) {
    file_ = std::make_shared<const Users>(std::move(users));
    // Each hash has a salt, so the digest does not help to guess a password.
    file_digest_ = encode_hex(hmac_sha512("users file", file_->to_text()).substr(0, 8));
    join_users();
    if (notify_) notify_();
}

void Directory::set_stored(std::vector<std::shared_ptr<const Users>> buckets, std::string gap) {
    if (buckets == stored_ && gap == gap_) return;
    stored_ = std::move(buckets);
    gap_ = std::move(gap);
    join_users();
}

void Directory::set_keys(SealKeys keys) {
    keys_ = std::move(keys);
    if (notify_) notify_();
}

void Directory::join_users() {
    Users all = *file_;
    hidden_.clear();
    for (const std::shared_ptr<const Users>& bucket : stored_) {
        for (const auto& [name, user] : bucket->all())
            if (!all.add(user)) hidden_ = name;
    }
    all.set_gap(gap_);
    enforce_(std::move(all));
}

}  // namespace millrace::auth
