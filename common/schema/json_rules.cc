// SPDX-License-Identifier: Apache-2.0
//
// Decides whether one JSON Schema allows all values of another. An exact answer takes exponential time, so this ignores
// the keywords that docs/use/schemas.md lists, and otherwise refuses a change that it cannot prove harmless.
#include <algorithm>

#include "common/schema/json_documents.h"

namespace millrace::schema::jsonschema {
namespace {

const Json* alternatives_of(const Json& schema) {
    const Json* const any = schema.find("anyOf");
    return any != nullptr ? any : schema.find("oneOf");
}

class Coverage {
public:
    Coverage(const Documents& readers, const Documents& writers, Walk& walk)
        : readers_{readers}, writers_{writers}, walk_{walk} {}

    // A null schema allows everything.
    bool covers(const Json* reader, const Json* writer) {
        if (reader == nullptr) return true;
        if (writer == nullptr) writer = &anything_;
        // A recursive schema meets a pair again, which counts as covered unless its first check fails.
        const std::size_t mark = order_.size();
        if (!assumed_.emplace(reader, writer).second) return walk_.spend(4);
        order_.emplace_back(reader, writer);
        for (TypeSet type = 1; type <= kObject; type *= 2) {
            if (holds(*reader, *writer, type)) continue;
            for (; order_.size() > mark; order_.pop_back()) assumed_.erase(order_.back());
            return false;
        }
        return true;
    }

private:
    // Considers only the values of one type.
    bool holds(const Json& reader, const Json& writer, TypeSet type) {
        return walk_.spend(8) && walk_.descend([&] {
            if (const Json* const target = writers_.target_of(writer)) return holds(reader, *target, type);
            if ((types_allowed(writer) & type) == 0) return true;
            if (const Json* const target = readers_.target_of(reader)) return holds(*target, writer, type);
            if (const Json* const constant = writer.find("const")) return takes(reader, writer, *constant, type);
            const Json* const choices = writer.find("enum");
            if (choices == nullptr) return holds_with_alternatives(reader, writer, type);
            return std::ranges::all_of(choices->items,
                                       [&](const Json& one) { return takes(reader, writer, one, type); });
        });
    }

    bool takes(const Json& reader, const Json& writer, const Json& value, TypeSet type) {
        if (!walk_.spend(1 + value.text.size() / 4)) return false;
        if (type_of(value) != type || readers_.validate(reader, value, walk_)) return true;
        if (!writers_.validate(writer, value, walk_) && !walk_.gave_up()) return true;
        return walk_.fail("the reader refuses " + value.described() + ", which the writer allows");
    }

    bool holds_with_alternatives(const Json& reader, const Json& writer, TypeSet type) {
        const Json* const written = alternatives_of(writer);
        const Json* const read = alternatives_of(reader);
        const auto reader_covers = [&](const Json& one) { return holds(reader, one, type); };
        if (written != nullptr && std::ranges::all_of(written->items, reader_covers)) return true;
        if (!holds_plainly(reader, writer, type)) return false;
        if (read == nullptr) return true;
        const auto has_branch = [&](const Json& one) {
            return std::ranges::any_of(read->items, [&](const Json& branch) { return holds(branch, one, type); });
        };
        if (has_branch(writer) || (written != nullptr && std::ranges::all_of(written->items, has_branch))) return true;
        return walk_.fail("no branch of the reader's " + read->key + " takes the writer's " + type_names(type));
    }

    bool stricter(std::string_view keyword) {
        return walk_.fail("the reader's " + std::string{keyword} + " is stricter");
    }

    bool holds_plainly(const Json& reader, const Json& writer, TypeSet type) {
        if (types_allowed(reader) == 0) return walk_.fail("the writer allows it, and the reader does not");
        if ((types_allowed(reader) & type) == 0) {
            return walk_.fail("the reader takes " + type_names(types_allowed(reader)) + ", but the writer allows " +
                              (&writer == &anything_ ? "any value here" : type_names(types_allowed(writer))));
        }
        if (reader.find("enum") != nullptr || reader.find("const") != nullptr) return stricter("list of values");
        if (type == kInteger || type == kFraction) return holds_for_numbers(reader, writer);
        if (type == kString) return holds_for_counts(reader, writer, "Length") && has_same(reader, writer, "pattern");
        if (type == kArray) return holds_for_arrays(reader, writer);
        return type != kObject || holds_for_objects(reader, writer);
    }

