// SPDX-License-Identifier: Apache-2.0
#include "common/schema/json_rules.h"

namespace millrace::schema::jsonschema {
namespace {

// A tag such as {"meta": {"kind": "created"}} lies two levels down.
constexpr int kTagDepth = 2;

TypeSet types_of(const Written& written) {
    TypeSet types = 2 * kObject - 1;
    for (const Json* const part : written.parts) types &= types_allowed(*part);
    return types;
}

// Returns a list that has all written values, if a part gives one.
std::optional<std::vector<const Json*>> listed_values(const Written& written) {
    for (const Json* const part : written.parts) {
        if (const Json* const constant = part->find("const")) return std::vector{constant};
        const Json* const choices = part->find("enum");
        if (choices == nullptr) continue;
        std::vector<const Json*> values;
        for (const Json& value : choices->items) values.push_back(&value);
        return values;
    }
    return std::nullopt;
}

const Json kNullValue{Json::Kind::kNull, "null", {}, {}, {}};
const Json kTrueValue{Json::Kind::kBoolean, "true", {}, {}, {}};
const Json kFalseValue{Json::Kind::kBoolean, "false", {}, {}, {}};

}  // namespace

bool Coverage::covers(const Json* reader, Schemas writers) {
    if (reader == nullptr || reader->is_true()) return true;
    std::erase(writers, nullptr);
    if (!walk_.spend(8 + writers.size())) return false;
    const Claim claim{reader, std::move(writers)};
    if (const auto known = refuted_.find(claim); known != refuted_.end()) {
        walk_.fault = known->second;
        return false;
    }
    // A recursive schema meets a claim again for a part of the value. It counts as true unless its first proof fails.
    const std::size_t mark = order_.size();
    const auto [at, is_new] = assumed_.insert(claim);
    if (!is_new) return true;
    order_.push_back(at);
    Written written;
    for (const Json* const writer : claim.second) written = with(std::move(written), writer);
    for (written.type = 1; written.type <= kObject; written.type *= 2) {
        if (holds(reader, written)) continue;
        for (; order_.size() > mark; order_.pop_back()) assumed_.erase(order_.back());
        refuted_[claim] = walk_.fault;
        return false;
    }
    return true;
}

Written Coverage::with(Written written, const Json* schema) {
    const std::size_t known = written.parts.size();
    walk_.spend(4 + (known + written.excluded.size()) / 8);
    pair_.add_parts(schema, written.parts);
    for (std::size_t i = known; i < written.parts.size(); ++i) {
        if (const Json* const none = written.parts[i]->find("not")) written.excluded.push_back(none);
        for (const char* const keyword : {"anyOf", "oneOf"}) {
            if (const Json* const choice = written.parts[i]->find(keyword)) written.choices.push_back(choice);
        }
    }
    return written;
}

bool Coverage::holds(const Json* reader, const Written& written) {
    if (reader == nullptr || reader->is_true()) return true;
    return walk_.spend(2 + 2 * written.parts.size()) && walk_.descend([&] {
        if ((types_of(written) & written.type) == 0) return true;
        if (written.any_part([&](const Json& part) { return pair_.same(reader, &part); })) return true;
        const auto values = listed_values(written);
        if (values && holds_for_values(*reader, written, *values)) return true;
        Walk::Fault fault = walk_.fault;
        if (holds_by_keywords(*reader, written)) return true;
        if (!values) fault = walk_.fault;
        if (written.type <= kBoolean && holds_for_values(*reader, written, {&kNullValue, &kTrueValue, &kFalseValue})) {
            return true;
        }
        if (is_empty(written, kTagDepth)) return true;
        for (const Json* const choice : written.choices) {
            if (holds_by_cases(*reader, written, *choice)) return true;
            fault = walk_.fault;
        }
        if (!walk_.gave_up()) walk_.fault = std::move(fault);
        return false;
    });
}

bool Coverage::holds_for_values(const Json& reader, const Written& written, const std::vector<const Json*>& values) {
    if (!walk_.spend(values.size())) return false;
    for (const Json* const value : values) {
        if (!walk_.spend(value->text.size() / 4)) return false;
        if (type_of(*value) != written.type) continue;
        if (pair_.accepts(reader, *value) == true) continue;
        if (written.any_part([&](const Json& part) { return pair_.accepts(part, *value) == false; })) continue;
        const auto takes_it = [&](const Json* excluded) { return pair_.accepts(*excluded, *value) == true; };
        if (std::ranges::any_of(written.excluded, takes_it)) continue;
        return walk_.fail("the reader refuses " + value->described() + ", which the writer allows");
    }
    return true;
}

bool Coverage::holds_by_cases(const Json& reader, const Written& written, const Json& choice) {
    // Splitting the other choices too would take exponential time.
    Written base = written;
    base.choices.clear();
    for (const Json& branch : choice.items) {
        Written one = with(base, &branch);
        if ((types_of(one) & one.type) == 0) continue;
        if (choice.key == "oneOf" && walk_.spend(choice.items.size() / 8)) {
            for (const Json& other : choice.items) {
                if (&other != &branch) one.excluded.push_back(&other);
            }
        }
        if (!holds(&reader, one)) return false;
    }
    return !walk_.gave_up();
}

bool Coverage::is_empty(const Written& written, int depth) {
    if (!walk_.spend(2 + 2 * written.parts.size())) return false;
    if ((types_of(written) & written.type) == 0) return true;
    if (const auto values = listed_values(written); values && holds_for_values(kFalseValue, written, *values)) {
        return true;
    }
    if (written.type == kObject && depth > 0) {
        const std::vector<Rest> rests = rests_of(written);
        for (const std::string_view name : required_by(written)) {
            if (allows_nothing(rules_for(std::string{name}, written, rests), depth - 1)) return true;
        }
    }
    if (written.excluded.empty()) return false;
    // Only the cheap proofs, because each case of a oneOf excludes all other branches.
    const Written plain{.type = written.type, .parts = written.parts};
    return std::ranges::any_of(written.excluded, [&](const Json* excluded) {
        if (written.any_part([&](const Json& part) { return pair_.same(excluded, &part); })) return true;
        return written.excluded.size() <= 8 && holds(excluded, plain);
    });
}

bool Coverage::allows_nothing(const Schemas& schemas, int depth) {
    Written written;
    for (const Json* const schema : schemas) written = with(std::move(written), schema);
    const TypeSet types = types_of(written);
    for (written.type = 1; written.type <= kObject; written.type *= 2) {
        if ((types & written.type) != 0 && !is_empty(written, depth)) return false;
    }
    return true;
}

bool Coverage::stricter(std::string_view keyword) {
    return walk_.fail("the reader's " + std::string{keyword} + " is stricter");
}

// Also true if the reader lacks the keyword.
bool Coverage::has_same(const Json& reader, const Written& written, std::string_view keyword) {
    const Json* const read = reader.find(keyword);
    return read == nullptr || written.any_part([&](const Json& part) { return pair_.same(read, part.find(keyword)); });
}

bool Coverage::holds_by_keywords(const Json& reader, const Written& written) {
    const Documents& documents = pair_.owner(reader);
    if (!walk_.spend(8) || !holds(documents.target_of(reader), written)) return false;
    if (documents.is_only_ref(reader)) return true;
    if (const Json* const keyword = documents.obstacle_in(reader)) {
        return walk_.fail("Millrace cannot check a change to a schema that has this " + keyword->key);
    }
    if (!holds_for_type(reader, written)) return false;
    for (const Json& part : pair_.items_at(reader, "allOf")) {
        if (!holds(&part, written)) return false;
    }
    if (!has_same(reader, written, "format")) return stricter("format");
    if (!has_same(reader, written, "not")) {
        // The writer's own "not" may exclude more.
        const Written none = with({.type = written.type}, reader.find("not"));
        const auto has_it = [&](const Json* excluded) { return holds(excluded, none); };
        if (!is_empty(with(written, reader.find("not")), kTagDepth) && std::ranges::none_of(written.excluded, has_it)) {
            return stricter("keyword 'not'");
        }
    }
    return holds_for_choice(reader, written, "anyOf") && holds_for_choice(reader, written, "oneOf") &&
           holds_for_condition(reader, written);
}

bool Coverage::holds_for_choice(const Json& reader, const Written& written, std::string_view keyword) {
    if (has_same(reader, written, keyword)) return true;
    const std::vector<Json>& branches = pair_.items_at(reader, keyword);
    // The caller splits the writer's choices, so that each case can find its own branch.
    const Written plain{.type = written.type, .parts = written.parts};
    const Written whole{.type = written.type, .parts = written.parts, .excluded = written.excluded};
    std::optional<Walk::Fault> closest;
    const auto is_unchanged = [&](const Json& branch) {
        return written.any_part([&](const Json& part) { return pair_.same(&branch, &part); });
    };
    const auto takes_all = [&](const Json& branch) {
        if (holds(&branch, plain)) return true;
        if (!closest || walk_.fault.path.size() > closest->path.size()) closest = walk_.fault;
        return false;
    };
    auto taker = std::ranges::find_if(branches, is_unchanged);
    if (taker == branches.end()) taker = std::ranges::find_if(branches, takes_all);
    if (taker == branches.end()) {
        if (closest && !closest->path.empty() && branches.size() <= 2 && !walk_.gave_up()) {
            walk_.fault = *closest;
            return false;
        }
        return walk_.fail("no branch of the reader's " + std::string{keyword} + " takes the writer's " +
                          type_names(written.type));
    }
    if (keyword == "anyOf") return true;
    // Most branches keep their order, so each search for an excluded one begins behind the last find.
    std::size_t next = 0;
    const auto is_excluded = [&](const Json& other) {
        for (std::size_t tries = whole.excluded.size(); tries > 0; --tries) {
            if (pair_.same(&other, whole.excluded[next++ % whole.excluded.size()])) return true;
        }
        return false;
    };
    for (const Json& other : branches) {
        if (&other == &*taker || is_excluded(other) || is_empty(with(whole, &other), kTagDepth)) continue;
        return walk_.fail("a value of the writer may fit two branches of the reader's oneOf");
    }
    return true;
}

bool Coverage::holds_for_condition(const Json& reader, const Written& written) {
    const Json* const condition = reader.find("if");
    if (condition == nullptr) return true;
    Written met = with(written, condition);
    Written unmet = written;
    unmet.excluded.push_back(condition);
    for (const Json* const part : written.parts) {
        if (!pair_.same(condition, part->find("if"))) continue;
        met = with(std::move(met), part->find("then"));
        unmet = with(std::move(unmet), part->find("else"));
    }
    for (const auto& [keyword, values] : {std::pair{"then", &met}, std::pair{"else", &unmet}}) {
        if (holds(reader.find(keyword), *values)) continue;
        if (!walk_.gave_up()) walk_.fault.why += std::string{", under 'if' and '"} + keyword + "'";
        return false;
    }
    return true;
}

bool Coverage::holds_for_type(const Json& reader, const Written& written) {
    const TypeSet read = types_allowed(reader);
    if (read == 0) return walk_.fail("the writer allows it, and the reader does not");
    if ((read & written.type) == 0) {
        return walk_.fail("the reader takes " + type_names(read) + ", but the writer allows " +
                          (written.parts.empty() ? "any value here" : type_names(types_of(written))));
    }
    for (const char* const keyword : {"enum", "const"}) {
        const Json* const list = reader.find(keyword);
        const auto has_it = [&](const Json& part) {
            return part.find(keyword) && pair_.same_values(*list, *part.find(keyword));
        };
        if (list != nullptr && !written.any_part(has_it)) return stricter("list of values");
    }
    if (written.type == kInteger || written.type == kFraction) return holds_for_numbers(reader, written);
    if (written.type == kString) {
        return holds_for_counts(reader, written, "Length") &&
               (has_same(reader, written, "pattern") || stricter("pattern"));
    }
    if (written.type == kArray) return holds_for_arrays(reader, written);
    return written.type != kObject || holds_for_objects(reader, written);
}

bool Coverage::holds_for_numbers(const Json& reader, const Written& written) {
    for (const bool upper : {false, true}) {
        const std::optional<Bound> read = Bound::of(reader, upper);
        const auto stays_within = [&](const Json& part) {
            const std::optional<Bound> bound = Bound::of(part, upper);
            return bound && read->admits(*bound);
        };
        if (read && !written.any_part(stays_within)) return stricter(upper ? "maximum" : "minimum");
    }
    const Json* const read = reader.find("multipleOf");
    const auto is_coarser = [&](const Json& part) {
        return part.find(read->key) != nullptr && is_multiple(*part.find(read->key), *read);
    };
    return read == nullptr || written.any_part(is_coarser) || stricter(read->key);
}

bool Coverage::holds_for_counts(const Json& reader, const Written& written, const std::string& what) {
    for (const bool upper : {false, true}) {
        const Json* const read = reader.find((upper ? "max" : "min") + what);
        const auto stays_within = [&](const Json& part) {
            const Json* const bound = part.find(read->key);
            return bound && (upper ? number_of(*bound) <= number_of(*read) : number_of(*bound) >= number_of(*read));
        };
        if (read == nullptr || (!upper && number_of(*read) <= 0)) continue;
        if (!written.any_part(stays_within)) return stricter(read->key);
    }
    return true;
}

bool covers(const Documents& reader, const Documents& writer, Walk& walk) {
    return Coverage{reader, writer, walk}.covers(&reader.root(), {&writer.root()});
}

}  // namespace millrace::schema::jsonschema
