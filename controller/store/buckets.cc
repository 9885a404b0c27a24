// SPDX-License-Identifier: Apache-2.0
#include "controller/store/buckets.h"

#include "common/runtime/at_once.h"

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
    MR_CO_TRY(std::vector<std::string> buckets, co_await nodes.children(parent, metadata::Freshness::kLatest));
    std::erase_if(buckets, [&](const std::string& one) {
        return one < from_bucket || !one.starts_with(kind) || !is_plain_bucket(one.substr(kind.size()));
    });
    std::vector<std::vector<std::string>> entries(buckets.size());
    for (std::size_t at = 0, listed = 0, seen = 0; at < buckets.size(); seen += entries[at++].size()) {
        const auto list = [&](std::size_t ahead) -> Task<Result<void>> {
            auto found = co_await nodes.children(parent + "/" + buckets[at + ahead]);
            if (found) entries[at + ahead] = std::move(*found);
            if (found || found.error().is(ErrorCode::kNotFound)) co_return ok();  // or removed meanwhile
            co_return std::move(found).error();
        };
        if (at == listed) {
            // Lists as many buckets at once as the rest of the page probably needs.
            const std::size_t count = std::clamp<std::size_t>((kPageNames - page.names.size()) * at / (seen + 1), 1,
                                                              std::min(buckets.size() - at, 4 * at + 1));
            const Executor executor = co_await this_executor();
            MR_CO_TRY_VOID(co_await for_each_at_once(executor, count, list, 64));
            listed += count;
        }
        const std::string& bucket = buckets[at];
        for (const std::string& node : entries[at]) {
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
