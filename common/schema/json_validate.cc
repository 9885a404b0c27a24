// SPDX-License-Identifier: Apache-2.0
//
// Checks a value against a JSON Schema.
#include <algorithm>

#include <re2/re2.h>

#include "common/schema/json_documents.h"

namespace millrace::schema::jsonschema {

// A walk that has given up refuses every further step, so no negation turns that failure into a success.
class Documents::Validator {
public:
    Validator(const Documents& documents, Walk& walk) : documents_{documents}, walk_{walk} {}

    // A null schema allows everything.
    bool check(const Json* schema, const Json& value) {
        if (schema == nullptr) return true;
        return walk_.spend(16 + value.text.size() / 4) && walk_.descend([&] { return check_all(*schema, value); }) &&
               !walk_.gave_up();
    }

private:
    bool check_all(const Json& schema, const Json& value) {
        if (const Json* const target = documents_.target_of(schema)) {
            if (!check(target, value)) return false;
            if (!documents_.refs_have_siblings_) return true;
        }
        const TypeSet allowed = types_allowed(schema);
        if (allowed == 0) return walk_.fail("the schema does not allow it");
        if ((allowed & type_of(value)) == 0) {
            return walk_.fail("expected " + type_names(allowed) + ", found " + value.described());
        }
        if (value.is(Json::Kind::kNumber) && !check_number(schema, value)) return false;
        if (value.is(Json::Kind::kString) && !check_string(schema, value)) return false;
        if (value.is(Json::Kind::kArray) && !check_array(schema, value)) return false;
        if (value.is(Json::Kind::kObject) && !check_object(schema, value)) return false;
        return check_constants(schema, value) && check_combinations(schema, value);
    }

    bool breaks(const Json& value, const Json& keyword) {
        const std::string limit = keyword.is(Json::Kind::kString) ? shown(keyword.text) : keyword.text.substr(0, 80);
        return walk_.fail(value.described() + " breaks the rule " + keyword.key + (limit.empty() ? "" : " " + limit));
    }

    std::string comparable(const Json& value) {
        if (walk_.gave_up()) return "";
        std::string text = value.dump(Json::Form::kComparable);
        walk_.spend(4 + text.size());
        return text;
    }

    bool check_constants(const Json& schema, const Json& value) {
        const Json* const constant = schema.find("const");
        const Json* const choices = schema.find("enum");
        if (constant == nullptr && choices == nullptr) return true;
        const std::string text = comparable(value);
        const auto equals = [&](const Json& other) {
            return walk_.spend(1) && other.kind == value.kind && comparable(other) == text;
        };
        if (constant != nullptr && !equals(*constant)) return breaks(value, *constant);
        return choices == nullptr || std::ranges::any_of(choices->items, equals) || breaks(value, *choices);
    }

    bool check_combinations(const Json& schema, const Json& value) {
        const auto fits = [&](const Json& part) { return check(&part, value); };
        if (const Json* const all = schema.find("allOf"); all && !std::ranges::all_of(all->items, fits)) return false;
        if (const Json* const any = schema.find("anyOf"); any && !std::ranges::any_of(any->items, fits)) {
            return breaks(value, *any);
        }
        if (const Json* const one = schema.find("oneOf"); one && std::ranges::count_if(one->items, fits) != 1) {
            return breaks(value, *one);
        }
        if (const Json* const none = schema.find("not"); none && fits(*none)) return breaks(value, *none);
        const Json* const condition = schema.find("if");
        return condition == nullptr || check(schema.find(fits(*condition) ? "then" : "else"), value);
    }

    bool check_number(const Json& schema, const Json& value) {
        for (const bool upper : {false, true}) {
            const std::optional<Bound> bound = Bound::of(schema, upper);
            if (!bound || bound->admits({.limit = number_of(value)})) continue;
            return walk_.fail(value.described() + " lies beyond the " + (upper ? "maximum" : "minimum"));
        }
        const Json* const unit = schema.find("multipleOf");
        return unit == nullptr || is_multiple(value, *unit) || breaks(value, *unit);
    }

    bool check_count(const Json& schema, const std::string& what, std::size_t count, const Json& value) {
        const Json* const least = schema.find("min" + what);
        const Json* const most = schema.find("max" + what);
        const auto number = static_cast<long double>(count);
        if (least != nullptr && number < number_of(*least)) return breaks(value, *least);
        return most == nullptr || number <= number_of(*most) || breaks(value, *most);
    }

