// SPDX-License-Identifier: Apache-2.0
#include "segmentstore/storage/long_term_storage.h"

namespace millrace::storage {

Result<void> check_document_name(std::string_view name) {
    constexpr std::size_t kLongest = 200;
    constexpr std::string_view kAllowed = "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789-_/";
    if (name.empty() || name.size() > kLongest || name.find_first_not_of(kAllowed) != std::string_view::npos ||
        name.starts_with('/') || name.ends_with('/') || name.find("//") != std::string_view::npos) {
        return Error{ErrorCode::kInvalidArgument, "'" + std::string{name} + "' is not the name of a document"};
    }
    return ok();
}

}  // namespace millrace::storage
