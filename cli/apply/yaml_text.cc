// SPDX-License-Identifier: Apache-2.0
#include "cli/apply/yaml_text.h"

#include <yaml.h>

#include <algorithm>
#include <memory>
#include <set>

#include <nlohmann/json.hpp>

#include "common/base/text.h"
#include "common/config/nearest.h"

namespace millrace::cli {
namespace {

using YamlKind = YamlNode::Kind;

struct YamlCopier {
    const std::string& file;
    yaml_document_t& document;
    // Aliases can form a cycle, or multiply a short file beyond any memory.
    static constexpr int kDepthMax = 16;
    std::int64_t bytes_left = 256 << 20;

    Result<YamlNode> copy(int index, int depth) {
        const yaml_node_t& from = *yaml_document_get_node(&document, index);
        YamlNode node{file + ":" + std::to_string(from.start_mark.line + 1)};
        if (from.type == YAML_SCALAR_NODE) {
            node.text.assign(reinterpret_cast<const char*>(from.data.scalar.value), from.data.scalar.length);
            if (!node.text.empty() || from.data.scalar.style != YAML_PLAIN_SCALAR_STYLE) node.kind = YamlKind::kScalar;
        }
        bytes_left -= std::ssize(node.text) + std::ssize(node.place) + std::int64_t{sizeof node};
        if (depth > kDepthMax || bytes_left < 0) return node.mistake("the file nests or repeats too much");
        if (from.type == YAML_SEQUENCE_NODE) {
            node.kind = YamlKind::kList;
            for (const int* item = from.data.sequence.items.start; item != from.data.sequence.items.top; ++item) {
                MR_TRY(node.items.emplace_back(), copy(*item, depth + 1));
            }
        }
        if (from.type != YAML_MAPPING_NODE) return node;
        node.kind = YamlKind::kMapping;
        std::set<std::string> keys;
        YamlNode merged;
        for (const auto* pair = from.data.mapping.pairs.start; pair != from.data.mapping.pairs.top; ++pair) {
            MR_TRY(const YamlNode key, copy(pair->key, depth + 1));
            if (key.kind != YamlKind::kScalar) return key.mistake("a key must be a name");
            if (!keys.insert(key.text).second) return key.mistake("'" + config::shown(key.text) + "' appears twice");
            MR_TRY(YamlNode value, copy(pair->value, depth + 1));
            value.key = key.text;
            value.place = key.place;
            (key.text == "<<" ? merged : node.items.emplace_back()) = std::move(value);
        }
        MR_TRY_VOID(merged.expect(YamlKind::kMapping));
        for (YamlNode& item : merged.items) {
            if (!keys.contains(item.key)) node.items.push_back(std::move(item));
        }
        return node;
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

const YamlNode& YamlNode::operator[](std::string_view name) const {
    static const YamlNode kMissing;
    const auto found = std::ranges::find(items, name, &YamlNode::key);
    return found == items.end() ? kMissing : *found;
}

Result<void> YamlNode::expect(Kind wanted) const {
    if (kind == wanted || kind == Kind::kEmpty || text == "~" || text == "null") return ok();
    return mistake((key.empty() ? "this" : "'" + config::shown(key) + "'") + " must be " +
                   (wanted == Kind::kScalar ? "a single value"
                    : wanted == Kind::kList ? "a list, such as [a, b]"
                                            : "a mapping, with lines such as 'name: value'"));
}

Result<std::vector<YamlNode>> parse_yaml(const std::string& file, std::string_view text) {
    yaml_parser_t parser;
    MR_CHECK(yaml_parser_initialize(&parser) == 1);
    const std::unique_ptr<yaml_parser_t, decltype(&yaml_parser_delete)> owner{&parser, yaml_parser_delete};
    yaml_parser_set_input_string(&parser, reinterpret_cast<const unsigned char*>(text.data()), text.size());
    std::vector<YamlNode> documents;
    for (yaml_document_t document; yaml_parser_load(&parser, &document) == 1;) {
        const bool is_end = yaml_document_get_root_node(&document) == nullptr;
        const Result<YamlNode> root = is_end ? YamlNode{} : YamlCopier{file, document}.copy(1, 0);
        yaml_document_delete(&document);
        if (is_end) return documents;
        MR_TRY_VOID(root);
        if (root->kind != YamlKind::kEmpty) documents.push_back(*root);
    }
    // The decoder runs ahead of the scanner, and knows only offsets.
    const auto line = parser.error == YAML_READER_ERROR
                          ? static_cast<std::size_t>(std::ranges::count(text.substr(0, parser.problem_offset), '\n'))
                          : parser.problem_mark.line;
    std::string detail = std::string{"this is not YAML: "} + (parser.problem ? parser.problem : "out of memory");
    if (parser.context)
        detail += std::string{", "} + parser.context + " at line " + std::to_string(parser.context_mark.line + 1);
    if (parser.problem_mark.index < text.size() && text[parser.problem_mark.index] == '\t')
        detail += ". Indent with spaces, not tabs";
    return YamlNode{file + ":" + std::to_string(line + 1)}.mistake(detail);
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
