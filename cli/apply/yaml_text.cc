// SPDX-License-Identifier: Apache-2.0
#include "cli/apply/yaml_text.h"

#include <yaml.h>

#include <algorithm>
#include <map>
#include <set>
#include <utility>

#include <nlohmann/json.hpp>

#include "common/base/text.h"
#include "common/config/nearest.h"

namespace millrace::cli {
namespace {

using YamlKind = YamlNode::Kind;

constexpr std::size_t kYamlDepthMax = 16;
constexpr std::size_t kYamlNodesMax = 500'000;
constexpr std::size_t kYamlAnchorsMax = 10'000;
constexpr int kYamlDirectivesMax = 100;

// The parser's events, one at a time.
class YamlEvents {
public:
    YamlEvents(const std::string& file, std::string_view text) : file_{file}, text_{text} {
        MR_CHECK(yaml_parser_initialize(&parser_) == 1);
        yaml_parser_set_input_string(&parser_, reinterpret_cast<const unsigned char*>(text.data()), text.size());
    }
    YamlEvents(const YamlEvents&) = delete;
    YamlEvents& operator=(const YamlEvents&) = delete;
    ~YamlEvents() {
        yaml_event_delete(&event_);
        yaml_parser_delete(&parser_);
    }

    Result<void> next() {
        yaml_event_delete(&event_);
        return yaml_parser_parse(&parser_, &event_) == 1 ? ok() : Result<void>{syntax_error()};
    }

    bool is(yaml_event_type_t type) const { return event_.type == type; }
    bool opens() const { return is(YAML_SEQUENCE_START_EVENT) || is(YAML_MAPPING_START_EVENT); }
    bool closes() const { return is(YAML_SEQUENCE_END_EVENT) || is(YAML_MAPPING_END_EVENT); }
    bool is_plain() const { return is(YAML_SCALAR_EVENT) && event_.data.scalar.style == YAML_PLAIN_SCALAR_STYLE; }
    YamlNode node() const { return at_line(event_.start_mark.line); }

    std::string_view scalar() const {
        if (!is(YAML_SCALAR_EVENT)) return {};
        return {reinterpret_cast<const char*>(event_.data.scalar.value), event_.data.scalar.length};
    }
    // Of an alias, the anchor that it names.
    std::string_view anchor() const {
        return view(is(YAML_ALIAS_EVENT)            ? event_.data.alias.anchor
                    : is(YAML_SCALAR_EVENT)         ? event_.data.scalar.anchor
                    : is(YAML_SEQUENCE_START_EVENT) ? event_.data.sequence_start.anchor
                    : is(YAML_MAPPING_START_EVENT)  ? event_.data.mapping_start.anchor
                                                    : nullptr);
    }
    // The standard tags have their short form, such as "!!str".
    std::string tag() const {
        constexpr std::string_view kStandard = "tag:yaml.org,2002:";
        const std::string_view whole = view(is(YAML_SCALAR_EVENT)           ? event_.data.scalar.tag
                                            : is(YAML_SEQUENCE_START_EVENT) ? event_.data.sequence_start.tag
                                            : is(YAML_MAPPING_START_EVENT)  ? event_.data.mapping_start.tag
                                                                            : nullptr);
        return whole.starts_with(kStandard) ? "!!" + std::string{whole.substr(kStandard.size())} : std::string{whole};
    }

private:
    static std::string_view view(const yaml_char_t* text) {
        return text == nullptr ? "" : reinterpret_cast<const char*>(text);
    }

    YamlNode at_line(std::size_t index) const { return {file_ + ":" + std::to_string(index + 1)}; }

