// SPDX-License-Identifier: Apache-2.0
#include "common/schema/json_documents.h"

#include <algorithm>

#include <re2/re2.h>

#include "common/schema/formats.h"
#include "common/schema/scalars.h"

namespace millrace::schema::jsonschema {
namespace {

constexpr std::size_t kPatternsMax = 100;
constexpr std::int64_t kPatternMemoryMax = 256 * 1024;

constexpr std::pair<std::string_view, TypeSet> kTypeNames[] = {
    {"null", kNull},       {"boolean", kBoolean}, {"number", kInteger | kFraction},
    {"integer", kInteger}, {"string", kString},   {"array", kArray},
    {"object", kObject},
};

TypeSet type_named(const Json& name) {
    for (const auto& [known, types] : kTypeNames) {
        if (name.is(Json::Kind::kString) && name.text == known) return types;
    }
    return 0;
}

bool is_among(std::string_view word, std::initializer_list<std::string_view> words) {
    return std::ranges::find(words, word) != words.end();
}

bool is_string_list(const Json& list) {
    return list.is(Json::Kind::kArray) &&
           std::ranges::all_of(list.items, [](const Json& item) { return item.is(Json::Kind::kString); });
}

// Undoes the escapes of a URI's fragment, and then those of a JSON Pointer.
std::string unescaped(std::string_view part) {
    std::string plain;
    for (std::size_t at = 0; at < part.size(); ++at) {
        if (part[at] == '%' && at + 2 < part.size() && hex_value(part[at + 1]) >= 0 && hex_value(part[at + 2]) >= 0) {
            plain += static_cast<char>(hex_value(part[at + 1]) * 16 + hex_value(part[at + 2]));
            at += 2;
        } else if (part[at] == '~' && at + 1 < part.size()) {
            plain += part[++at] == '1' ? '/' : '~';
        } else {
            plain += part[at];
        }
    }
    return plain;
}

const Json* follow_pointer(const Json* at, std::string_view pointer) {
    for (const std::string_view part : split(pointer, "/")) {
        const std::size_t index = parse_number<std::size_t>(part).value_or(SIZE_MAX);
        at = at->is(Json::Kind::kArray) && index < at->items.size() ? &at->items[index] : at->find(unescaped(part));
        if (at == nullptr) break;
    }
    return at;
}

class JsonSchema final : public Schema {
public:
    Format format() const override { return Format::kJson; }
    std::string text() const override { return documents.root().dump(); }
    std::string identity() const override { return documents.root().dump(Json::Form::kComparable); }

    Result<void> encode(const Json& value, std::string_view, std::string& out, Dialect) const override {
        if (!documents.unsupported().empty()) {
            return Error{ErrorCode::kUnsupported, "Millrace cannot validate with " + documents.unsupported()};
        }
        Walk walk{steps_for(value.size())};
        if (!documents.validate(documents.root(), value, walk)) return walk.error();
        out += value.dump();
        return ok();
    }

    Documents documents;

private:
    Result<Decoder> make_decoder(const Schema&, Dialect) const override {
        return Decoder{[](std::string_view body, std::string& out) -> Result<void> {
            MR_TRY(const Json value, Json::parse(body));
            out += value.dump();
            return ok();
        }};
    }

