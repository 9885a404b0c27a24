// SPDX-License-Identifier: Apache-2.0
//
// A state for tests of the synchronizer. A snapshot is the value and an update is an amount to add, each as a
// big-endian 64-bit integer.
#pragma once

#include <cstdint>
#include <string>
#include <vector>

#include "common/base/binary.h"
#include "millrace/state_synchronizer.h"

namespace millrace::testing {

struct SharedCounter final : SharedState {
    std::int64_t value = 0;

    static std::string encode(std::int64_t number) {
        ByteBuffer buffer;
        BigEndianWriter{buffer}.i64(number);
        return std::string{as_text(buffer.view())};
    }
    static std::vector<std::string> increment() { return {encode(1)}; }

    Result<void> restore(std::string_view snapshot) override {
        value = 0;
        return apply(snapshot);
    }
    Result<void> apply(std::string_view update) override {
        BigEndianReader reader{as_bytes(update)};
        value += reader.i64();
        return reader.failed() ? Result<void>{Error{ErrorCode::kCorrupt, "a counter has 8 bytes"}} : ok();
    }
    std::string snapshot() const override { return encode(value); }
};

}  // namespace millrace::testing
