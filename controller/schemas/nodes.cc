// SPDX-License-Identifier: Apache-2.0
#include "controller/schemas/nodes.h"

#include "common/base/text.h"
#include "controller/store/buckets.h"

namespace millrace::controller::schemas {
namespace {

// A node has at most 1,000 children, and the scope's other buckets take 768.
constexpr std::uint32_t kTextBuckets = 64;
constexpr std::string_view kIndexPrefix = "schemas.";
constexpr std::string_view kTextsPrefix = "schemas-";
constexpr std::size_t kRemovalsAtOnce = 500;

}  // namespace

std::string index_path(const std::string& scope, std::uint64_t scope_nonce) {
    return store::scope_path(scope).node + "/" + std::string{kIndexPrefix} + hex_digits(scope_nonce, 16);
}

store::BucketedPath text_path(const std::string& scope, std::uint32_t id) {
    const std::string bucket =
        store::scope_path(scope).node + "/" + std::string{kTextsPrefix} + hex_digits(id % kTextBuckets, 2);
    return {bucket, bucket + "/" + hex_digits(id, 8)};
}

std::string scope_of_node(std::string_view path) {
    if (!path.starts_with(store::kScopes)) return "";
    const std::vector<std::string_view> parts = split(path.substr(store::kScopes.size()), "/");
    if (parts.size() < 3 || !(parts[2].starts_with(kIndexPrefix) || parts[2].starts_with(kTextsPrefix))) return "";
    return store::listed_name(parts[1]).value_or("");
}

Task<Result<void>> remove_texts(metadata::SettledStore& nodes, std::string scope) {
    const std::string path = store::scope_path(scope).node;
    MR_CO_TRY(const auto mark, co_await nodes.stat(path, metadata::Freshness::kLatest));
    if (!mark || mark->version == store::kLiveScope) co_return Error{ErrorCode::kCancelled, "the scope is deleted"};
    MR_CO_TRY(const auto buckets, co_await nodes.children(path));
    for (const std::string& bucket : buckets) {
        if (!bucket.starts_with(kTextsPrefix)) continue;
        MR_CO_TRY(const auto ids, co_await nodes.children(path + "/" + bucket));
        for (std::size_t first = 0; first < ids.size(); first += kRemovalsAtOnce) {
            std::vector<metadata::Operation> operations{metadata::Check{path, mark->version}};
            for (std::size_t i = first; i < std::min(ids.size(), first + kRemovalsAtOnce); ++i) {
                operations.emplace_back(metadata::Remove{path + "/" + bucket + "/" + ids[i]});
            }
            MR_CO_TRY_VOID(co_await nodes.multi(std::move(operations), Purpose::kMakesRoom));
        }
    }
    co_return ok();
}

}  // namespace millrace::controller::schemas
