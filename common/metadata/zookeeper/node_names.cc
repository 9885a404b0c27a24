// SPDX-License-Identifier: Apache-2.0
#include "common/metadata/zookeeper/node_names.h"

#include <cstdint>

namespace millrace::metadata {

namespace {

// Decodes the character at `at` and advances past it. Returns 0 for invalid UTF-8 or a character above U+FFFF.
std::uint32_t next_character(std::string_view text, std::size_t& at) {
    const auto byte = [&](std::size_t i) { return static_cast<std::uint32_t>(static_cast<unsigned char>(text[i])); };
    const std::uint32_t first = byte(at);
    if (first < 0x80) {
        ++at;
        return first;
    }
    const std::size_t more = (first & 0xE0) == 0xC0 ? 1 : (first & 0xF0) == 0xE0 ? 2 : 0;
    if (more == 0 || at + more >= text.size()) return 0;
    std::uint32_t character = first & (more == 1 ? 0x1Fu : 0x0Fu);
    for (std::size_t i = 1; i <= more; ++i) {
        if ((byte(at + i) & 0xC0) != 0x80) return 0;
        character = (character << 6) | (byte(at + i) & 0x3F);
    }
    if (character < (more == 1 ? 0x80u : 0x800u)) return 0;  // overlong encoding
    at += more + 1;
    return character;
}

// Follows org.apache.zookeeper.common.PathUtils.
bool is_legal(std::uint32_t c) {
    return c >= 0x20 && !(c >= 0x7F && c <= 0x9F) && !(c >= 0xD800 && c <= 0xF8FF) && c < 0xFFF0;
}

}  // namespace

bool is_below(std::string_view path, std::string_view above) {
    return above == "/" || (path.starts_with(above) && (path.size() == above.size() || path[above.size()] == '/'));
}

std::string NodeNames::in_zookeeper(std::string_view path) const {
    if (!ledgers_.empty() && is_below(path, kLedgers)) return ledgers_ + std::string{path.substr(kLedgers.size())};
    if (path == "/" && !cluster_.empty()) return cluster_;
    return cluster_ + std::string{path};
}

std::optional<std::string> NodeNames::in_store(std::string_view path) const {
    if (!ledgers_.empty() && is_below(path, ledgers_)) {
        return std::string{kLedgers} + std::string{path.substr(ledgers_.size())};
    }
    if (cluster_.empty()) return std::string{path};
    if (!is_below(path, cluster_)) return std::nullopt;
    return path.size() == cluster_.size() ? "/" : std::string{path.substr(cluster_.size())};
}

Result<void> check_text(std::string_view path) {
    for (std::size_t at = 0; at < path.size();) {
        const std::size_t began = at;
        if (!is_legal(next_character(path, at))) {
            return Error{ErrorCode::kInvalidArgument,
                         "the path has a character at byte " + std::to_string(began) +
                             " that ZooKeeper does not accept: names are UTF-8 text without control characters"};
        }
    }
    return ok();
}

}  // namespace millrace::metadata