    Error syntax_error() const {
        // The decoder runs ahead of the scanner, and knows only offsets.
        const auto line =
            parser_.error == YAML_READER_ERROR
                ? static_cast<std::size_t>(std::ranges::count(text_.substr(0, parser_.problem_offset), '\n'))
                : parser_.problem_mark.line;
        std::string detail = std::string{"this is not YAML: "} + (parser_.problem ? parser_.problem : "out of memory");
        if (parser_.context) {
            detail += std::string{", "} + parser_.context + " at line " + std::to_string(parser_.context_mark.line + 1);
        }
        if (parser_.problem_mark.index < text_.size() && text_[parser_.problem_mark.index] == '\t')
            detail += ". Indent with spaces, not tabs";
        return at_line(line).mistake(detail);
    }

    const std::string& file_;
    std::string_view text_;
    yaml_parser_t parser_{};
    yaml_event_t event_{};
};

// An alias counts like a copy of its anchor, so a few lines can stand for more than any memory holds. This only adds up
// the sizes, and stops at the first event beyond a limit.
Result<void> check_yaml_limits(const std::string& file, std::string_view text) {
    // libyaml compares each of these directives with all earlier ones, before it gives an event.
    int directives = 0;
    for (std::size_t at = 0; (at = text.find("\n%TAG", at)) != text.npos; ++at) {
        if (++directives > kYamlDirectivesMax) return YamlNode{file}.mistake("the file has too many %TAG directives");
    }
    struct Size {
        std::size_t nodes = 0;
        std::size_t bytes = 0;
    };
    Size all;
    std::vector<std::pair<std::string, Size>> open;  // each with its anchor, and the size of all that precedes it
    std::map<std::string, Size, std::less<>> anchors;
    for (YamlEvents events{file, text}; !events.is(YAML_STREAM_END_EVENT);) {
        MR_TRY_VOID(events.next());
        if (events.is(YAML_DOCUMENT_START_EVENT)) anchors.clear();
        if (events.opens() || events.is(YAML_SCALAR_EVENT)) {
            open.emplace_back(events.anchor(), all);
            all = {all.nodes + 1, all.bytes + events.scalar().size()};
        }
        if (events.closes() || events.is(YAML_SCALAR_EVENT)) {
            const auto& [anchor, before] = open.back();
            if (!anchor.empty()) anchors[anchor] = {all.nodes - before.nodes, all.bytes - before.bytes};
            open.pop_back();
        }
        if (events.is(YAML_ALIAS_EVENT)) {
            const auto found = anchors.find(events.anchor());
            if (found == anchors.end()) {
                return events.node().mistake("the alias *" + config::shown(events.anchor()) +
                                             " needs an anchor that ends before it, in the same document");
            }
            all = {all.nodes + found->second.nodes, all.bytes + found->second.bytes};
        }
        if (open.size() > kYamlDepthMax)
            return events.node().mistake("the file nests more than " + counted(kYamlDepthMax, "level"));
        if (anchors.size() > kYamlAnchorsMax)
            return events.node().mistake("the document has more than " + with_commas(kYamlAnchorsMax) + " anchors");
        if (all.nodes > kYamlNodesMax || all.bytes > kYamlBytesMax) {
            return events.node().mistake("with its aliases expanded, the file has more than " +
                                         with_commas(kYamlNodesMax) + " keys and values, or more than " +
                                         std::to_string(kYamlBytesMax >> 20) + " MiB. Split it");
        }
    }
    return ok();
}

// REQUIRES: the text has passed check_yaml_limits().
struct YamlBuilder {
    YamlEvents events;
    std::map<std::string, YamlNode> anchors{};

