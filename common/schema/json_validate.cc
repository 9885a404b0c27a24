// SPDX-License-Identifier: Apache-2.0
//
// Checks a value against a JSON Schema.
#include <algorithm>

#include "common/base/utf8.h"
#include "common/schema/json_documents.h"

namespace millrace::schema::jsonschema {

// After a limit or an obstacle, every check fails, so no negation turns that failure into a success.
class Documents::Validator {
public:
    // Tells for each item or member of a value whether a keyword has evaluated it. Empty if no keyword asks.
    using Marks = std::vector<bool>;

    Validator(const Documents& documents, Walk& walk, std::string& obstacle)
        : documents_{documents}, walk_{walk}, obstacle_{obstacle} {}

    // A null schema allows everything. A schema that fits adds its marks to `outer`.
    bool check(const Json* schema, const Json& value, Marks* outer = nullptr) {
        if (schema == nullptr) return true;
        if (!obstacle_.empty() || !walk_.spend(16 + value.text.size() / 4)) return false;
        const bool passes_on = outer != nullptr && !outer->empty();
        Marks marks(passes_on || unevaluated_rule(*schema, value) != nullptr ? value.items.size() : 0);
        if (!walk_.spend(marks.size()) || !walk_.descend([&] { return check_all(*schema, value, marks); }))
            return false;
        for (std::size_t i = 0; passes_on && i < marks.size(); ++i) mark(*outer, i, marks[i]);
        return !walk_.gave_up() && obstacle_.empty();
    }

private:
    static const Json* unevaluated_rule(const Json& schema, const Json& value) {
        if (value.items.empty()) return nullptr;
        return schema.find(value.is(Json::Kind::kArray) ? "unevaluatedItems" : "unevaluatedProperties");
    }

    static void mark(Marks& marks, std::size_t index, bool evaluated) {
        if (evaluated && !marks.empty()) marks[index] = true;
    }

    bool stop_at(std::string obstacle) {
        if (obstacle_.empty()) obstacle_ = std::move(obstacle);
        return false;
    }

    bool check_all(const Json& schema, const Json& value, Marks& marks) {
        if (const Json* const target = documents_.target_of(schema)) {
            if (!check(target, value, &marks)) return false;
            if (documents_.is_only_ref(schema)) return true;
        }
        if (const Json* const keyword = documents_.obstacle_in(schema)) return stop_at("the keyword " + keyword->key);
        const TypeSet allowed = types_allowed(schema);
        if (allowed == 0) return walk_.fail("the schema does not allow it");
        if ((allowed & type_of(value)) == 0) {
            return walk_.fail("expected " + type_names(allowed) + ", found " + value.described());
        }
        // Most schemas of a field name only its type.
        if (schema.by_key.size() == 1 && schema.items.front().key == "type" && value.items.empty()) return true;
        if (value.is(Json::Kind::kNumber) && !check_number(schema, value)) return false;
        if (value.is(Json::Kind::kString) && !check_string(schema, value)) return false;
        if (value.is(Json::Kind::kArray) && !check_array(schema, value, marks)) return false;
        if (value.is(Json::Kind::kObject) && !check_object(schema, value, marks)) return false;
        if (!check_constants(schema, value) || !check_combinations(schema, value, marks)) return false;
        const Json* const rest = marks.empty() ? nullptr : unevaluated_rule(schema, value);
        for (std::size_t i = 0; rest != nullptr && i < marks.size(); ++i) {
            if (!marks[i] && !check(rest, value.items[i])) {
                return value.is(Json::Kind::kArray) ? walk_.in_item(i) : walk_.in_field(value.items[i].key);
            }
            marks[i] = true;
        }
        return true;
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
        if (constant != nullptr && (constant->kind != value.kind || comparable(*constant) != text)) {
            return breaks(value, *constant);
        }
        return choices == nullptr || documents_.enums_.at(choices).contains(text) || breaks(value, *choices);
    }