    bool matches(const std::string& pattern, const std::string& text) {
        const auto found = documents_.patterns_.find(pattern);
        if (found == documents_.patterns_.end() || found->second == nullptr) return true;
        // At worst, RE2 runs each instruction once for each byte.
        const auto instructions = static_cast<std::size_t>(found->second->ProgramSize());
        return walk_.spend(16 + text.size() * instructions / 4) && RE2::PartialMatch(text, *found->second);
    }

    bool check_string(const Json& schema, const Json& value) {
        const auto characters = std::ranges::count_if(value.text, [](char c) { return (c & 0xC0) != 0x80; });
        if (!check_count(schema, "Length", static_cast<std::size_t>(characters), value)) return false;
        const Json* const pattern = schema.find("pattern");
        return pattern == nullptr || matches(pattern->text, value.text) || breaks(value, *pattern);
    }

    bool check_array(const Json& schema, const Json& value) {
        if (!walk_.spend(value.items.size()) || !check_count(schema, "Items", value.items.size(), value)) return false;
        const Json* const leading = leading_items(schema);
        const Json* const others = other_items(schema);
        for (std::size_t i = 0; i < value.items.size(); ++i) {
            const bool leads = leading != nullptr && i < leading->items.size();
            if (!check(leads ? &leading->items[i] : others, value.items[i])) return walk_.in_item(i);
        }
        if (const Json* const unique = schema.find("uniqueItems"); unique != nullptr && unique->is_true()) {
            std::set<std::string> seen;
            for (const Json& item : value.items) {
                if (!seen.insert(comparable(item)).second) return breaks(value, *unique);
            }
        }
        const Json* const wanted = schema.find("contains");
        if (wanted == nullptr) return true;
        const auto count = std::ranges::count_if(value.items, [&](const Json& item) { return check(wanted, item); });
        if (count == 0 && schema.find("minContains") == nullptr) return breaks(value, *wanted);
        return check_count(schema, "Contains", static_cast<std::size_t>(count), value);
    }

    bool check_required(const Json& names, const Json& value) {
        for (const Json& name : names.items) {
            if (!walk_.spend(2)) return false;
            if (value.find(name.text) == nullptr) return walk_.fail("it is missing") || walk_.in_field(name.text);
        }
        return true;
    }

    bool check_member(const Json& schema, const Json& member) {
        const Json* const properties = schema.find("properties");
        const Json* const named = properties != nullptr ? properties->find(member.key) : nullptr;
        bool is_described = named != nullptr;
        if (!walk_.spend(4 + member.key.size() / 4) || !check(named, member)) return false;
        if (const Json* const patterns = schema.find("patternProperties")) {
            for (const Json& pattern : patterns->items) {
                if (!matches(pattern.key, member.key)) continue;
                is_described = true;
                if (!check(&pattern, member)) return false;
            }
        }
        if (!is_described && !check(schema.find("additionalProperties"), member)) return false;
        const Json* const names = schema.find("propertyNames");
        return names == nullptr || check(names, {Json::Kind::kString, member.key, {}, {}, {}});
    }

    bool check_object(const Json& schema, const Json& value) {
        if (!check_count(schema, "Properties", value.items.size(), value)) return false;
        if (const Json* const names = schema.find("required"); names && !check_required(*names, value)) return false;
        for (const Json& member : value.items) {
            if (!check_member(schema, member)) return walk_.in_field(member.key);
        }
        for (const char* const keyword : {"dependencies", "dependentRequired", "dependentSchemas"}) {
            const Json* const rules = schema.find(keyword);
            for (std::size_t i = 0; rules != nullptr && i < value.items.size(); ++i) {
                const Json* const rule = rules->find(value.items[i].key);
                if (!(rule && rule->is(Json::Kind::kArray) ? check_required(*rule, value) : check(rule, value))) {
                    return false;
                }
            }
        }
        return true;
    }

    const Documents& documents_;
    Walk& walk_;
};

bool Documents::validate(const Json& schema, const Json& value, Walk& walk) const {
    return Validator{*this, walk}.check(&schema, value);
}

}  // namespace millrace::schema::jsonschema
