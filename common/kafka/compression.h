// SPDX-License-Identifier: Apache-2.0
//
// The four compressions of Kafka's batches (docs/protocol/kafka.md).
// Thread rule: one thread at a time uses a Decompressor.
#pragma once

#include <cstddef>
#include <cstdint>
#include <memory>
#include <string_view>

#include "common/base/bytes.h"
#include "common/base/result.h"

namespace millrace::kafka {

enum class Compression : std::uint8_t { kNone = 0, kGzip = 1, kSnappy = 2, kLz4 = 3, kZstd = 4 };

std::string_view to_string(Compression compression);

// The records of one batch may expand to this size.
inline constexpr std::size_t kExpandedBytesMax = std::size_t{16} << 20;

// Keeps its buffer and the libraries' states between calls, and allocates nothing before the first compressed input.
// It holds at most the greatest `bytes_max` of its calls, and 9 MiB for lz4's largest blocks, whatever an input
// declares.
class Decompressor {
public:
    Decompressor();
    Decompressor(Decompressor&&) noexcept;
    Decompressor& operator=(Decompressor&&) noexcept;
    ~Decompressor();

    // Returns the expanded bytes, which stay valid until the next call. kNone returns `packed` itself, of any size.
    // The work is proportional to the input and to `bytes_max`, so a loop can try a small limit before it asks a pool.
    // Errors: kTooLarge beyond `bytes_max`; kCorrupt for damaged input, and for input that Kafka's consumers cannot
    // read.
    Result<ByteView> expand(Compression compression, ByteView packed, std::size_t bytes_max = kExpandedBytesMax);

    // Frees the memory if an input has made it grow beyond `bytes_kept`. This ends the life of the last result.
    void trim(std::size_t bytes_kept = std::size_t{1} << 20);

private:
    class State;
    std::unique_ptr<State> state_;
};

// Appends `plain` to `out` in a form that every Kafka client reads. REQUIRES: `plain` does not lie in `out`.
void compress(Compression compression, ByteView plain, ByteBuffer& out);

}  // namespace millrace::kafka
