// SPDX-License-Identifier: Apache-2.0
#include <algorithm>
#include <cctype>

#include "common/base/binary.h"
#include "common/base/text.h"
#include "millrace/transaction.h"

namespace millrace {

namespace {

constexpr std::string_view kUuidShape = "00000000-0000-0000-0000-000000000000";

}  // namespace

std::string TransactionId::to_string() const {
    std::string text =
        hex_digits(static_cast<std::uint64_t>(high), 16) + hex_digits(static_cast<std::uint64_t>(low), 16);
    for (const std::size_t dash : {8u, 13u, 18u, 23u}) text.insert(dash, "-");
    return text;
}

Result<TransactionId> TransactionId::parse(std::string_view text) {
    const auto fits = [](char c, char shape) {
        return shape == '-' ? c == '-' : std::isxdigit(static_cast<unsigned char>(c)) != 0;
    };
    if (!std::ranges::equal(text, kUuidShape, fits)) {
        return Error{ErrorCode::kInvalidArgument, "'" + std::string{text.substr(0, 80)} +
                                                      "' is not a transaction id; an id has hex digits in the form " +
                                                      std::string{kUuidShape}};
    }
    std::string digits{text};
    std::erase(digits, '-');
    const ByteBuffer bytes = from_hex(digits);
    BigEndianReader reader{bytes.view()};
    return TransactionId{reader.i64(), reader.i64()};
}

}  // namespace millrace
