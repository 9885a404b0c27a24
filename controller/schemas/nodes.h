// SPDX-License-Identifier: Apache-2.0
//
// The registry's nodes in the metadata store (docs/formats/schemas.md). They lie below their scope's node, so every
// backup of the metadata has them, and a scope with schemas is not empty. Thread rule: the store's executor.
#pragma once

#include <cstdint>
#include <string>
#include <string_view>

#include "common/metadata/settled_store.h"
#include "controller/store/paths.h"

namespace millrace::controller::schemas {

// The nonce keeps a slow controller from changing the registry of a later scope of the same name.
std::string index_path(const std::string& scope, std::uint64_t scope_nonce);
store::BucketedPath text_path(const std::string& scope, std::uint32_t id);

// Returns the scope whose registry has a node at this path, or "".
std::string scope_of_node(std::string_view path);

// Removes the texts of a scope that is marked for deletion. The index and the empty buckets go with the scope's node.
Task<Result<void>> remove_texts(metadata::SettledStore& nodes, std::string scope);

}  // namespace millrace::controller::schemas
