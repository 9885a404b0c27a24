// SPDX-License-Identifier: Apache-2.0
//
// Keeps a process's copy of the stored users up to date (docs/internals/decisions/security.md#stored-users). A node
// also reports in ZooKeeper which change it obeys, the digest of its users file, and its keys' ids.
// Thread rule: the directory's executor. Lifetime: close() must have completed before destruction.
#pragma once

#include <array>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <string>

#include "common/auth/directory.h"
#include "common/metadata/metadata_store.h"
#include "common/runtime/gate.h"
#include "common/runtime/permits.h"
#include "common/runtime/runtime.h"
#include "proto/records/users.pb.h"

namespace millrace::controller::users {

struct Stored {
    struct Bucket {
        std::optional<metadata::Stat> stat;  // empty while the node does not exist
        std::shared_ptr<const auth::Users> users = std::make_shared<const auth::Users>();
        std::string damage;  // why `users` is empty
        bool has_old_seal = false;
    };
    std::optional<metadata::Stat> stat;  // of the record; the buckets are at least as new
    records::UsersRecord record;
    std::array<Bucket, auth::kUserBuckets> buckets;

    bool is_suspended() const { return stat && !record.in_force(); }
    // That of the first damaged bucket.
    std::string damage() const;
    std::shared_ptr<const auth::User> find(const std::string& name) const {
        return buckets[auth::bucket_of_user(name)].users->find(name);
    }
};

struct NodeReport {
    std::uint64_t obeys = 0;  // the id of a change of the record; 0 if the node cannot read all users
    std::string file_digest;
    std::string key_ids;  // separated by commas
};

std::string bucket_path(std::size_t bucket);
// By the node's number. A node that is missing here loads the users anew when it gets a session.
Task<Result<std::map<std::string, NodeReport>>> read_reports(metadata::MetadataStore& session);

// Returns the newest session.
using Session = std::function<std::shared_ptr<metadata::MetadataStore>()>;
// For a standalone server, whose store outlives the follower's close().
inline Session only(metadata::MetadataStore& store) {
    return [&store] { return std::shared_ptr<metadata::MetadataStore>{std::shared_ptr<void>{}, &store}; };
}

class Follower {
public:
    // From now until the first load, the directory's users have a gap.
    Follower(Runtime runtime, auth::Directory& directory);
    // A standalone server has the number 0.
    void start(Session session, std::uint32_t node = 0);
    Task<void> close();

    // Puts all changes into force that have ended before the call. REQUIRES: start(). Errors: the metadata store's.
    Task<Result<void>> load();
    const Stored& stored() const { return stored_; }
    const auth::Directory& directory() const { return directory_; }
    // Notified when the record, the file or the keys have changed.
    Signal& changed() { return watch_->changed; }

    // For /health: each is empty if all is well.
    std::string trouble() const;
    std::string warning() const;

private:
    // A watcher may outlive the follower.
    struct Watch {
        std::optional<metadata::SessionId> set_in;
        Signal changed;
    };

    Task<void> follow();
    Task<Result<void>> read(metadata::MetadataStore& session);
    Task<Result<void>> publish(metadata::MetadataStore& session, std::uint64_t obeys);
    Task<void> compare_files();

    const Runtime runtime_;
    auth::Directory& directory_;
    Session session_;
    std::string node_;  // empty in a standalone server
    Stored stored_;
    auth::SealKeys keys_;  // with which stored_ was read
    const std::shared_ptr<Watch> watch_ = std::make_shared<Watch>();
    bool is_due_ = true;
    std::optional<metadata::SessionId> published_in_;
    std::string published_;
    MonotonicTime compare_at_;
    std::string suspected_;  // the nodes with another file, at the last look
    std::string differing_;  // and at the last two
    Permits turn_{1};
    Gate gate_;
};

}  // namespace millrace::controller::users
