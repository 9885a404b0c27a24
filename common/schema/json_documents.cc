// SPDX-License-Identifier: Apache-2.0
#include "common/schema/json_documents.h"

#include <algorithm>
#include <memory>

#include "common/base/percent.h"
#include "common/schema/formats.h"
#include "common/schema/scalars.h"

namespace millrace::schema::jsonschema {
namespace {

// Each nested $id and each $ref copies its base.
constexpr std::size_t kUriBytesMax = 2048;

// Stands for the meta-schemas of all drafts, so it takes what any of them takes.
constexpr std::string_view kMetaSchema = R"({"$schema": "https://json-schema.org/draft/2020-12/schema",
  "type": ["object", "boolean"],
  "$defs": {"types": {"enum": ["null", "boolean", "integer", "number", "string", "array", "object"]},
    "names": {"type": "array", "items": {"type": "string"}, "uniqueItems": true},
    "list": {"type": "array", "items": {"$ref": "#"}, "minItems": 1}},
  "properties": {"enum": {"type": "array"}, "uniqueItems": {"type": "boolean"}, "required": {"$ref": "#/$defs/names"},
    "multipleOf": {"type": "number", "exclusiveMinimum": 0},
    "items": {"anyOf": [{"$ref": "#"}, {"$ref": "#/$defs/list"}]},
    "type": {"anyOf": [{"$ref": "#/$defs/types"}, {"$ref": "#/$defs/names", "items": {"$ref": "#/$defs/types"}}]}},
  "patternProperties": {"^([$](id|ref|schema|comment|anchor)|title|description|pattern|format)$": {"type": "string"},
    "^(min|max)imum$": {"type": "number"}, "^exclusiveM(in|ax)imum$": {"type": ["number", "boolean"]},
    "^(min|max)(Length|Items|Properties|Contains)$": {"type": "integer", "minimum": 0},
    "^((all|any|one)Of|prefixItems)$": {"$ref": "#/$defs/list"},
    "^((additional|unevaluated)(Items|Properties)|propertyNames|contains|not|if|then|else)$": {"$ref": "#"},
    "^(properties|patternProperties|definitions|[$]defs|dependentSchemas)$":
      {"type": "object", "additionalProperties": {"$ref": "#"}}}})";

bool is_meta_schema(std::string_view uri) {
    return (uri.starts_with("http://json-schema.org/") || uri.starts_with("https://json-schema.org/")) &&
           uri.ends_with("/schema");
}

bool is_before_2019(std::string_view draft) { return draft.find("/draft-0") != draft.npos; }

std::string_view id_of(const Json& schema, std::string_view draft) {
    const bool is_draft_4 = draft.find("/draft-04") != draft.npos && schema.find("$id") == nullptr;
    return schema.string_at(is_draft_4 ? "id" : "$id");
}

// Returns the length of "scheme:", or 0.
std::size_t scheme_length(std::string_view uri) {
    const std::size_t end = uri.find_first_of(":/?");
    return end != uri.npos && uri[end] == ':' ? end + 1 : 0;
}

// Returns the length of "scheme://host".
std::size_t origin_length(std::string_view uri) {
    const std::size_t scheme = scheme_length(uri);
    return uri.substr(scheme).starts_with("//") ? std::min(uri.find_first_of("/?", scheme + 2), uri.size()) : scheme;
}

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

// Undoes the escapes of a URI's fragment and those of a JSON Pointer.
std::string unescaped(std::string_view part) {
    std::string plain;
    for (std::size_t at; (at = part.find('~')) != part.npos && at + 1 < part.size(); part.remove_prefix(at + 2))
        plain += percent_decoded(part.substr(0, at)) + (part[at + 1] == '1' ? '/' : '~');
    return plain + percent_decoded(part);
}

// Follows one part of a JSON Pointer. `at` and the result may be null.
const Json* member_at(const Json* at, std::string_view part) {
    if (at == nullptr) return nullptr;
    const std::size_t index = parse_number<std::size_t>(part).value_or(SIZE_MAX);
    return at->is(Json::Kind::kArray) && index < at->items.size() ? &at->items[index] : at->find(unescaped(part));
}

class JsonSchema final : public Schema {
public:
    Result<void> load(const Source& source) {
        const Result<void> exact = documents_->load(source, Documents::Reading::kExact);
        if (exact) return ok();
        documents_ = std::make_unique<Documents>();
        loose_because_ = exact.error().detail();
        return documents_->load(source, Documents::Reading::kLoose) ? ok() : exact;
    }

