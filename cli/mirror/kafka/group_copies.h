// SPDX-License-Identifier: Apache-2.0
//
// Copies the offsets of the source's groups (docs/internals/decisions/mirror.md#topics-and-registries).
// Thread rule: the target's executor; one call at a time.
#pragma once

#include <functional>
#include <map>
#include <string>
#include <vector>

#include "cli/mirror/kafka/partition_copies.h"
#include "cli/mirror/kafka/source_cluster.h"

namespace millrace::mirror {

using TopicCopies = std::map<std::string, TopicCopy>;

class GroupCopies {
public:
    GroupCopies(Context context, std::string scope) : context_{std::move(context)}, scope_{std::move(scope)} {}

    // Forgets all other groups.
    void keep_only(const std::vector<SourceGroup>& groups);
    // Stores the offsets in the topics that are being copied, but none beyond a copy's end. A group that runs on the
    // copy keeps its own offsets, which is no error. The last call has an account, and enters the group in it.
    Task<Result<void>> copy(SourceGroup source, Result<std::vector<GroupOffset>> fetched, const TopicCopies& topics,
                            Account* account);

private:
    struct Stored {
        std::size_t digest = 0;  // of the last request that worked
        MonotonicTime at;
        bool runs_on_copy = false;
    };

    const Context context_;
    const std::string scope_;
    std::map<std::string, Stored> stored_;
};

}  // namespace millrace::mirror
