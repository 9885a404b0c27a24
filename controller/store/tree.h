// SPDX-License-Identifier: Apache-2.0
//
// Nodes of the metadata store in memory. Thread rule: the store's executor. Lifetime: the arguments outlive the call.
#pragma once

#include <map>
#include <string>

#include "common/metadata/settled_store.h"

namespace millrace::controller::store {

struct TreeNode {
    std::string value;
    bool rewritten = false;        // its version is above 0, which marks a scope that is being deleted
    metadata::ChangeId created{};  // in the store that it was read from
};
// By path, so a parent comes before its children.
using Tree = std::map<std::string, TreeNode>;

// Adds `root`, if it exists, and everything below it. If the store changes meanwhile, the nodes are of different
// moments.
Task<Result<void>> read_tree(metadata::SettledStore& store, std::string root, Tree& into);

}  // namespace millrace::controller::store
