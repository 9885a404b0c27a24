// SPDX-License-Identifier: Apache-2.0
//
// The routes that show a key-value table and its entries.
#include <algorithm>

#include "client/table/calls.h"
#include "client/table/iterator.h"
#include "common/base/base64.h"
#include "server/rest/routes.h"

namespace millrace::server::rest {
namespace {

// A store sends whole values, so a page ends once it has read this much.
constexpr std::size_t kPageValueBytesMax = 8 * 1024 * 1024;

// `window` outlives the result.
Task<Result<std::shared_ptr<client::table::TableCore>>> open_table(Call& call, client::table::SendWindow& window) {
    const TableName name{call.scope(), call.path.at("table")};
    MR_CO_TRY(auto layout, co_await client::table::fetch_layout(call.client.controller, name));
    const TableOptions options{std::chrono::ceil<std::chrono::milliseconds>(call.client.timeouts.connect)};
    co_return std::make_shared<client::table::TableCore>(call.client, window, std::move(layout), options);
}

}  // namespace

Answer describe_table(Call& call) {
    client::table::SendWindow window;
    MR_CO_TRY(const auto table, co_await open_table(call, window));
    MR_CO_TRY(const std::uint64_t entries, co_await client::table::count_entries(table));
    const client::table::Layout& layout = table->layout();
    Json reply{{"table", layout.name.to_string()},
               {"partitions", layout.config.partitions},
               {"key_bytes", layout.config.primary_key_bytes},
               {"secondary_key_bytes", layout.config.secondary_key_bytes},
               {"entries", entries}};
    if (layout.group && !layout.group->empty()) reply["group"] = *layout.group;
    co_return json_reply(std::move(reply));
}

Answer list_table_entries(Call& call) {
    MR_CO_TRY(const std::int64_t limit, call.number("limit", 1, 100, 20));
    MR_CO_TRY(const std::int64_t shown_bytes, call.number("max_bytes", 0, 65'536, 4096));
    client::table::SendWindow window;
    MR_CO_TRY(const auto table, co_await open_table(call, window));
    const client::table::Layout& layout = table->layout();
    const std::optional<std::string> from = from_base64(call.text("from"), Base64::kUrl);
    if (!from || (!from->empty() && from->size() != layout.key_bytes()))
        co_return bad_input("from must be the field next of an earlier reply about this table");
    const TableScan scan{.prefix = call.text("prefix")};
    MR_CO_TRY(std::vector<client::table::Span> spans, layout.spans(scan));
    for (client::table::Span& span : spans) span.from = std::max(span.from, *from);
    std::erase_if(spans, [](const client::table::Span& span) { return span.from > span.to; });
    MR_CO_TRY(const auto keys,
              co_await client::table::first_keys(table, std::move(spans), static_cast<std::size_t>(limit) + 1));

    Json entries = Json::array();
    auto key = keys.begin();
    for (std::size_t read = 0; key != keys.end() && key - keys.begin() < limit && read < kPageValueBytesMax; ++key) {
        MR_CO_TRY(const auto selected, layout.shown(*key, scan));
        if (!selected) continue;
        MR_CO_TRY(auto wanted, layout.batch(selected->key));
        MR_CO_TRY(const auto entry, co_await table->get(std::move(wanted)));
        if (!entry) continue;  // removed meanwhile
        read += entry->value.size();
        const TableKey shown = layout.shows_states() ? entry->key : entry->key.trimmed();
        entries.push_back({{"key", to_base64(shown.primary)},
                           {"secondary_key", to_base64(shown.secondary)},
                           {"version", entry->version.to_string()},
                           {"size", entry->value.size()},
                           {"data", to_base64(entry->value.substr(0, static_cast<std::size_t>(shown_bytes)))}});
    }
    Json next;
    if (key != keys.end()) next = to_base64(key->key.primary + key->key.secondary, Base64::kUrl);
    co_return json_reply({{"entries", std::move(entries)}, {"next", std::move(next)}});
}

}  // namespace millrace::server::rest