    Format format() const override { return Format::kJson; }
    std::string text() const override { return documents_->root().dump(); }
    std::string identity() const override { return documents_->root().dump(Json::Form::kComparable); }

    std::vector<std::string> remarks() const override {
        std::vector<std::string> all;
        if (!loose_because_.empty()) {
            all.push_back("Millrace reads the schema as if it had no nested $id, because of this fault: " +
                          loose_because_);
        }
        for (const std::string& obstacle : documents_->obstacles()) {
            all.push_back("Millrace refuses to encode an event that needs " + obstacle);
        }
        all.resize(std::min(all.size(), kConflictsMax));
        return all;
    }

    bool describes_members() const override {
        const Json* at = &documents_->root();
        for (std::size_t hops = 0; at != nullptr && hops < kDepthMax; ++hops, at = documents_->target_of(*at)) {
            if (at->find("properties") || at->find("required")) return true;
        }
        return false;
    }

    Result<void> encode(const Json& value, std::string_view, std::string& out, Dialect) const override {
        Walk walk{steps_for(value.size())};
        if (std::string obstacle; !documents_->validate(documents_->root(), value, walk, obstacle)) {
            if (obstacle.empty()) return walk.error();
            return Error{ErrorCode::kUnsupported, "Millrace cannot validate with " + obstacle};
        }
        append_json(out, value);
        return ok();
    }

private:
    Result<Decoder> make_decoder(const Schema&, Dialect) const override {
        return Decoder{[](std::string_view body, std::string& out) -> Result<void> {
            MR_TRY(const auto value, ShortLivedJson::parse(body));
            append_json(out, value);
            return ok();
        }};
    }

    std::vector<std::string> compare(const Schema& writer, Walk& walk) const override {
        if (covers(*documents_, *static_cast<const JsonSchema&>(writer).documents_, walk)) return {};
        return {walk.error().detail()};
    }

