// SPDX-License-Identifier: Apache-2.0
//
// The rules of json_rules.h for the items of arrays and the members of objects.
#include "common/schema/json_rules.h"

namespace millrace::schema::jsonschema {
namespace {

constexpr const char* kDependencies[] = {"dependencies", "dependentRequired", "dependentSchemas"};

std::size_t leading_count(const Json& schema) {
    return leading_items(schema) != nullptr ? leading_items(schema)->items.size() : 0;
}

const Json* item_rule(const Json& schema, std::size_t index) {
    return index < leading_count(schema) ? &leading_items(schema)->items[index] : other_items(schema);
}

const char* unevaluated_keyword(TypeSet type) { return type == kArray ? "unevaluatedItems" : "unevaluatedProperties"; }

// Whether the schema evaluates every item or member.
bool evaluates_all(const Json& schema, TypeSet type) {
    return (type == kArray ? other_items(schema) : schema.find("additionalProperties")) != nullptr;
}

bool is_in(const Schemas& schemas, const Json* schema) { return std::ranges::find(schemas, schema) != schemas.end(); }

long double count_at(const Json& schema, std::string_view keyword, long double absent) {
    return schema.find(keyword) != nullptr ? number_of(*schema.find(keyword)) : absent;
}

constexpr long double kEndless = 1e30L;

}  // namespace

Schemas Coverage::reach_of(const Json& schema, const Written& written, const Schemas& skipped) {
    Schemas reach;
    pair_.add_parts(&schema, reach);
    for (std::size_t i = 0; i < reach.size() && walk_.spend(8 + skipped.size()); ++i) {
        const Json& part = *reach[i];
        for (const char* const keyword : {"anyOf", "oneOf", "dependencies", "dependentSchemas"}) {
            if (is_in(skipped, part.find(keyword))) continue;
            for (const Json& branch : pair_.items_at(part, keyword)) {
                if (branch.is(Json::Kind::kArray) || !walk_.spend(written.excluded.size() / 8)) continue;
                if (!is_in(written.excluded, &branch)) pair_.add_parts(&branch, reach);
            }
        }
        if (part.find("if") == nullptr || is_in(skipped, part.find("if"))) continue;
        for (const char* const keyword : {"if", "then", "else"}) pair_.add_parts(part.find(keyword), reach);
    }
    return reach;
}

std::vector<Coverage::Rest> Coverage::rests_of(const Written& written, const Schemas& same_conditions) {
    std::vector<Rest> rests;
    for (const Json* const part : written.parts) {
        const Json* const additional = written.type == kObject ? part->find("additionalProperties") : nullptr;
        if (additional != nullptr) rests.push_back({additional, {part}});
        const Json* const rule = part->find(unevaluated_keyword(written.type));
        if (rule == nullptr) continue;
        Schemas reach = reach_of(*part, written, same_conditions);
        const bool may_be_idle = std::ranges::any_of(reach, [&](const Json* holder) {
            return evaluates_all(*holder, written.type) || pair_.owner(*holder).obstacle_in(*holder) != nullptr ||
                   (holder != part && holder->find(rule->key) != nullptr) ||
                   (written.type == kArray && holder->find("contains") != nullptr);
        });
        if (!may_be_idle) rests.push_back({rule, std::move(reach)});
    }
    return rests;
}

bool Coverage::holds_for_arrays(const Json& reader, const Written& written) {
    if (!holds_for_counts(reader, written, "Items")) return false;
    const Json* const unique = reader.find("uniqueItems");
    if (unique != nullptr && unique->is_true() && !has_same(reader, written, unique->key)) return stricter(unique->key);
    const auto own_rule = [&](std::size_t index) { return item_rule(reader, index); };
    return covers_items(own_rule, leading_count(reader), written, rests_of(written)) &&
           holds_for_contains(reader, written) && holds_for_unevaluated(reader, written);
}

bool Coverage::covers_items(const std::function<const Json*(std::size_t)>& rule_at, std::size_t leading,
                            const Written& written, const std::vector<Rest>& rests) {
    long double most = kEndless;
    for (const Json* const part : written.parts) {
        leading = std::max(leading, leading_count(*part));
        most = std::min(most, count_at(*part, "maxItems", kEndless));
    }
    // The last index stands for all further ones. It has the fewest rules of the writer.
    for (std::size_t i = 0; i <= leading && static_cast<long double>(i) < most; ++i) {
        Schemas rules;
        for (const Json* const part : written.parts) rules.push_back(item_rule(*part, i));
        for (const Rest& rest : rests) {
            const auto describes_it = [i](const Json* holder) { return i < leading_count(*holder); };
            if (walk_.spend(rest.holders.size()) && std::ranges::none_of(rest.holders, describes_it)) {
                rules.push_back(rest.rule);
            }
        }
        if (!walk_.spend(4 + rules.size()) || !covers(rule_at(i), std::move(rules))) return walk_.in_item(i);
    }
    return true;
}

bool Coverage::holds_for_contains(const Json& reader, const Written& written) {
    const Json* const wanted = reader.find("contains");
    if (wanted == nullptr) return true;
    const long double least = count_at(reader, "minContains", 1);
    const long double most = count_at(reader, "maxContains", kEndless);
    const auto has_enough = [&](const Json& part) {
        return part.find("contains") && count_at(part, "minContains", 1) >= least &&
               covers(wanted, {part.find("contains")});
    };
    const auto has_few = [&](const Json& part) {
        return count_at(part, "maxItems", kEndless) <= most ||
               (count_at(part, "maxContains", kEndless) <= most && pair_.same(wanted, part.find("contains")));
    };
    if (least > 0 && !written.any_part(has_enough)) return stricter("contains or minContains");
    return reader.find("maxContains") == nullptr || written.any_part(has_few) || stricter("maxContains");
}

std::set<std::string_view> Coverage::required_by(const Written& written) {
    std::set<std::string_view> names;
    for (const Json* const part : written.parts) {
        for (const Json& name : pair_.items_at(*part, "required")) names.insert(name.text);
    }
    return names;
}

std::optional<bool> Coverage::add_rules(const Json& schema, const std::string& name, Schemas& rules, bool doubtful) {
    const Json* const properties = schema.find("properties");
    const Json* const named = properties != nullptr ? properties->find(name) : nullptr;
    std::optional<bool> described = named != nullptr;
    if (named != nullptr) rules.push_back(named);
    walk_.spend(1 + name.size() / 16);
    for (const Json& pattern : pair_.items_at(schema, "patternProperties")) {
        const std::optional<bool> fits = pair_.matches(schema, pattern.key, name);
        if (fits.value_or(doubtful)) rules.push_back(&pattern);
        if (described != true && fits != false) described = fits;
    }
    return described;
}

Schemas Coverage::rules_for(const std::string& name, const Written& written, const std::vector<Rest>& rests) {
    Schemas rules;
    for (const Json* const part : written.parts) add_rules(*part, name, rules, false);
    for (const Rest& rest : rests) {
        Schemas unused;
        const auto leaves_it = [&](const Json* holder) { return add_rules(*holder, name, unused, false) == false; };
        if (std::ranges::all_of(rest.holders, leaves_it)) rules.push_back(rest.rule);
    }
    return rules;
}

std::set<std::string> Coverage::names_in(const Schemas& schemas, const std::vector<Rest>& rests) {
    std::set<std::string> names;
    const auto add = [&](const Schemas& some) {
        for (const Json* const schema : some) {
            for (const Json& property : pair_.items_at(*schema, "properties")) {
                if (walk_.spend(2 + property.key.size() / 16)) names.insert(property.key);
            }
        }
    };
    add(schemas);
    for (const Rest& rest : rests) add(rest.holders);
    return names;
}

bool Coverage::covers_unnamed(const Json* rule, const Json* pattern, const Schemas& unmatched, const Written& written,
                              const std::vector<Rest>& rests) {
    Schemas sure;
    for (const Json* const part : written.parts) {
        const Json* const patterns = part->find("patternProperties");
        if (pattern != nullptr && patterns != nullptr) sure.push_back(patterns->find(pattern->key));
    }
    const auto may_match = [&](const Json& other) {
        if (!walk_.spend(4 + unmatched.size() + other.key.size() / 4)) return true;
        if (pattern != nullptr && exclude_each_other(pattern->key, other.key)) return false;
        return std::ranges::none_of(unmatched, [&](const Json* schema) {
            return schema->find("patternProperties") && schema->find("patternProperties")->find(other.key);
        });
    };
    // A member falls under the rule for the rest, or under one of the patterns beside it. A null rule allows anything.
    std::vector<Schemas> alternatives;
    for (const Rest& rest : rests) {
        Schemas rules{rest.rule};
        for (const Json* const holder : rest.holders) {
            for (const Json& other : pair_.items_at(*holder, "patternProperties")) {
                if (may_match(other)) rules.push_back(is_in(written.parts, holder) ? &other : nullptr);
            }
        }
        if (rules.size() == 1) sure.push_back(rest.rule);
        if (rules.size() > 1) alternatives.push_back(std::move(rules));
    }
    const auto covers_with = [&](const Json* one) {
        Schemas rules = sure;
        rules.push_back(one);
        return covers(rule, std::move(rules));
    };
    return covers_with(nullptr) || std::ranges::any_of(alternatives, [&](const Schemas& rules) {
               return std::ranges::all_of(rules, covers_with);
           });
}

bool Coverage::holds_for_objects(const Json& reader, const Written& written) {
    if (!holds_for_counts(reader, written, "Properties")) return false;
    const std::set<std::string_view> always = required_by(written);
    for (const Json& name : pair_.items_at(reader, "required")) {
        if (!always.contains(name.text)) return walk_.fail("only the reader requires it") || walk_.in_field(name.text);
    }
    const std::vector<Rest> rests = rests_of(written);
    const Json* const additional = reader.find("additionalProperties");
    Schemas naming{&reader};
    const bool has_wide_rules = additional != nullptr || reader.find("patternProperties") != nullptr;
    if (has_wide_rules) naming.insert(naming.end(), written.parts.begin(), written.parts.end());
    const bool keeps_wide_rules = written.any_part([&](const Json& part) {
        return pair_.same(additional, part.find("additionalProperties")) &&
               pair_.same(reader.find("patternProperties"), part.find("patternProperties"));
    });
    for (const std::string& name : names_in(naming, has_wide_rules ? rests : std::vector<Rest>{})) {
        Schemas rules;
        if (add_rules(reader, name, rules, true) != true) rules.push_back(additional);
        for (const Json* const rule : rules) {
            if (rule != nullptr && !covers(rule, rules_for(name, written, rests))) return walk_.in_field(name);
        }
    }
    if (!keeps_wide_rules) {
        for (const Json& pattern : pair_.items_at(reader, "patternProperties")) {
            if (!covers_unnamed(&pattern, &pattern, {}, written, rests)) {
                return stricter("patternProperties " + shown(pattern.key));
            }
        }
        if (!covers_unnamed(additional, nullptr, {&reader}, written, rests)) return stricter("additionalProperties");
    }
    return holds_for_names(reader, written) && holds_for_dependencies(reader, written) &&
           holds_for_unevaluated(reader, written);
}

bool Coverage::holds_for_names(const Json& reader, const Written& written) {
    const Json* const rule = reader.find("propertyNames");
    if (rule == nullptr) return true;
    Written names{.type = kString};
    for (const Json* const part : written.parts) names = with(std::move(names), part->find(rule->key));
    const auto has_only_good_names = [&](const Json& part) {
        const Json* const additional = part.find("additionalProperties");
        if (additional == nullptr || types_allowed(*additional) != 0 || part.find("patternProperties")) return false;
        return std::ranges::all_of(pair_.items_at(part, "properties"), [&](const Json& property) {
            return pair_.accepts(*rule, {Json::Kind::kString, property.key, {}, {}, {}}) == true;
        });
    };
    return holds(rule, names) || written.any_part(has_only_good_names) || stricter(rule->key);
}

bool Coverage::holds_for_dependencies(const Json& reader, const Written& written) {
    for (const char* const keyword : kDependencies) {
        if (has_same(reader, written, keyword)) continue;
        for (const Json& rule : pair_.items_at(reader, keyword)) {
            if (allows_nothing(rules_for(rule.key, written, rests_of(written)), 0)) continue;
            // These are the writer's values that have the member.
            Written having = written;
            std::set<std::string_view> present{rule.key};
            for (const Json* const part : written.parts) {
                for (const char* const own_keyword : kDependencies) {
                    const Json* const own = part->find(own_keyword) ? part->find(own_keyword)->find(rule.key) : nullptr;
                    if (own == nullptr || !walk_.spend(own->items.size())) continue;
                    if (!own->is(Json::Kind::kArray)) {
                        having = with(std::move(having), own);
                        continue;
                    }
                    for (const Json& name : own->items) present.insert(name.text);
                }
            }
            present.merge(required_by(having));
            const auto is_present = [&](const Json& name) { return walk_.spend(1) && present.contains(name.text); };
            if (rule.is(Json::Kind::kArray) ? !std::ranges::all_of(rule.items, is_present) : !holds(&rule, having)) {
                return stricter(keyword + (" for " + shown(rule.key)));
            }
        }
    }
    return true;
}

bool Coverage::holds_for_unevaluated(const Json& reader, const Written& written) {
    const Json* const rule = reader.find(unevaluated_keyword(written.type));
    if (rule == nullptr || rule->is_true()) return true;
    // These schemas evaluate every written value. The caller refuses the change unless the first ones fit it.
    Schemas sure;
    pair_.add_parts(&reader, sure);
    // If both sides have the same condition, a member that it leaves to this rule is also left to the writer's rule.
    Schemas same_conditions;
    for (std::size_t i = 0; i < sure.size() && !walk_.gave_up(); ++i) {
        const Json& holder = *sure[i];
        if (evaluates_all(holder, written.type) || (i > 0 && holder.find(rule->key) != nullptr)) return true;
        for (const Json* const part : written.parts) {
            const auto is_same = [&](const char* key) { return pair_.same(holder.find(key), part->find(key)); };
            for (const char* const keyword : {"anyOf", "oneOf", "dependencies", "dependentSchemas", "if"}) {
                if (!walk_.spend(1) || holder.find(keyword) == nullptr || !is_same(keyword)) continue;
                if (keyword != std::string_view{"if"} || (is_same("then") && is_same("else"))) {
                    same_conditions.push_back(part->find(keyword));
                }
            }
        }
        for (const char* const keyword : {"anyOf", "oneOf"}) {
            for (const Json& branch : pair_.items_at(holder, keyword)) {
                if (holds(&branch, {.type = written.type, .parts = written.parts})) pair_.add_parts(&branch, sure);
            }
        }
    }
    const std::vector<Rest> rests = rests_of(written, same_conditions);
    if (written.type == kArray) {
        std::size_t leading = 0;
        for (const Json* const holder : sure) leading = std::max(leading, leading_count(*holder));
        const auto rule_at = [&](std::size_t index) { return index < leading ? nullptr : rule; };
        return covers_items(rule_at, leading, written, rests) || stricter(rule->key);
    }
    for (const std::string& name : names_in(written.parts, rests)) {
        Schemas unused;
        const auto takes_it = [&](const Json* holder) { return add_rules(*holder, name, unused, false) == true; };
        if (std::ranges::none_of(sure, takes_it) && !covers(rule, rules_for(name, written, rests))) {
            return stricter(rule->key) || walk_.in_field(name);
        }
    }
    return covers_unnamed(rule, nullptr, sure, written, rests) || stricter(rule->key);
}

}  // namespace millrace::schema::jsonschema