    // Builds the node that begins with the present event.
    Result<YamlNode> build() {
        static const std::set<std::string> kTags{"",       "!",     "!!str",       "!!int", "!!float", "!!bool",
                                                 "!!null", "!!map", "!!timestamp", "!!seq", "!!merge"};
        YamlNode node = events.node();
        const std::string anchor{events.anchor()};
        if (events.is(YAML_ALIAS_EVENT)) {
            YamlNode same = anchors.at(anchor);
            same.place = node.place;
            return same;
        }
        const std::string tag = events.tag();
        if (!kTags.contains(tag)) return node.mistake("unknown tag " + config::shown(tag) + ". Write the value itself");
        if (events.opens()) {
            node.kind = events.is(YAML_MAPPING_START_EVENT) ? YamlKind::kMapping : YamlKind::kList;
            MR_TRY(std::vector<YamlNode> items, node.kind == YamlKind::kList ? build_list() : build_mapping());
            node.children = std::make_shared<const std::vector<YamlNode>>(std::move(items));
        } else {
            node.text = events.scalar();
            const bool is_bare = events.is_plain() && tag.empty();
            const bool is_null = node.text == "~" || node.text == "null" || node.text == "Null" || node.text == "NULL";
            node.kind = tag == "!!null" || (is_bare && is_null) ? YamlKind::kNull
                        : is_bare && node.text.empty()          ? YamlKind::kEmpty
                                                                : YamlKind::kScalar;
        }
        if (!anchor.empty()) anchors[anchor] = node;
        return node;
    }

    Result<std::vector<YamlNode>> build_list() {
        std::vector<YamlNode> items;
        while (true) {
            MR_TRY_VOID(events.next());
            if (events.closes()) return items;
            MR_TRY(items.emplace_back(), build());
        }
    }