    bool check_combinations(const Json& schema, const Json& value, Marks& marks) {
        const auto fits = [&](const Json& part) { return check(&part, value, &marks); };
        if (const Json* const all = schema.find("allOf"); all && !std::ranges::all_of(all->items, fits)) return false;
        if (const Json* const any = schema.find("anyOf"); any != nullptr) {
            // Each branch that fits adds its marks.
            if (marks.empty() ? std::ranges::none_of(any->items, fits) : std::ranges::count_if(any->items, fits) == 0) {
                return breaks(value, *any);
            }
        }
        if (const Json* const one = schema.find("oneOf"); one && std::ranges::count_if(one->items, fits) != 1) {
            return breaks(value, *one);
        }
        if (const Json* const none = schema.find("not"); none && check(none, value)) return breaks(value, *none);
        const Json* const condition = schema.find("if");
        return condition == nullptr || check(schema.find(fits(*condition) ? "then" : "else"), value, &marks);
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

    bool check_count(const Json& schema, std::string_view min, std::string_view max, std::size_t count,
                     const Json& value) {
        const Json* const least = schema.find(min);
        const Json* const most = schema.find(max);
        const auto number = static_cast<long double>(count);
        if (least != nullptr && number < number_of(*least)) return breaks(value, *least);
        return most == nullptr || number <= number_of(*most) || breaks(value, *most);
    }

    bool matches(const std::string& pattern, const std::string& text) {
        const Patterns::Match match = documents_.patterns_.match(pattern, text, walk_);
        if (match == Patterns::Match::kUnknown) return stop_at(documents_.patterns_.obstacle(pattern));
        return match == Patterns::Match::kYes;
    }

    bool check_string(const Json& schema, const Json& value) {
        if (!check_count(schema, "minLength", "maxLength", count_code_points(value.text), value)) return false;
        const Json* const pattern = schema.find("pattern");
        return pattern == nullptr || matches(pattern->text, value.text) || breaks(value, *pattern);
    }

    bool check_array(const Json& schema, const Json& value, Marks& marks) {
        if (!walk_.spend(value.items.size()) || !check_count(schema, "minItems", "maxItems", value.items.size(), value))
            return false;
        const Json* const leading = leading_items(schema);
        const Json* const others = other_items(schema);
        for (std::size_t i = 0; i < value.items.size(); ++i) {
            const bool leads = leading != nullptr && i < leading->items.size();
            if (!check(leads ? &leading->items[i] : others, value.items[i])) return walk_.in_item(i);
            mark(marks, i, leads || others != nullptr);
        }
        if (const Json* const unique = schema.find("uniqueItems"); unique != nullptr && unique->is_true()) {
            std::set<std::string> seen;
            for (const Json& item : value.items) {
                if (!seen.insert(comparable(item)).second) return breaks(value, *unique);
            }
        }
        const Json* const wanted = schema.find("contains");
        if (wanted == nullptr) return true;
        std::size_t count = 0;
        for (std::size_t i = 0; i < value.items.size(); ++i) {
            const bool fits = check(wanted, value.items[i]);
            mark(marks, i, fits);
            count += fits;
        }
        if (count == 0 && schema.find("minContains") == nullptr) return breaks(value, *wanted);
        return check_count(schema, "minContains", "maxContains", count, value);
    }

    bool check_required(const Json& names, const Json& value) {
        for (const Json& name : names.items) {
            if (!walk_.spend(2)) return false;
            if (value.find(name.text) == nullptr) return walk_.fail("it is missing") || walk_.in_field(name.text);
        }
        return true;
    }

    bool check_member(const Json& schema, const Json& member, bool& is_described) {
        const Json* const properties = schema.find("properties");
        const Json* const named = properties != nullptr ? properties->find(member.key) : nullptr;
        is_described = named != nullptr;
        if (!walk_.spend(4 + member.key.size() / 4) || !check(named, member)) return false;
        if (const Json* const patterns = schema.find("patternProperties")) {
            for (const Json& pattern : patterns->items) {
                if (!matches(pattern.key, member.key)) continue;
                is_described = true;
                if (!check(&pattern, member)) return false;
            }
        }
        const Json* const additional = is_described ? nullptr : schema.find("additionalProperties");
        if (!check(additional, member)) return false;
        is_described |= additional != nullptr;
        const Json* const names = schema.find("propertyNames");
        return names == nullptr || check(names, {Json::Kind::kString, member.key, {}, {}, {}});
    }

    bool check_object(const Json& schema, const Json& value, Marks& marks) {
        if (!check_count(schema, "minProperties", "maxProperties", value.items.size(), value)) return false;
        if (const Json* const names = schema.find("required"); names && !check_required(*names, value)) return false;
        for (std::size_t i = 0; i < value.items.size(); ++i) {
            bool is_described = false;
            if (!check_member(schema, value.items[i], is_described)) return walk_.in_field(value.items[i].key);
            mark(marks, i, is_described);
        }
        for (const char* const keyword : {"dependencies", "dependentRequired", "dependentSchemas"}) {
            const Json* const rules = schema.find(keyword);
            for (std::size_t i = 0; rules != nullptr && i < value.items.size(); ++i) {
                const Json* const rule = rules->find(value.items[i].key);
                if (!(rule && rule->is(Json::Kind::kArray) ? check_required(*rule, value)
                                                           : check(rule, value, &marks))) {
                    return false;
                }
            }
        }
        return true;
    }

    const Documents& documents_;
    Walk& walk_;
    std::string& obstacle_;
};

bool Documents::validate(const Json& schema, const Json& value, Walk& walk, std::string& obstacle) const {
    return Validator{*this, walk, obstacle}.check(&schema, value);
}

}  // namespace millrace::schema::jsonschema