    bool has_same(const Json& reader, const Json& writer, std::string_view keyword) {
        const Json* const read = reader.find(keyword);
        const Json* const written = writer.find(keyword);
        if (read == nullptr || (read->is(Json::Kind::kBoolean) && !read->is_true())) return true;
        return (written != nullptr && written->text == read->text) || stricter(keyword);
    }

    bool holds_for_numbers(const Json& reader, const Json& writer) {
        for (const bool upper : {false, true}) {
            const std::optional<Bound> read = Bound::of(reader, upper);
            const std::optional<Bound> written = Bound::of(writer, upper);
            if (read && !(written && read->admits(*written))) return stricter(upper ? "maximum" : "minimum");
        }
        const Json* const read = reader.find("multipleOf");
        const Json* const written = writer.find("multipleOf");
        return read == nullptr || (written != nullptr && is_multiple(*written, *read)) || stricter(read->key);
    }

    bool holds_for_counts(const Json& reader, const Json& writer, const std::string& what) {
        if (const Json* const read = reader.find("min" + what)) {
            const Json* const written = writer.find(read->key);
            if (number_of(*read) > (written != nullptr ? number_of(*written) : 0)) return stricter(read->key);
        }
        const Json* const read = reader.find("max" + what);
        const Json* const written = writer.find("max" + what);
        return read == nullptr || (written != nullptr && number_of(*written) <= number_of(*read)) ||
               stricter(read->key);
    }

    bool holds_for_arrays(const Json& reader, const Json& writer) {
        if (!holds_for_counts(reader, writer, "Items") || !has_same(reader, writer, "uniqueItems")) return false;
        const auto leading = [](const Json& schema) {
            return leading_items(schema) != nullptr ? leading_items(schema)->items.size() : 0;
        };
        const auto item = [&](const Json& schema, std::size_t i) {
            return i < leading(schema) ? &leading_items(schema)->items[i] : other_items(schema);
        };
        for (std::size_t i = 0; i <= std::max(leading(reader), leading(writer)); ++i) {
            if (!walk_.spend(4) || !covers(item(reader, i), item(writer, i))) return walk_.in_item(i);
        }
        return true;
    }

    const std::vector<Json>& items_at(const Json& schema, std::string_view keyword) {
        const Json* const list = schema.find(keyword);
        return list != nullptr && walk_.spend(8 * list->items.size()) ? list->items : anything_.items;
    }

    bool holds_for_objects(const Json& reader, const Json& writer) {
        if (!holds_for_counts(reader, writer, "Properties")) return false;
        std::set<std::string_view> always;
        for (const Json& name : items_at(writer, "required")) always.insert(name.text);
        for (const Json& name : items_at(reader, "required")) {
            if (!always.contains(name.text))
                return walk_.fail("only the reader requires it") || walk_.in_field(name.text);
        }
        const auto property = [](const Json& schema, const std::string& name) {
            const Json* const properties = schema.find("properties");
            const Json* const named = properties != nullptr ? properties->find(name) : nullptr;
            return named != nullptr ? named : schema.find("additionalProperties");
        };
        for (const Json* const side : {&reader, &writer}) {
            for (const Json& one : items_at(*side, "properties")) {
                if (!covers(property(reader, one.key), property(writer, one.key))) return walk_.in_field(one.key);
            }
        }
        return covers(reader.find("additionalProperties"), writer.find("additionalProperties")) ||
               stricter("additionalProperties");
    }

    using Pair = std::pair<const Json*, const Json*>;

    const Documents& readers_;
    const Documents& writers_;
    Walk& walk_;
    const Json anything_{Json::Kind::kBoolean, "true", {}, {}, {}};
    std::set<Pair> assumed_;
    std::vector<Pair> order_;
};

}  // namespace

bool covers(const Documents& reader, const Documents& writer, Walk& walk) {
    return Coverage{reader, writer, walk}.covers(&reader.root(), &writer.root());
}

}  // namespace millrace::schema::jsonschema
