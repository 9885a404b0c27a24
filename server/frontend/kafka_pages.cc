// SPDX-License-Identifier: Apache-2.0
#include "server/frontend/kafka_pages.h"

#include <algorithm>
#include <string>
#include <string_view>
#include <utility>

#include "common/base/text.h"
#include "common/rpc/rpc.h"

namespace millrace::server {
namespace {

// Clients recognise this exact text, and ask for the next page. An older client shows it to the user instead.
constexpr std::string_view kMorePages = "the list is too long for one reply; name a scope, or upgrade the client";

using ListedName = std::pair<std::string_view, std::string_view>;

constexpr auto kListedName = [](const auto& one) { return ListedName{one.scope(), one.id()}; };

ListedName name_before_page(const records::KafkaGroupsRequest& request) {
    std::string_view id = request.group();
    const std::string_view scope = take_until(id, '/');
    return {scope, id};
}

// Returns whether it has cut the end off.
bool cut_to_page(auto& entries, ListedName after) {
    std::sort(entries.pointer_begin(), entries.pointer_end(),
              [](const auto* a, const auto* b) { return kListedName(*a) < kListedName(*b); });
    entries.erase(entries.begin(), std::ranges::upper_bound(entries, after, {}, kListedName));
    // Two nodes list an entry whose container moves between their answers.
    entries.erase(std::ranges::unique(entries, {}, kListedName).begin(), entries.end());
    std::size_t bytes = 0;
    const auto beyond = std::ranges::find_if(
        entries, [&](const auto& one) { return (bytes += one.ByteSizeLong() + 8) > rpc::kMaxMessageBytes / 8 * 7; });
    const bool has_more = beyond != entries.end();
    entries.erase(beyond, entries.end());
    return has_more;
}

}  // namespace

bool is_paged(const records::KafkaGroupsRequest& request) {
    return request.action() == records::KafkaGroupsRequest::LIST ||
           request.action() == records::KafkaGroupsRequest::LIST_TRANSACTIONS;
}

void keep_page(records::KafkaGroups& list, const records::KafkaGroupsRequest& request) {
    const ListedName after = name_before_page(request);
    const bool has_more =
        cut_to_page(*list.mutable_groups(), after) || cut_to_page(*list.mutable_transactions(), after);
    if (has_more && std::ranges::count(list.troubles(), kMorePages) == 0) list.add_troubles(std::string{kMorePages});
}

Task<Result<records::KafkaGroups>> ask_all_pages(records::KafkaGroupsRequest request, AskPage ask) {
    records::KafkaGroups all;
    for (bool is_first = true, has_more = true; has_more; is_first = false) {
        Result<records::KafkaGroups> page = co_await ask(request);
        if (!page && is_first) co_return page;
        if (!page) {
            all.add_troubles(page.error().detail());
            break;
        }
        // A page that brings nothing new ends the list, whatever it announces.
        const ListedName after = name_before_page(request);
        ListedName last = after;
        const auto take_new = [&](auto& entries, auto& joined) {
            for (auto& one : entries) {
                if (kListedName(one) > after) last = std::max(last, kListedName(*joined.Add() = std::move(one)));
            }
        };
        take_new(*page->mutable_groups(), *all.mutable_groups());
        take_new(*page->mutable_transactions(), *all.mutable_transactions());
        has_more = false;
        for (const std::string& trouble : page->troubles()) {
            if (trouble == kMorePages && last != after)
                has_more = true;
            else if (std::ranges::count(all.troubles(), trouble) == 0)
                all.add_troubles(trouble);
        }
        request.set_group(std::string{last.first} + "/" + std::string{last.second});
    }
    co_return all;
}

}  // namespace millrace::server
