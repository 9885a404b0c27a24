// SPDX-License-Identifier: Apache-2.0
#include "controller/store/tree.h"

#include <utility>
#include <vector>

#include "common/runtime/at_once.h"

namespace millrace::controller::store {

Task<Result<void>> read_tree(metadata::SettledStore& store, std::string root, Tree& into) {
    // Later reads of the session are at least as fresh as this one.
    MR_CO_TRY_VOID(co_await store.stat(root, metadata::Freshness::kLatest));
    std::vector<std::string> level{std::move(root)};
    const auto read_node = [&](std::string path) -> Task<Result<void>> {
        Result<metadata::Node> node = co_await store.get(path);
        if (!node) co_return node.error().is(ErrorCode::kNotFound) ? ok() : node.error();
        into[path] = {std::move(node->value), node->stat.version != metadata::Version{0}, node->stat.created};
        if (node->stat.children == 0) co_return ok();
        const Result<std::vector<std::string>> names = co_await store.children(path);
        if (!names) co_return names.error().is(ErrorCode::kNotFound) ? ok() : names.error();
        for (const std::string& name : *names) level.push_back(path + "/" + name);
        co_return ok();
    };
    while (!level.empty()) MR_CO_TRY_VOID(co_await for_each_at_once(std::exchange(level, {}), std::cref(read_node)));
    co_return ok();
}

}  // namespace millrace::controller::store
