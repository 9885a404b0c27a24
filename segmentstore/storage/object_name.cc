// SPDX-License-Identifier: Apache-2.0
#include "segmentstore/storage/object_name.h"

#include <optional>

#include "common/base/text.h"

namespace millrace::storage {

namespace {

constexpr std::size_t kContainerDigits = 8;
constexpr std::size_t kNumberDigits = 16;
constexpr std::size_t kNameBytes = kContainerDigits + 1 + kNumberDigits + 1 + kNumberDigits;

}  // namespace

std::string ObjectName::to_string() const {
    return hex_digits(container.number(), kContainerDigits) + "/" + hex_digits(epoch.number(), kNumberDigits) + "/" +
           hex_digits(sequence, kNumberDigits);
}

Result<ObjectName> ObjectName::parse(std::string_view text) {
    const Error wrong{ErrorCode::kInvalidArgument,
                      "'" + std::string{text.substr(0, 64)} +
                          "' is not the name of an object: container/epoch/sequence in 8, 16 "
                          "and 16 hex digits"};
    if (text.size() != kNameBytes || text[kContainerDigits] != '/' ||
        text[kContainerDigits + 1 + kNumberDigits] != '/') {
        return wrong;
    }
    const auto container = parse_hex_digits(text.substr(0, kContainerDigits));
    const auto epoch = parse_hex_digits(text.substr(kContainerDigits + 1, kNumberDigits));
    const auto sequence = parse_hex_digits(text.substr(kContainerDigits + kNumberDigits + 2));
    if (!container || !epoch || !sequence) return wrong;
    return ObjectName{ContainerId{static_cast<std::uint32_t>(*container)}, OwnerEpoch{*epoch}, *sequence};
}

}  // namespace millrace::storage