    std::vector<std::string> compare(const Schema& writer, Walk& walk) const override {
        if (covers(documents, static_cast<const JsonSchema&>(writer).documents, walk)) return {};
        return {walk.error().detail()};
    }
};

}  // namespace

TypeSet type_of(const Json& value) {
    switch (value.kind) {
        case Json::Kind::kNull:
            return kNull;
        case Json::Kind::kBoolean:
            return kBoolean;
        case Json::Kind::kNumber:
            return Decimal::parse(value.text).value_or(Decimal{}).exponent >= 0 ? kInteger : kFraction;
        case Json::Kind::kString:
            return kString;
        default:
            return value.is(Json::Kind::kArray) ? kArray : kObject;
    }
}

TypeSet types_allowed(const Json& schema) {
    const Json* const type = schema.find("type");
    if (type == nullptr) return schema.text == "false" ? 0 : 2 * kObject - 1;
    TypeSet types = type_named(*type);
    for (const Json& item : type->items) types |= type_named(item);
    return types;
}

std::string type_names(TypeSet types) {
    std::vector<std::string> names;
    for (const auto& [name, set] : kTypeNames) {
        if ((types & set) == 0 || (name == "number" && (types & kFraction) == 0)) continue;
        names.emplace_back(name);
        types &= ~set;
    }
    return names.empty() ? "nothing" : join(names, " or ");
}

long double number_of(const Json& number) { return parse_number<long double>(number.text).value_or(0); }

// Works on the digits, because 0.3 is no multiple of 0.1 in binary.
bool is_multiple(const Json& number, const Json& of) {
    const Decimal value = Decimal::parse(number.text).value_or(Decimal{});
    const Decimal unit = Decimal::parse(of.text).value_or(Decimal{});
    if (value.digits.empty()) return true;
    if (value.exponent < unit.exponent) return false;
    const auto divisor = parse_number<std::uint64_t>(unit.digits).value();
    std::uint64_t remainder = 0;
    // Zeros add only the factors 2 and 5, of which a divisor has fewer than 64.
    const auto zeros = static_cast<std::size_t>(std::min<std::int64_t>(value.exponent - unit.exponent, 64));
    for (const char digit : value.digits + std::string(zeros, '0')) {
        remainder = (remainder * 10 + static_cast<unsigned>(digit - '0')) % divisor;
    }
    return remainder == 0;
}

std::optional<Bound> Bound::of(const Json& schema, bool upper) {
    const Json* const plain = schema.find(upper ? "maximum" : "minimum");
    const Json* const strict = schema.find(upper ? "exclusiveMaximum" : "exclusiveMinimum");
    std::optional<Bound> bound;
    // In draft 4, the second keyword is a flag.
    if (plain != nullptr) bound = Bound{number_of(*plain), strict != nullptr && strict->is_true(), upper};
    if (strict == nullptr || !strict->is(Json::Kind::kNumber)) return bound;
    const Bound other{number_of(*strict), true, upper};
    return !bound || bound->admits(other) ? other : bound;
}

const Json* leading_items(const Json& schema) {
    const Json* const items = schema.find("items");
    return items != nullptr && items->is(Json::Kind::kArray) ? items : schema.find("prefixItems");
}

const Json* other_items(const Json& schema) {
    const Json* const items = schema.find("items");
    return items != nullptr && items->is(Json::Kind::kArray) ? schema.find("additionalItems") : items;
}

Result<void> Documents::load(const Source& source) {
    std::vector<Source::Import> all = source.imports;
    all.push_back({"", source.text});
    for (const Source::Import& import : all) {
        MR_TRY(Json json, Json::parse(import.text));
        const Document& document = documents_.emplace_back(Document{import.name, std::move(json)});
        MR_TRY_VOID(scan(document.json, document));
    }
    refs_have_siblings_ = root().string_at("$schema").find("/draft/20") != std::string_view::npos;
    while (!unresolved_.empty()) {
        const auto [schema, document] = unresolved_.back();
        unresolved_.pop_back();
        MR_TRY_VOID(resolve(*schema, *document));
    }
    return ok();
}

const Json* Documents::target_of(const Json& schema) const {
    const auto found = targets_.find(&schema);
    return found == targets_.end() ? nullptr : found->second;
}

Result<void> Documents::scan(const Json& schema, const Document& document) {
    if (schema.is(Json::Kind::kBoolean) || !scanned_.insert(&schema).second) return ok();
    if (!schema.is(Json::Kind::kObject)) return invalid("a schema must be an object, not " + schema.described());
    for (const Json& keyword : schema.items) {
        if (auto done = scan_keyword(keyword, document); !done)
            return std::move(done).error().while_doing(shown(keyword.key));
    }
    if (schema.find("$ref") != nullptr) unresolved_.emplace_back(&schema, &document);
    if (schema.find("$anchor") != nullptr) anchors_[{&document, std::string{schema.string_at("$anchor")}}] = &schema;
    if (const auto id = schema.string_at("$id"); id.starts_with('#')) {
        anchors_[{&document, std::string{id.substr(1)}}] = &schema;
    }
    return ok();
}

Result<void> Documents::scan_keyword(const Json& keyword, const Document& document) {
    const std::string& key = keyword.key;
    const auto need = [&](bool fits, const std::string& what) -> Result<void> {
        return fits ? ok() : invalid("expected " + what + ", found " + keyword.described());
    };
    const bool is_array = keyword.is(Json::Kind::kArray);
    const bool is_number = keyword.is(Json::Kind::kNumber);
    // Each use of a bound parses its digits again.
    if (is_number && keyword.text.size() > 64) return invalid("the number has over 64 characters");
    if (is_among(key, {"allOf", "anyOf", "oneOf", "prefixItems"}) || (key == "items" && is_array)) {
        MR_TRY_VOID(need(is_array, "an array"));
        for (const Json& item : keyword.items) MR_TRY_VOID(scan(item, document));
    } else if (is_among(key, {"items", "additionalItems", "additionalProperties", "propertyNames", "contains", "not",
                              "if", "then", "else"})) {
        return scan(keyword, document);
    } else if (is_among(key, {"properties", "patternProperties", "definitions", "$defs", "dependencies",
                              "dependentSchemas", "dependentRequired"})) {
        MR_TRY_VOID(need(keyword.is(Json::Kind::kObject), "an object"));
        for (const Json& item : keyword.items) {
            if (key == "patternProperties") compile(item.key);
            if (key.starts_with("depend") && is_string_list(item)) continue;
            if (auto done = scan(item, document); !done) return std::move(done).error().while_doing(shown(item.key));
        }
    } else if (key == "type") {
        const bool known =
            is_array ? keyword.items.size() <= std::size(kTypeNames) && std::ranges::all_of(keyword.items, type_named)
                     : type_named(keyword) != 0;
        return need(known, "null, boolean, integer, number, string, array or object");
    } else if (key == "required") {
        return need(is_string_list(keyword), "an array of strings");
    } else if (key == "enum") {
        return need(is_array, "an array");
    } else if (key == "pattern" || key == "$ref") {
        if (key == "pattern") compile(keyword.text);
        return need(keyword.is(Json::Kind::kString), "a string");
    } else if (key == "multipleOf") {
        const Decimal unit = Decimal::parse(keyword.text).value_or(Decimal{});
        return need(is_number && !unit.negative && !unit.digits.empty() && unit.digits.size() <= 18,
                    "a number above 0, of at most 18 digits");
    } else if (is_among(key, {"minimum", "maximum", "minLength", "maxLength", "minItems", "maxItems", "minProperties",
                              "maxProperties", "minContains", "maxContains"})) {
        return need(is_number, "a number");
    } else if (is_among(key, {"unevaluatedProperties", "unevaluatedItems", "$dynamicRef", "$recursiveRef"})) {
        unsupported_ = "the keyword " + key;
    }
    return ok();
}

Result<void> Documents::resolve(const Json& schema, const Document& document) {
    const std::string_view reference = schema.string_at("$ref");
    std::string_view fragment = reference;
    const std::string_view name = take_until(fragment, '#');
    const Document* home = name.empty() ? &document : nullptr;
    for (const Document& other : documents_) {
        if (home == nullptr && (other.name == name || other.json.string_at("$id") == name)) home = &other;
    }
    if (home == nullptr) return invalid("the $ref " + shown(reference) + " needs a reference of that name");
    const Json* target = nullptr;
    if (fragment.empty() || fragment.starts_with('/')) {
        target = follow_pointer(&home->json, fragment);
    } else if (const auto anchor = anchors_.find({home, std::string{fragment}}); anchor != anchors_.end()) {
        target = anchor->second;
    }
    if (target == nullptr) return invalid("the $ref " + shown(reference) + " points at nothing");
    targets_[&schema] = target;
    return scan(*target, *home);
}

void Documents::compile(const std::string& pattern) {
    if (patterns_.contains(pattern)) return;
    if (patterns_.size() == kPatternsMax) {
        unsupported_ = "over " + counted(kPatternsMax, "pattern");
        return;
    }
    RE2::Options options;
    options.set_log_errors(false);
    options.set_never_capture(true);
    options.set_max_mem(kPatternMemoryMax);
    // The parser of RE2 has no limit of its own.
    auto compiled = pattern.size() <= 1024 ? std::make_shared<const RE2>(pattern, options) : nullptr;
    if (compiled == nullptr || !compiled->ok()) {
        unsupported_ = "the pattern " + shown(pattern) + ", which is too large or is not RE2";
        compiled = nullptr;
    }
    patterns_[pattern] = std::move(compiled);
}

}  // namespace millrace::schema::jsonschema

namespace millrace::schema {

Result<std::shared_ptr<const Schema>> parse_json_schema(const Source& source) {
    auto schema = std::make_shared<jsonschema::JsonSchema>();
    MR_TRY_VOID(schema->documents.load(source));
    return std::shared_ptr<const Schema>{std::move(schema)};
}

}  // namespace millrace::schema
