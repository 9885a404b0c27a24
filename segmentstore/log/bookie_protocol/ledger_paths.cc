// SPDX-License-Identifier: Apache-2.0
#include "segmentstore/log/bookie_protocol/ledger_paths.h"

#include <limits>

#include "common/base/check.h"

namespace millrace::bookkeeper {

Result<Layout> parse_layout(std::string_view value) {
    // The value has the form "2\n<class of the ledger manager's factory>:<its version>".
    const std::size_t line = value.find('\n');
    const std::size_t colon = value.rfind(':');
    if (line == std::string_view::npos || colon == std::string_view::npos || colon < line) {
        return Error{ErrorCode::kCorrupt, "BookKeeper's layout is damaged"};
    }
    const std::string_view format = value.substr(0, line);
    const std::string_view factory = value.substr(line + 1, colon - line - 1);
    const std::string_view name = factory.substr(factory.rfind('.') + 1);
    if (format == "2" && value.substr(colon + 1) == "1") {
        if (name == "HierarchicalLedgerManagerFactory") return Layout::kHierarchical;
        if (name == "LongHierarchicalLedgerManagerFactory") return Layout::kLongHierarchical;
    }
    return Error{ErrorCode::kUnsupported, "BookKeeper's ledgers are arranged by " +
                                              std::string{value.substr(line + 1, 200)} +
                                              "; only HierarchicalLedgerManagerFactory:1 and "
                                              "LongHierarchicalLedgerManagerFactory:1 are supported"};
}

std::string ledger_path(Layout layout, LedgerId ledger) {
    MR_CHECK(ledger.number() >= 0);
    const bool is_short = layout == Layout::kHierarchical && ledger.number() < std::numeric_limits<std::int32_t>::max();
    const std::size_t size = is_short ? 10 : 19;
    std::string digits = std::to_string(ledger.number());
    digits.insert(0, size - digits.size(), '0');
    // Split into groups of four digits; the first group takes the remainder.
    std::string path = "/" + digits.substr(0, size % 4);
    for (std::size_t at = size % 4; at < size; at += 4) path += (at + 4 == size ? "/L" : "/") + digits.substr(at, 4);
    return path;
}

}  // namespace millrace::bookkeeper
