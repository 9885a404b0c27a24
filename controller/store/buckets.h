// SPDX-License-Identifier: Apache-2.0
//
// Lists whose entries are spread over buckets (paths.h). Thread rule: one executor. Lifetime: `nodes` outlives the
// calls.
#pragma once

#include <string>
#include <string_view>
#include <vector>

#include "controller/store/paths.h"
#include "controller/store/stream_store.h"

namespace millrace::controller::store {

// The version that a scope's node keeps until a recursive deletion marks the node. Nothing else ever updates it.
inline constexpr metadata::Version kLiveScope{0};

// Creates the nodes that are missing, in order. kNotFound: a parent is missing.
Task<Result<void>> make_buckets(metadata::SettledStore& nodes, std::vector<std::string> buckets, Purpose purpose);

// The names in the buckets of one kind below `parent`. `kind` is a constant of paths.h. kNotFound: no such parent.
Task<Result<Page>> list_page(metadata::SettledStore& nodes, std::string parent, std::string_view kind,
                             std::string token);
// Returns the token with which list_page() continues after this entry.
std::string token_after(const BucketedPath& entry);
// Lists the names from all pages. A missing parent counts as an empty list.
Task<Result<std::vector<std::string>>> list_all(metadata::SettledStore& nodes, std::string parent,
                                                std::string_view kind);

}  // namespace millrace::controller::store
