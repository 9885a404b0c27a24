// SPDX-License-Identifier: Apache-2.0
#include "common/metadata/zookeeper/node_names.h"

#include "common/base/utf8.h"

namespace millrace::metadata {

namespace {

// Follows org.apache.zookeeper.common.PathUtils. Invalid UTF-8 arrives as U+FFFD, which is illegal too.
bool is_legal(char32_t c) {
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
        const CodePoint point = code_point_at(path, at);
        if (!is_legal(point.value)) {
            return Error{ErrorCode::kInvalidArgument,
                         "the path has a character at byte " + std::to_string(at) +
                             " that ZooKeeper does not accept: names are UTF-8 text without control characters"};
        }
        at += point.bytes;
    }
    return ok();
}

}  // namespace millrace::metadata
