// SPDX-License-Identifier: Apache-2.0
//
// Copies the controller's nodes between a metadata store and memory.
// Thread rule: the store's executor. Lifetime: all arguments that are references outlive the call.
#pragma once

#include <map>
#include <string>

#include "common/metadata/settled_store.h"
#include "common/model/segment_name.h"
#include "controller/store/tree.h"

namespace millrace::controller::backup {

using store::read_tree;
using store::Tree;
using store::TreeNode;

// The meaning of a path below /controller/scopes.
struct Listed {
    enum class Kind : std::uint8_t { kOther, kScope, kStream, kReaderGroup, kTable };
    Kind kind = Kind::kOther;
    StreamName name;  // of a scope: only the first part
};
Listed classify(const std::string& path);

// Each transaction of these two includes `guard`, so that they stop when the guarded node changes.

// Creates the nodes, and empty ones for parents that the tree lacks. `guard` names the only parent that may exist.
Task<Result<void>> write_tree(metadata::SettledStore& store, Tree tree, metadata::Check guard);
// Removes `root`, if it exists, and everything below it.
Task<Result<void>> remove_tree(metadata::SettledStore& store, std::string root, metadata::Check guard);

}  // namespace millrace::controller::backup