    Result<std::vector<YamlNode>> build_mapping() {
        std::vector<YamlNode> items;
        std::set<std::string> keys;
        std::vector<YamlNode> merged;
        while (true) {
            MR_TRY_VOID(events.next());
            if (events.closes()) break;
            const bool merges = events.scalar() == "<<" && (events.is_plain() || events.tag() == "!!merge");
            MR_TRY(const YamlNode key, build());
            if (key.text.empty()) return key.mistake("a key must be a name");
            if (!merges && !keys.insert(key.text).second)
                return key.mistake("'" + config::shown(key.text) + "' appears twice");
            MR_TRY_VOID(events.next());
            MR_TRY(YamlNode value, build());
            value.key = key.text;
            value.place = key.place;
            if (merges && !merged.empty()) return key.mistake("'<<' appears twice. Write '<<: [*a, *b]'");
            if (merges && value.kind == YamlKind::kList) {
                merged.assign(value.items().begin(), value.items().end());
            } else {
                (merges ? merged : items).push_back(std::move(value));
            }
        }
        // The mapping's own keys win, and then those of the earlier sources.
        for (const YamlNode& source : merged) {
            if (source.kind != YamlKind::kMapping) return source.mistake("'<<' takes a mapping, or a list of them");
            for (const YamlNode& item : source.items()) {
                if (keys.insert(item.key).second) items.push_back(item);
            }
        }
        return items;
    }
};

// Whether a reader of YAML 1.1 or 1.2 may take the plain text for null, a boolean, a number or a time.
bool needs_quotes(const std::string& text) {
    static const std::set<std::string> kWords{"",    "~",    "null",  "y", "n",  "yes",  "no",  "on",
                                              "off", "true", "false", "=", "<<", ".inf", ".nan"};
    const std::string word = lower_case(text.substr(text.starts_with('+') || text.starts_with('-') ? 1 : 0));
    return kWords.contains(word) || word.starts_with("0x") || word.starts_with("0o") || word.starts_with("0b") ||
           (word.find_first_of("0123456789._") == 0 && word.find_first_not_of("0123456789._:+-etz ") == word.npos);
}

// Returns the node's index, or 0 for text that is not UTF-8.
int add_yaml_node(yaml_document_t& document, const nlohmann::ordered_json& value) {
    if (value.is_primitive()) {
        const std::string text = value.is_string() ? value.get<std::string>() : value.dump();
        const auto style = value.is_string() && needs_quotes(text) ? YAML_SINGLE_QUOTED_SCALAR_STYLE
                           : text.find('\n') != text.npos          ? YAML_LITERAL_SCALAR_STYLE
                                                                   : YAML_ANY_SCALAR_STYLE;
        return yaml_document_add_scalar(&document, nullptr, reinterpret_cast<const yaml_char_t*>(text.data()),
                                        static_cast<int>(text.size()), style);
    }
    const int parent = value.is_array() ? yaml_document_add_sequence(&document, nullptr, YAML_ANY_SEQUENCE_STYLE)
                                        : yaml_document_add_mapping(&document, nullptr, YAML_ANY_MAPPING_STYLE);
    for (const auto& item : value.items()) {
        const int key = value.is_array() ? parent : add_yaml_node(document, item.key());
        const int child = add_yaml_node(document, item.value());
        if (key == 0 || child == 0) return 0;
        value.is_array() ? yaml_document_append_sequence_item(&document, parent, child)
                         : yaml_document_append_mapping_pair(&document, parent, key, child);
    }
    return parent;
}

}  // namespace

std::span<const YamlNode> YamlNode::items() const {
    if (!children) return {};
    return *children;
}

const YamlNode& YamlNode::operator[](std::string_view name) const {
    static const YamlNode kMissing;
    const std::span<const YamlNode> all = items();
    const auto found = std::ranges::find(all, name, &YamlNode::key);
    return found == all.end() ? kMissing : *found;
}

Result<void> YamlNode::expect(Kind wanted) const {
    const bool is_blank = kind == Kind::kNull || kind == Kind::kEmpty;
    const std::string name = key.empty() ? "this" : "'" + config::shown(key) + "'";
    if (wanted == Kind::kScalar && is_null()) return mistake(name + " is null. If that is a name, put it in quotes");
    if (wanted == Kind::kScalar && !children && trimmed(text).empty()) return mistake(name + " has no value");
    if (kind == wanted || is_blank) return ok();
    return mistake(name + " must be " +
                   (wanted == Kind::kScalar ? "a single value"
                    : wanted == Kind::kList ? "a list, such as [a, b]"
                                            : "a mapping, with lines such as 'name: value'"));
}

Result<std::vector<YamlNode>> parse_yaml(const std::string& file, std::string_view text) {
    MR_TRY_VOID(check_yaml_limits(file, text));
    std::vector<YamlNode> documents;
    for (YamlBuilder builder{{file, text}}; !builder.events.is(YAML_STREAM_END_EVENT);) {
        const bool begins = builder.events.is(YAML_DOCUMENT_START_EVENT);
        MR_TRY_VOID(builder.events.next());
        if (!begins) continue;
        MR_TRY(YamlNode root, builder.build());
        if (!root.is_null() && root.kind != YamlKind::kEmpty) documents.push_back(std::move(root));
    }
    return documents;
}

Result<std::string> to_yaml(const nlohmann::ordered_json& value) {
    yaml_emitter_t emitter;
    yaml_document_t document;
    MR_CHECK(yaml_emitter_initialize(&emitter) == 1);
    MR_CHECK(yaml_document_initialize(&document, nullptr, nullptr, nullptr, 0, 1) == 1);
    std::string text;
    const auto append = [](void* to, unsigned char* bytes, std::size_t size) {
        static_cast<std::string*>(to)->append(reinterpret_cast<const char*>(bytes), size);
        return 1;
    };
    yaml_emitter_set_output(&emitter, append, &text);
    yaml_emitter_set_unicode(&emitter, 1);
    yaml_emitter_set_width(&emitter, -1);
    const bool is_text = add_yaml_node(document, value) != 0;
    // This also deletes the document.
    const bool is_written = yaml_emitter_dump(&emitter, &document) == 1;
    yaml_emitter_delete(&emitter);
    if (is_text && is_written) return text;
    return Error{ErrorCode::kFailedPrecondition, "a name or a schema is not UTF-8, so YAML cannot hold it"};
}

}  // namespace millrace::cli
