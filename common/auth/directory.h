// SPDX-License-Identifier: Apache-2.0
//
// Joins the users of a server's file with the stored ones, and holds the keys that open those. If a name is in both,
// the file wins. Thread rule: one executor.
#pragma once

#include <functional>
#include <memory>
#include <string>
#include <vector>

#include "common/auth/seal.h"
#include "common/auth/users.h"

namespace millrace::auth {

class Directory {
public:
    // `enforce` gets all users after each change.
    explicit Directory(std::function<void(Users)> enforce) : enforce_{std::move(enforce)} {}

    void set_file(Users users);
    // See Users::gap().
    void set_stored(std::vector<std::shared_ptr<const Users>> buckets, std::string gap);
    void set_keys(SealKeys keys);
    // Runs after each set_file() and set_keys(). May be empty.
    void on_change(std::function<void()> notify) { notify_ = std::move(notify); }

    const std::shared_ptr<const Users>& file() const { return file_; }
    // Equal for files with the same users, whatever their order and comments.
    const std::string& file_digest() const { return file_digest_; }
    const SealKeys& keys() const { return keys_; }
    // A name that is both stored and in the file; empty if there is none.
    const std::string& hidden() const { return hidden_; }

private:
    void join_users();

    const std::function<void(Users)> enforce_;
    std::function<void()> notify_;
    std::shared_ptr<const Users> file_ = std::make_shared<const Users>();
    std::string file_digest_;
    std::vector<std::shared_ptr<const Users>> stored_;
    std::string gap_;
    std::string hidden_;
    SealKeys keys_;
};

}  // namespace millrace::auth