    std::unique_ptr<Documents> documents_ = std::make_unique<Documents>();
    std::string loose_because_;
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

std::string resolved_uri(std::string_view base, std::string_view reference) {
    if (reference.empty()) return std::string{base};
    base = base.substr(0, base.find('?'));
    std::size_t kept = base.rfind('/') + 1;
    if (scheme_length(reference) > 0) {
        kept = 0;
    } else if (reference.starts_with('/')) {
        kept = reference.starts_with("//") ? scheme_length(base) : origin_length(base);
    } else if (reference.starts_with('?')) {
        kept = base.size();
    } else if (kept > 0 && kept < origin_length(base)) {
        return resolved_uri(base, "/" + std::string{reference});
    }
    const std::string whole = std::string{base.substr(0, kept)}.append(reference);
    const std::size_t start = origin_length(whole);
    const std::size_t query = std::min(whole.find('?'), whole.size());
    const std::string_view path = std::string_view{whole}.substr(start, query - start);
    std::vector<std::string> parts;
    for (const std::string_view part : split(path, "/")) {
        if (part == ".." && !parts.empty() && parts.back() != "..") {
            parts.pop_back();
        } else if (part != "." && (part != ".." || !path.starts_with('/'))) {
            parts.emplace_back(part);
        }
    }
    if (!parts.empty() && path.ends_with('/')) parts.emplace_back();
    return whole.substr(0, start) + (path.starts_with('/') ? "/" : "") + join(parts, "/") + whole.substr(query);
}

Result<void> Documents::load(const Source& source, Reading reading) {
    reading_ = reading;
    std::vector<Source::Import> all = source.imports;
    all.push_back({"", source.text});
    for (const Source::Import& import : all) {
        MR_TRY(Json json, Json::parse(import.text));
        root_ = &documents_.emplace_back(Document{import.name, std::move(json)}).json;
    }
    for (const Document& document : documents_) MR_TRY_VOID(add_document(document, root_->string_at("$schema")));
    while (!unresolved_.empty()) {
        const auto [schema, resource] = unresolved_.back();
        unresolved_.pop_back();
        MR_TRY_VOID(resolve(*schema, *resource));
    }
    return ok();
}

Result<const Documents::Resource*> Documents::add_document(const Document& document, std::string_view draft) {
    MR_TRY(const Resource* const resource, add_resource(document.json, document.name, draft));
    by_uri_.emplace(document.name, resource);
    by_uri_.emplace(document.json.string_at("$id"), resource);
    if (reading_ == Reading::kExact && !document.name.empty()) {
        by_uri_.emplace(resolved_uri("", document.name), resource);
        const std::string_view root_id = id_of(*root_, draft);
        by_uri_.emplace(resolved_uri(root_id.substr(0, std::min(root_id.find('#'), kUriBytesMax)), document.name),
                        resource);
    }
    MR_TRY_VOID(scan(document.json, *resource));
    return resource;
}

Result<const Documents::Resource*> Documents::add_resource(const Json& top, std::string_view base,
                                                           std::string_view draft) {
    if (const std::string_view own = top.string_at("$schema"); !own.empty()) draft = own;
    Resource& resource = resources_[&top] = {&top, "", draft.substr(0, 100)};
    if (reading_ == Reading::kLoose) return &resource;
    std::string_view id = id_of(top, resource.draft);
    resource.uri = resolved_uri(base, take_until(id, '#'));
    if (resource.uri.size() > kUriBytesMax) return invalid("an $id has over " + with_commas(kUriBytesMax) + " bytes");
    by_uri_.emplace(resource.uri, &resource);
    return &resource;
}

const Json* Documents::target_of(const Json& schema) const {
    const auto found = targets_.find(&schema);
    return found == targets_.end() ? nullptr : found->second;
}

const Json* Documents::obstacle_in(const Json& schema) const {
    const auto found = obstacles_.find(&schema);
    return found == obstacles_.end() ? nullptr : found->second;
}

std::vector<std::string> Documents::obstacles() const {
    std::set<std::string> keywords;
    for (const auto& [schema, keyword] : obstacles_) keywords.insert("the keyword " + keyword->key);
    std::vector<std::string> all = patterns_.obstacles();
    all.insert(all.begin(), keywords.begin(), keywords.end());
    return all;
}

std::string Documents::comparable() const {
    std::string text;
    for (const Document& one : documents_) text += one.name + '\0' + one.json.dump(Json::Form::kComparable) + '\0';
    return text;
}

Result<void> Documents::scan(const Json& schema, const Resource& outer) {
    if (schema.is(Json::Kind::kBoolean) || !scanned_.insert(&schema).second) return ok();
    if (!schema.is(Json::Kind::kObject)) return invalid("a schema must be an object, not " + schema.described());
    const bool is_ref = schema.find("$ref") != nullptr;
    const std::string_view id = id_of(schema, outer.draft);
    const Resource* resource = &outer;
    if (reading_ == Reading::kExact && &schema != outer.top && !id.empty() && !id.starts_with('#') &&
        !(is_ref && is_before_2019(outer.draft))) {
        MR_TRY(resource, add_resource(schema, outer.uri, outer.draft));
    }
    if (is_ref && is_before_2019(resource->draft)) only_refs_.insert(&schema);
    for (const Json& keyword : schema.items) {
        const bool is_unevaluated = keyword.key == "unevaluatedProperties" || keyword.key == "unevaluatedItems";
        if (keyword.key == "$dynamicRef" || keyword.key == "$recursiveRef" ||
            (is_unevaluated && reading_ == Reading::kLoose && !keyword.is(Json::Kind::kBoolean))) {
            obstacles_[&schema] = &keyword;
        } else if (auto done = is_unevaluated ? scan(keyword, *resource) : scan_keyword(keyword, *resource); !done) {
            return std::move(done).error().while_doing(shown(keyword.key));
        }
    }
    if (is_ref) unresolved_.emplace_back(&schema, resource);
    const std::string_view in_id = id.find('#') == id.npos ? "" : id.substr(id.find('#') + 1);
    for (const std::string_view anchor : {schema.string_at("$anchor"), schema.string_at("$dynamicAnchor"), in_id}) {
        if (!anchor.empty()) anchors_[{resource, std::string{anchor}}] = &schema;
    }
    return ok();
}

Result<void> Documents::scan_keyword(const Json& keyword, const Resource& resource) {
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
        for (const Json& item : keyword.items) MR_TRY_VOID(scan(item, resource));
    } else if (is_among(key, {"items", "additionalItems", "additionalProperties", "propertyNames", "contains", "not",
                              "if", "then", "else"})) {
        return scan(keyword, resource);
    } else if (is_among(key, {"properties", "patternProperties", "definitions", "$defs", "dependencies",
                              "dependentSchemas", "dependentRequired"})) {
        MR_TRY_VOID(need(keyword.is(Json::Kind::kObject), "an object"));
        for (const Json& item : keyword.items) {
            if (key == "patternProperties") patterns_.add(item.key);
            if (key.starts_with("depend") && is_string_list(item)) continue;
            if (auto done = scan(item, resource); !done) return std::move(done).error().while_doing(shown(item.key));
        }
    } else if (key == "type") {
        const bool known =
            is_array ? keyword.items.size() <= std::size(kTypeNames) && std::ranges::all_of(keyword.items, type_named)
                     : type_named(keyword) != 0;
        return need(known, "null, boolean, integer, number, string, array or object");
    } else if (key == "required") {
        return need(is_string_list(keyword), "an array of strings");
    } else if (key == "enum") {
        std::set<std::string>& values = enums_[&keyword];
        for (const Json& value : keyword.items) values.insert(value.dump(Json::Form::kComparable));
        return need(is_array, "an array");
    } else if (key == "pattern" || key == "$ref") {
        if (key == "pattern") patterns_.add(keyword.text);
        return need(keyword.is(Json::Kind::kString), "a string");
    } else if (key == "multipleOf") {
        const Decimal unit = Decimal::parse(keyword.text).value_or(Decimal{});
        return need(is_number && !unit.negative && !unit.digits.empty() && unit.digits.size() <= 18,
                    "a number above 0, of at most 18 digits");
    } else if (is_among(key, {"minimum", "maximum", "minLength", "maxLength", "minItems", "maxItems", "minProperties",
                              "maxProperties", "minContains", "maxContains"})) {
        return need(is_number, "a number");
    }
    return ok();
}

