// SPDX-License-Identifier: Apache-2.0
//
// A CRC register is a polynomial modulo kPolynomial. Advancing it over n zero bytes multiplies it by x^(8n). The
// register for a followed by b is therefore the register for a, advanced over b's length, plus the register for b.
//
// The CRC instruction takes two or three cycles, but the processor can start one every cycle. The code therefore splits
// long inputs into three lanes, computes them in parallel, and joins them in that way.
#include "common/base/crc32c.h"

#include <algorithm>
#include <array>
#include <cstring>

#include "common/base/crc32c_pieces.h"

// MR_CRC_TARGET lets one function use the CRC instructions, although the program also runs on processors without them.
#if defined(__x86_64__)
#include <nmmintrin.h>
#define MR_CRC_TARGET __attribute__((target("sse4.2")))
#elif defined(__AARCH64EL__)
#include <arm_acle.h>
#include <sys/auxv.h>
#define MR_CRC_TARGET __attribute__((target("crc")))
#endif

namespace millrace {
namespace {

// Polynomials are reflected: the highest bit is the coefficient of x^0.
constexpr std::uint32_t kPolynomial = 0x82F63B78u;
constexpr std::uint32_t kPolynomialOne = 0x80000000u;

constexpr std::uint32_t times_x(std::uint32_t a) { return (a >> 1) ^ (kPolynomial & (0u - (a & 1))); }

constexpr std::uint32_t times(std::uint32_t a, std::uint32_t b) {
    std::uint32_t product = 0;
    for (; b != 0; b <<= 1, a = times_x(a)) product ^= a & (0u - (b >> 31));
    return product;
}

// One value for each value of a byte.
using ByteTable = std::array<std::uint32_t, 256>;

constexpr ByteTable make_table() {
    ByteTable table{};
    for (std::uint32_t i = 0; i < 256; ++i) table[i] = times(i, kPolynomialOne >> 8);
    return table;
}
constexpr ByteTable kTable = make_table();

std::uint32_t extend_by_table(std::uint32_t crc, const std::byte* p, std::size_t n) {
    for (; n > 0; --n, ++p) crc = (crc >> 8) ^ kTable[(crc ^ std::to_integer<std::uint32_t>(*p)) & 0xFF];
    return crc;
}

// Element [i][n] is the factor that advances a register over n * 256^i zero bytes.
constexpr std::array<ByteTable, 4> make_zero_factors() {
    std::array<ByteTable, 4> factors{};
    std::uint32_t step = kPolynomialOne >> 8;
    for (ByteTable& table : factors) {
        std::uint32_t power = kPolynomialOne;
        for (std::uint32_t& factor : table) {
            factor = power;
            power = times(power, step);
        }
        step = power;
    }
    return factors;
}
constexpr auto kZeroFactors = make_zero_factors();

constexpr std::uint32_t advance_over_zeros(std::uint32_t crc, std::uint32_t bytes) {
    for (std::size_t i = 0; bytes != 0; ++i, bytes >>= 8) crc = times(crc, kZeroFactors[i][bytes & 0xFF]);
    return crc;
}

#if defined(__x86_64__)

// The instruction for 8 bytes has a 64-bit register. Narrowing it after each step would cost a cycle.
using CrcRegister = std::uint64_t;
MR_CRC_TARGET CrcRegister extend_by_word(CrcRegister crc, std::uint64_t word) { return _mm_crc32_u64(crc, word); }
MR_CRC_TARGET std::uint32_t extend_by_byte(std::uint32_t crc, std::uint8_t byte) { return _mm_crc32_u8(crc, byte); }
const bool kHasHardware = __builtin_cpu_supports("sse4.2") != 0;

#elif defined(__AARCH64EL__)

using CrcRegister = std::uint32_t;
MR_CRC_TARGET CrcRegister extend_by_word(CrcRegister crc, std::uint64_t word) { return __crc32cd(crc, word); }
MR_CRC_TARGET std::uint32_t extend_by_byte(std::uint32_t crc, std::uint8_t byte) { return __crc32cb(crc, byte); }
// The instructions are optional in ARMv8.0, which is what Debian compiles for.
const bool kHasHardware = (getauxval(AT_HWCAP) & HWCAP_CRC32) != 0;

#endif

#if defined(MR_CRC_TARGET)

// advance_over_zeros() for one length, as a lookup table for each byte of the register.
using ShiftTable = std::array<ByteTable, 4>;

constexpr ShiftTable shift_table(std::uint32_t bytes) {
    const std::uint32_t factor = advance_over_zeros(kPolynomialOne, bytes);
    ShiftTable table{};
    for (std::uint32_t part = 0; part < 4; ++part) {
        for (std::uint32_t value = 0; value < 256; ++value) table[part][value] = times(value << (8 * part), factor);
    }
    return table;
}

std::uint32_t shifted(const ShiftTable& table, std::uint32_t crc) {
    return table[0][crc & 0xFF] ^ table[1][crc >> 8 & 0xFF] ^ table[2][crc >> 16 & 0xFF] ^ table[3][crc >> 24];
}

std::uint64_t word_at(const std::byte* p) {
    std::uint64_t word;
    std::memcpy(&word, p, sizeof word);
    return word;
}

template <std::size_t LaneBytes>
MR_CRC_TARGET std::uint32_t extend_by_lanes(std::uint32_t crc, const std::byte*& from, std::size_t& n) {
    static constexpr ShiftTable kShift = shift_table(LaneBytes);
    constexpr std::size_t kRoundBytes = 3 * LaneBytes;
    constexpr std::size_t kCacheLineBytes = 64;
    const std::byte* p = from;
    for (; n >= kRoundBytes; n -= kRoundBytes, p += kRoundBytes) {
        // The processor's own prefetching follows short lanes badly, so each round fetches the bytes of the next one.
        const std::byte* const ahead = p + std::min(kRoundBytes, n - kRoundBytes);
        CrcRegister first = crc;
        CrcRegister second = 0;
        CrcRegister third = 0;
        for (std::size_t line = 0; line < LaneBytes; line += kCacheLineBytes) {
            for (std::size_t i = 0; i < 3; ++i) __builtin_prefetch(ahead + 3 * line + i * kCacheLineBytes);
            for (std::size_t word = 0; word < kCacheLineBytes; word += 8) {
                first = extend_by_word(first, word_at(p + line + word));
                second = extend_by_word(second, word_at(p + LaneBytes + line + word));
                third = extend_by_word(third, word_at(p + 2 * LaneBytes + line + word));
            }
        }
        crc = shifted(kShift, static_cast<std::uint32_t>(first)) ^ static_cast<std::uint32_t>(second);
        crc = shifted(kShift, crc) ^ static_cast<std::uint32_t>(third);
    }
    from = p;
    return crc;
}

MR_CRC_TARGET std::uint32_t extend_by_hardware(std::uint32_t crc, const std::byte* p, std::size_t n) {
    // Long lanes amortise the cost of joining. Short lanes also speed up entries of a few KiB.
    crc = extend_by_lanes<2048>(crc, p, n);
    crc = extend_by_lanes<256>(crc, p, n);
    CrcRegister wide = crc;
    for (; n >= 8; n -= 8, p += 8) wide = extend_by_word(wide, word_at(p));
    crc = static_cast<std::uint32_t>(wide);
    for (; n > 0; --n, ++p) crc = extend_by_byte(crc, std::to_integer<std::uint8_t>(*p));
    return crc;
}

#else

constexpr bool kHasHardware = false;
std::uint32_t extend_by_hardware(std::uint32_t, const std::byte*, std::size_t) { MR_CHECK(false); }

#endif

}  // namespace

std::uint32_t crc32c(ByteView bytes, std::uint32_t seed) {
    return kHasHardware ? crc32c_by_hardware(bytes, seed) : crc32c_by_table(bytes, seed);
}

std::uint32_t crc32c_of_pieces(std::span<const Bytes> pieces, std::uint32_t seed) {
    for (const Bytes& piece : pieces) seed = crc32c(piece, seed);
    return seed;
}

// The final inversion of a's register cancels the initial value of b's, so checksums combine like registers.
std::uint32_t crc32c_combine(std::uint32_t of_a, std::uint32_t of_b, std::uint32_t bytes_of_b) {
    return advance_over_zeros(of_a, bytes_of_b) ^ of_b;
}

std::uint32_t crc32c_by_table(ByteView bytes, std::uint32_t seed) {
    return ~extend_by_table(~seed, bytes.data(), bytes.size());
}

bool crc32c_has_hardware() { return kHasHardware; }

std::uint32_t crc32c_by_hardware(ByteView bytes, std::uint32_t seed) {
    return ~extend_by_hardware(~seed, bytes.data(), bytes.size());
}

}  // namespace millrace
