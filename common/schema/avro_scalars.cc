// SPDX-License-Identifier: Apache-2.0
#include "common/schema/avro_scalars.h"

#include <algorithm>
#include <bit>
#include <charconv>
#include <cmath>

#include "common/base/base64.h"
#include "common/base/varint.h"

namespace millrace::schema::avro {
namespace {

constexpr std::int64_t kMillisPerDay = 86'400'000;

bool is_whole_literal(const Json& value) {
    return value.is(Json::Kind::kNumber) && value.is_finite() && value.text.find_first_of(".eE") == value.text.npos;
}

// Returns the bytes of a text whose characters all lie below U+0100.
std::optional<std::string> latin1_bytes(std::string_view text) {
    std::string bytes;
    for (std::size_t at = 0; at < text.size(); ++at) {
        const auto lead = static_cast<unsigned char>(text[at]);
        if (lead > 0xC3) return std::nullopt;
        bytes += lead < 0x80 ? text[at] : static_cast<char>(lead << 6 | (text[++at] & 0x3F));
    }
    return bytes;
}

std::optional<std::string> hex_bytes(std::string_view digits) {
    if (digits.size() % 2 != 0) return std::nullopt;
    std::string bytes;
    for (std::size_t at = 0; at < digits.size(); at += 2) {
        const std::optional<std::uint64_t> byte = parse_hex_digits(digits.substr(at, 2));
        if (!byte) return std::nullopt;
        bytes += static_cast<char>(*byte);
    }
    return bytes;
}

// Takes a UUID, PostgreSQL's hex format, and Base64 in lines. None of them can be mistaken for plain Base64.
std::optional<std::string> bytes_of_other_spelling(const Type& type, std::string text) {
    if (text.starts_with("\\x")) return hex_bytes(std::string_view{text}.substr(2));
    if (type.size == 16 && text.size() == 36 && std::erase(text, '-') == 4) return hex_bytes(lower_case(text));
    std::erase_if(text, [](char c) { return c == '\n' || c == '\r'; });
    return from_base64(text);
}

// Whether a time is spelled as RFC 3339 demands, with a T or a space in the middle.
bool is_rfc3339(std::string_view text, TimeForm::Kind kind) {
    if (kind == TimeForm::Kind::kDate) return text.size() == 10;
    if (kind != TimeForm::Kind::kTimeOfDay) {
        if (text.size() < 19 || text[10] == 't') return false;
        text.remove_prefix(11);
    }
    if (text.size() < 8 || text[5] != ':' || text.find_first_of(", ") != text.npos) return false;
    return kind != TimeForm::Kind::kInstant || text.ends_with('Z') || text.find_last_of("+-") == text.size() - 6;
}

// Digits in quotes count ticks, unless they may be a date or a time of day without separators.
bool may_be_ticks(const Type& type, std::string_view digits) {
    if (type.time.kind == TimeForm::Kind::kNone) return true;
    if (type.time.kind == TimeForm::Kind::kDate || type.time.kind == TimeForm::Kind::kTimeOfDay) return false;
    const bool has_length = digits.size() == 12 || digits.size() == 14 || digits.size() == 17;
    return digits.size() > 8 && !(has_length && ticks_in(digits.substr(0, 8), {TimeForm::Kind::kDate, 0}));
}

// pandas writes a date as the milliseconds of its midnight. As days, such a number would lie beyond the year 200,000.
bool is_date_in_millis(const Type& type, std::int64_t number) {
    constexpr std::int64_t kYear10000 = 253'402'300'800'000;
    return type.time.kind == TimeForm::Kind::kDate && number != 0 && number % kMillisPerDay == 0 &&
           number > -kYear10000 / 4 && number < kYear10000;
}

std::optional<Grade> write_integer(const Type& type, const Json& value, Notation notation, std::string& out) {
    const bool is_time = type.time.kind != TimeForm::Kind::kNone;
    std::optional<std::int64_t> number;
    Grade grade = kLooseGrade;
    if (value.is(Json::Kind::kNumber)) {
        number = integer_in<std::int64_t>(value.text);
        grade = !is_whole_literal(value) ? 4 : is_time ? 1 : 0;
        if (number && notation == Notation::kPlain && is_date_in_millis(type, *number)) {
            *number /= kMillisPerDay;
            grade = kLooseGrade;
        }
    } else if (notation != Notation::kDefault) {
        if (is_time) number = ticks_in(value.text, type.time);
        if (number && is_rfc3339(value.text, type.time.kind)) grade = 0;
        if (!number && may_be_ticks(type, value.text)) {
            number = is_time ? parse_number<std::int64_t>(value.text) : integer_in<std::int64_t>(value.text);
        }
    }
    if (!number || (type.kind == Kind::kInt && *number != static_cast<std::int32_t>(*number))) return std::nullopt;
    append_zigzag(out, *number);
    return grade;
}

// Whether the literal is a whole number, and the real number is another one.
template <class Real>
bool loses_digits(std::string_view literal, Real number) {
    const auto real = static_cast<double>(number);
    constexpr double kExactFloats = 1 << 24;
    if (std::abs(real) < kExactFloats) return false;
    const std::optional<std::int64_t> whole = integer_in<std::int64_t>(literal);
    if (literal.find_first_of("eE") != literal.npos) {
        // The shortest spelling of a real number stands for that number.
        char digits[32];
        char* const end = std::to_chars(digits, digits + sizeof digits, number, std::chars_format::scientific).ptr;
        if (whole == integer_in<std::int64_t>(std::string_view{digits, end})) return false;
    }
    return whole && (real >= 0x1p63 || static_cast<std::int64_t>(real) != *whole);
}

template <class Bits, class Real>
std::optional<Grade> write_real(std::optional<Real> number, const Json& value, Notation notation, std::string& out) {
    if (!number) return std::nullopt;
    const bool is_quoted = value.is(Json::Kind::kString) && std::isfinite(*number);
    if (is_quoted && notation == Notation::kDefault) return std::nullopt;
    const auto bits = std::bit_cast<Bits>(*number);
    for (std::size_t i = 0; i < sizeof bits; ++i) out += static_cast<char>(bits >> (8 * i));
    const Grade narrowness = sizeof bits == 4 ? 1 : 0;
    if (is_quoted) return kLooseGrade + 1 + narrowness;
    if (!std::isfinite(*number)) return 1 + narrowness;
    if (loses_digits(value.text, *number)) return 5 + narrowness;
    return (is_whole_literal(value) ? 2 : 1) + narrowness;
}

std::optional<Grade> write_bytes(const Type& type, const Json& value, Notation notation, std::string& out) {
    const bool is_string = value.is(Json::Kind::kString);
    std::optional<std::string> bytes;
    Grade grade = 3;
    if (notation != Notation::kPlain) {
        if (is_string) bytes = latin1_bytes(value.text);
    } else if (type.precision > 0) {
        bytes = decimal_bytes(value.text, type.precision, type.scale, type.size);
        grade = is_string || (type.scale > 0 && is_whole_literal(value)) ? 1 : 0;
    } else if (is_string) {
        bytes = from_base64(value.text);
        if (!bytes) {
            bytes = bytes_of_other_spelling(type, value.text);
            grade = kLooseGrade;
        }
    }
    if (!bytes || (type.kind == Kind::kFixed && bytes->size() != type.size)) return std::nullopt;
    if (type.kind == Kind::kBytes) append_zigzag(out, std::ssize(*bytes));
    out += *bytes;
    return grade;
}

std::string expectation(const Type& type, Notation notation) {
    const std::string size = type.kind == Kind::kFixed ? counted(type.size, "byte") : "bytes";
    const bool has_bytes = type.kind == Kind::kFixed || type.kind == Kind::kBytes;
    if (notation == Notation::kDefault) return has_bytes ? size : type.title();
    if (notation == Notation::kNative && has_bytes) return size + " as characters up to U+00FF";
    if (type.precision > 0) {
        return "a decimal of " + counted(type.precision, "digit") + ", " + std::to_string(type.scale) +
               " of them after the point";
    }
    const std::string time = "10:00:30." + std::string(static_cast<std::size_t>(type.time.digits), '0');
    switch (type.time.kind) {
        case TimeForm::Kind::kDate:
            return "a date such as 2026-12-18";
        case TimeForm::Kind::kTimeOfDay:
            return "a time such as " + time;
        case TimeForm::Kind::kInstant:
            return "a time such as 2026-12-18T" + time + "Z";
        case TimeForm::Kind::kLocal:
            return "a time such as 2026-12-18T" + time;
        case TimeForm::Kind::kNone:
            break;
    }
    if (has_bytes) return size + " in Base64";
    return type.kind == Kind::kEnum ? "a symbol of " + type.name : type.title();
}

}  // namespace

void append_counted(std::string& out, std::string_view bytes) {
    append_zigzag(out, std::ssize(bytes));
    out += bytes;
}

std::optional<Grade> write_scalar(const Type& type, const Json& value, Notation notation, std::string& out) {
    const auto natural_if = [](bool fits) { return fits ? std::optional<Grade>{0} : std::nullopt; };
    const bool is_string = value.is(Json::Kind::kString);
    switch (type.kind) {
        case Kind::kBoolean:
            out += value.is_true() ? '\1' : '\0';
            return natural_if(value.is(Json::Kind::kBoolean));
        case Kind::kInt:
        case Kind::kLong:
            return write_integer(type, value, notation, out);
        case Kind::kFloat:
            return write_real<std::uint32_t>(float_in(value), value, notation, out);
        case Kind::kDouble:
            return write_real<std::uint64_t>(double_in(value), value, notation, out);
        case Kind::kString:
            if (is_string) append_counted(out, value.text);
            return natural_if(is_string);
        case Kind::kBytes:
        case Kind::kFixed:
            return write_bytes(type, value, notation, out);
        case Kind::kEnum: {
            const auto symbol = type.index.find(value.text);
            if (!is_string || symbol == type.index.end()) return std::nullopt;
            append_zigzag(out, static_cast<std::int64_t>(symbol->second));
            return 0;
        }
        default:
            return natural_if(type.kind == Kind::kNull && value.is(Json::Kind::kNull));
    }
}

std::string mismatch_of(const Type& type, const Json& value, Notation notation) {
    std::string why;
    if (value.is(Json::Kind::kString) && notation != Notation::kDefault) {
        if (type.time.kind != TimeForm::Kind::kNone) {
            why = time_fault(value.text, type.time);
        } else if (notation == Notation::kPlain && (type.kind == Kind::kBytes || type.kind == Kind::kFixed)) {
            why = "Avro's own JSON needs the dialect native";
        }
    }
    return "expected " + expectation(type, notation) + ", found " + value.described() + (why.empty() ? "" : ": " + why);
}

}  // namespace millrace::schema::avro
