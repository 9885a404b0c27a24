// SPDX-License-Identifier: Apache-2.0
//
// The routes that show and delete bookmarks.
#include "client/bookmark/bookmark_calls.h"
#include "client/streams/stream_admin.h"
#include "common/base/text.h"
#include "common/runtime/at_once.h"
#include "server/frontend/bookmark_json.h"
#include "server/frontend/previews.h"
#include "server/rest/routes.h"

namespace millrace::server::rest {

Answer search_bookmarks(Call& call) {
    // Each takes about 64 bytes, and a question to a store.
    constexpr std::size_t kPageSegmentsMax = 50'000;
    MR_CO_TRY(const std::int64_t offset, call.number("offset", 0, kAnyNumber, 0));
    MR_CO_TRY(const std::int64_t limit, call.number("limit", 0, 100, 20));
    std::vector<std::string> scopes{call.text("scope")};
    const bool is_all = scopes.front().empty();
    if (is_all) {
        client::StreamAdmin admin{call.client};
        MR_CO_TRY(scopes, co_await admin.list_scopes());
    }
    const std::string search = lower_case(call.text("search"));
    const std::string stream = call.text("stream");
    if (!stream.empty()) MR_CO_TRY_VOID(StreamName::parse(stream));
    const auto is_stream = [&stream](const auto& one) { return one.position.stream.to_string() == stream; };
    // Only the page's bookmarks stay in memory.
    std::vector<std::pair<std::string, BookmarkDescription>> page;
    std::int64_t total = 0;
    std::size_t segments = 0;
    for (const std::string& scope : scopes) {
        const Result<void> listed = co_await client::visit_bookmarks(call.client, scope, [&](BookmarkDescription one) {
            if (lower_case(scope + "/" + one.name).find(search) == std::string::npos) return;
            if (!stream.empty() && std::ranges::none_of(one.streams, is_stream)) return;
            if (total++ < offset || std::ssize(page) == limit || segments > kPageSegmentsMax) return;
            for (const BookmarkDescription::Stream& read : one.streams) segments += read.position.offsets.size();
            page.emplace_back(scope, std::move(one));
        });
        if (listed) continue;
        if (!is_all || !(listed.error().is(ErrorCode::kNotFound) || listed.error().is(ErrorCode::kPermissionDenied)))
            co_return listed.error();
    }
    // One stream whose store is away must not hide the list.
    const auto measure = [&](std::size_t i) -> Task<Result<void>> {
        if (auto measured = co_await client::with_lag(call.client, page[i].second)) page[i].second = *measured;
        co_return ok();
    };
    MR_CO_TRY_VOID(co_await for_each_at_once(call.client.runtime.executor, page.size(), measure));
    Json bookmarks = Json::array();
    for (const auto& [scope, one] : page) bookmarks.push_back(bookmark_as_json(scope, one));
    co_return json_reply({{"total", total}, {"bookmarks", std::move(bookmarks)}});
}

Answer get_bookmark(Call& call) {
    MR_CO_TRY(BookmarkDescription bookmark,
              co_await client::describe_bookmark(call.client, {call.scope(), call.path.at("bookmark")}));
    MR_CO_TRY(bookmark, co_await client::with_lag(call.client, std::move(bookmark)));
    co_return json_reply(bookmark_as_json(call.scope(), bookmark));
}

Answer delete_bookmark(Call& call) {
    MR_CO_TRY_VOID(co_await server::delete_bookmark(*call.review, {call.scope(), call.path.at("bookmark")}));
    co_return no_content();
}

}  // namespace millrace::server::rest
