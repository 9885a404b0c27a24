// SPDX-License-Identifier: Apache-2.0
#include "common/schema/json_pair.h"

#include <algorithm>

#include "common/base/text.h"

namespace millrace::schema::jsonschema {
namespace {

// The other keywords only describe or hold schemas.
bool limits_values(std::string_view keyword) {
    static const std::vector<std::string_view> kKeywords = split(
        "$dynamicRef $recursiveRef $ref additionalItems additionalProperties allOf anyOf const contains dependencies "
        "dependentRequired dependentSchemas else enum exclusiveMaximum exclusiveMinimum format if items maxContains "
        "maxItems maxLength maxProperties maximum minContains minItems minLength minProperties minimum multipleOf not "
        "oneOf pattern patternProperties prefixItems properties propertyNames required then type unevaluatedItems "
        "unevaluatedProperties uniqueItems",
        " ");
    return std::ranges::binary_search(kKeywords, keyword);
}

}  // namespace

bool SchemaPair::same_values(const Json& a, const Json& b) {
    return a.kind == b.kind && walk_.spend(1 + (a.size() + b.size()) / 4) &&
           a.dump(Json::Form::kComparable) == b.dump(Json::Form::kComparable);
}

bool SchemaPair::same_on_top(const Json& a, const Json& b, std::vector<Nodes>& inner) {
    if (a.kind != b.kind || !walk_.spend(12 + a.items.size() + b.items.size())) return false;
    const auto add = [&](const Json& x, const Json* y) {
        if (y == nullptr || x.kind != y->kind) return false;
        if (!x.is(Json::Kind::kObject) && !x.is(Json::Kind::kArray)) return same_values(x, *y);
        inner.emplace_back(&x, y);
        return true;
    };
    const Documents& of_a = owner(a);
    const Documents& of_b = owner(b);
    if (!of_a.has_schema(a) || !of_b.has_schema(b)) {
        if (of_a.has_schema(a) || of_b.has_schema(b) || a.items.size() != b.items.size()) return false;
        for (std::size_t i = 0; i < a.items.size(); ++i) {
            if (!add(a.items[i], a.is(Json::Kind::kArray) ? &b.items[i] : b.find(a.items[i].key))) return false;
        }
        return a.text == b.text;
    }
    const auto counts = [](const Documents& documents, const Json& schema, const Json& keyword) {
        return limits_values(keyword.key) && (keyword.key == "$ref" || !documents.is_only_ref(schema));
    };
    auto unmatched = std::ranges::count_if(b.items, [&](const Json& keyword) { return counts(of_b, b, keyword); });
    for (const Json& keyword : a.items) {
        if (!counts(of_a, a, keyword)) continue;
        const Json* const other = b.find(keyword.key);
        if (other == nullptr || !counts(of_b, b, *other)) return false;
        --unmatched;
        const bool is_data = keyword.key == "const" || keyword.key == "enum";
        if (keyword.key == "$ref" ? !add(*of_a.target_of(a), of_b.target_of(b))
                                  : !(is_data ? same_values(keyword, *other) : add(keyword, other))) {
            return false;
        }
    }
    if (of_a.obstacle_in(a) != nullptr || of_b.obstacle_in(b) != nullptr) {
        // A dynamic reference may lead to any part of the documents.
        if (!all_same_) all_same_ = readers_.comparable() == writers_.comparable();
        if (!*all_same_) return false;
    }
    return unmatched == 0;
}

bool SchemaPair::same(const Json* a, const Json* b) {
    if (a == b) return true;
    if (a == nullptr || b == nullptr || !walk_.spend(2)) return false;
    if (const auto known = same_.find({a, b}); known != same_.end()) return known->second;
    // References form cycles, so this visits each pair once, and then spreads each difference to all that lead to it.
    std::vector<Nodes> waiting{{a, b}};
    std::vector<Nodes> different;
    std::multimap<Nodes, Nodes> leads_from;
    same_[{a, b}] = true;
    while (!waiting.empty()) {
        const Nodes nodes = waiting.back();
        waiting.pop_back();
        std::vector<Nodes> inner;
        if (!same_on_top(*nodes.first, *nodes.second, inner)) {
            different.push_back(nodes);
            continue;
        }
        for (const Nodes& next : inner) {
            const auto [known, is_new] = same_.emplace(next, true);
            if (is_new) waiting.push_back(next);
            if (!known->second) different.push_back(nodes);
            leads_from.emplace(next, nodes);
        }
    }
    while (!different.empty()) {
        const Nodes nodes = different.back();
        different.pop_back();
        if (!std::exchange(same_[nodes], false)) continue;
        for (auto [at, end] = leads_from.equal_range(nodes); at != end; ++at) different.push_back(at->second);
    }
    return same_[{a, b}];
}

void SchemaPair::pay_for_patterns(const Documents& documents) {
    if (paid_.insert(&documents).second) walk_.spend(documents.patterns().compile_steps());
}

std::optional<bool> SchemaPair::accepts(const Json& schema, const Json& value) {
    pay_for_patterns(owner(schema));
    std::string obstacle;
    const bool fits = owner(schema).validate(schema, value, walk_, obstacle);
    if (!obstacle.empty() || walk_.gave_up()) return std::nullopt;
    return fits;
}

std::optional<bool> SchemaPair::matches(const Json& schema, const std::string& pattern, const std::string& name) {
    pay_for_patterns(owner(schema));
    const Patterns::Match match = owner(schema).patterns().match(pattern, name, walk_);
    if (match == Patterns::Match::kUnknown) return std::nullopt;
    return match == Patterns::Match::kYes;
}

void SchemaPair::add_parts(const Json* schema, Schemas& parts) {
    if (schema == nullptr || schema->is_true() || !walk_.spend(4 + parts.size() / 8)) return;
    if (std::ranges::find(parts, schema) != parts.end()) return;
    const Documents& documents = owner(*schema);
    walk_.descend([&] {
        if (!documents.is_only_ref(*schema)) {
            parts.push_back(schema);
            for (const Json& part : items_at(*schema, "allOf")) add_parts(&part, parts);
        }
        add_parts(documents.target_of(*schema), parts);
        return true;
    });
}

const std::vector<Json>& SchemaPair::items_at(const Json& schema, std::string_view keyword) {
    const Json* const list = schema.find(keyword);
    return walk_.spend(1 + (list != nullptr ? list->items.size() : 0)) && list != nullptr ? list->items : no_items_;
}

}  // namespace millrace::schema::jsonschema
