// SPDX-License-Identifier: Apache-2.0
#include "cli/render/table_entries.h"

#include <utility>

#include <nlohmann/json.hpp>

#include "common/base/text.h"
#include "common/base/utf8.h"
#include "server/frontend/json_text.h"

namespace millrace::cli {

std::string entry_json(const TableEntry& entry, const EntryStyle& style) {
    nlohmann::ordered_json json;
    const auto add = [&](const std::string& name, const std::string& bytes, const std::string& text) {
        if (style.format.hex || !is_utf8(text)) {
            json[name + "_hex"] = to_hex(as_bytes(bytes));
        } else {
            json[name] = text;
        }
    };
    const TableKey trimmed = style.format.is_padded ? entry.key.trimmed() : entry.key;
    add("key", entry.key.primary, trimmed.primary);
    if (style.format.with_secondary) add("secondary", entry.key.secondary, trimmed.secondary);
    if (!style.keys_only) add("value", entry.value, entry.value);
    json["version"] = entry.version.to_string();
    return server::json_text(json);
}

Result<int> print_entries(TableIterator& entries, const EntryStyle& style,
                          const std::function<Result<int>(const std::string&)>& print) {
    std::string text;
    for (;;) {
        MR_TRY(const auto entry, entries.next());
        if (!entry) return print(text);
        text += style.json        ? entry_json(*entry, style)
                : style.keys_only ? style.format.key_fields(entry->key)
                                  : style.format.line(entry->key, entry->value);
        text += '\n';
        if (text.size() >= 64 * 1024) MR_TRY_VOID(print(std::exchange(text, {})));
    }
}

}  // namespace millrace::cli