// Returns null if there is none.
Result<const Documents::Resource*> Documents::resource_named(std::string_view name, const Resource& from) {
    if (name.empty()) return &from;
    // A reference may also have the name as the $ref spells it.
    const std::string uri = reading_ == Reading::kExact ? resolved_uri(from.uri, name) : std::string{name};
    for (const std::string& key : {uri, std::string{name}, resolved_uri("", name)}) {
        if (const auto found = by_uri_.find(key); found != by_uri_.end()) return found->second;
    }
    if (!is_meta_schema(uri)) return static_cast<const Resource*>(nullptr);
    const auto found = by_uri_.find("#meta");
    if (found != by_uri_.end()) return found->second;
    MR_TRY(Json json, Json::parse(kMetaSchema));
    MR_TRY(const Resource* const meta, add_document(documents_.emplace_back(Document{"", std::move(json)}), ""));
    return by_uri_["#meta"] = meta;
}

Result<void> Documents::resolve(const Json& schema, const Resource& from) {
    const std::string_view reference = schema.string_at("$ref");
    std::string_view fragment = reference;
    MR_TRY(const Resource* home, resource_named(take_until(fragment, '#'), from));
    if (home == nullptr) {
        return invalid("the $ref " + shown(reference) +
                       " needs a reference of that name, or such an $id if it means the schema itself");
    }
    const Json* target = home->top;
    if (!fragment.empty() && !fragment.starts_with('/')) {
        const auto anchor = anchors_.find({home, std::string{fragment}});
        target = anchor != anchors_.end() ? anchor->second : nullptr;
    } else if (reading_ == Reading::kLoose) {
        for (const std::string_view part : split(fragment, "/")) target = member_at(target, part);
    } else {
        // A pointer may have empty parts, and may lead into a schema with its own $id.
        for (std::string_view rest = fragment; !rest.empty();) {
            const std::string_view part = rest.substr(1, rest.find('/', 1) - 1);
            rest.remove_prefix(1 + part.size());
            target = member_at(target, part);
            if (const auto inner = resources_.find(target); inner != resources_.end()) home = &inner->second;
        }
    }
    if (target == nullptr) return invalid("the $ref " + shown(reference) + " points at nothing");
    targets_[&schema] = target;
    return scan(*target, *home);
}

}  // namespace millrace::schema::jsonschema

namespace millrace::schema {

Result<std::shared_ptr<const Schema>> parse_json_schema(const Source& source) {
    auto schema = std::make_shared<jsonschema::JsonSchema>();
    MR_TRY_VOID(schema->load(source));
    return std::shared_ptr<const Schema>{std::move(schema)};
}

}  // namespace millrace::schema
