// SPDX-License-Identifier: Apache-2.0
#include "controller/store/buckets.h"

namespace millrace::controller::store {

Task<Result<void>> make_buckets(metadata::SettledStore& nodes, std::vector<std::string> buckets, Purpose purpose) {
    for (std::string& bucket : buckets) {
        std::vector<metadata::Operation> operations;
        operations.emplace_back(metadata::Create{std::move(bucket), ""});
        Result<metadata::ChangeId> created = co_await nodes.multi(std::move(operations), purpose);
        if (!created && !created.error().is(ErrorCode::kAlreadyExists)) co_return std::move(created).error();
    }
    co_return ok();
}

// A token is "<bucket>+<name>" of the last name returned. The list is ordered by bucket, then by name, so a token stays
// valid even if its name or bucket is deleted.
Task<Result<Page>> list_page(metadata::SettledStore& nodes, std::string parent, std::string_view kind,
                             std::string token) {
    const std::size_t mark = token.find('+');
    if (!token.empty() && mark == std::string::npos) {
        co_return Error{ErrorCode::kInvalidArgument, "'" + token + "' is not a continuation token of this controller"};
    }
    const std::string from_bucket = token.empty() ? "" : token.substr(0, mark);
    const std::string after_name = token.empty() ? "" : token.substr(mark);

    Page page;
    page.token = token;
    MR_CO_TRY(const std::vector<std::string> buckets, co_await nodes.children(parent, metadata::Freshness::kLatest));
    for (const std::string& bucket : buckets) {
        if (bucket < from_bucket || !bucket.starts_with(kind) || !is_plain_bucket(bucket.substr(kind.size()))) continue;
        Result<std::vector<std::string>> entries = co_await nodes.children(parent + "/" + bucket);
        if (!entries) {
            if (entries.error().is(ErrorCode::kNotFound)) continue;  // removed meanwhile
            co_return std::move(entries).error();
        }
        for (const std::string& node : *entries) {
            if (bucket == from_bucket && node <= after_name) continue;
            const std::optional<std::string> name = listed_name(node);
            if (!name) continue;
            if (page.names.size() == kPageNames) co_return page;
            page.names.push_back(*name);
            page.token = bucket + node;
        }
    }
    co_return page;
}

std::string token_after(const BucketedPath& entry) {
    return entry.bucket.substr(entry.bucket.rfind('/') + 1) + entry.node.substr(entry.bucket.size() + 1);
}

Task<Result<std::vector<std::string>>> list_all(metadata::SettledStore& nodes, std::string parent,
                                                std::string_view kind) {
    std::vector<std::string> names;
    for (std::string token;;) {
        const Result<Page> page = co_await list_page(nodes, parent, kind, token);
        if (!page && page.error().is(ErrorCode::kNotFound)) co_return names;
        if (!page) co_return page.error();
        names.insert(names.end(), page->names.begin(), page->names.end());
        if (page->names.size() < kPageNames) co_return names;
        token = page->token;
    }
}

}  // namespace millrace::controller::store
