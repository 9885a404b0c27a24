// SPDX-License-Identifier: Apache-2.0
//
// Turns JSON values into Avro's binary encoding.
#include <algorithm>
#include <bit>

#include "common/base/base64.h"
#include "common/schema/avro_types.h"

namespace millrace::schema::avro {
namespace {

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

std::string expectation(const Type& type, Notation notation) {
    const std::string size = type.kind == Kind::kFixed ? counted(type.size, "byte") : "bytes";
    const bool has_bytes = type.kind == Kind::kFixed || type.kind == Kind::kBytes;
    if (notation == Notation::kDefault) return has_bytes ? size : type.title();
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

// A value goes to the branch that keeps the most of it: 2^53 + 1 to a long, 0.1 to a double, "abcd" to a string.
int rank_of(const Type& branch) {
    if (branch.precision > 0) return 0;
    if (branch.kind == Kind::kFloat || branch.kind == Kind::kBytes || branch.kind == Kind::kFixed) return 2;
    return branch.kind == Kind::kDouble ? 1 : 0;
}

class BodyWriter {
public:
    BodyWriter(Notation notation, Walk& walk, std::string& out) : notation_{notation}, walk_{walk}, out_{out} {}

    bool write(const Type& type, const Json& value) {
        return walk_.spend(value.text.size() / 4) && walk_.descend([&] { return write_kind(type, value); });
    }

private:
    bool mismatch(const Type& type, const Json& value) {
        return walk_.fail("expected " + expectation(type, notation_) + ", found " + value.described());
    }

    bool write_kind(const Type& type, const Json& value) {
        const bool is_string = value.is(Json::Kind::kString);
        switch (type.kind) {
            case Kind::kNull:
                return value.is(Json::Kind::kNull) || mismatch(type, value);
            case Kind::kBoolean:
                out_ += value.is_true() ? '\1' : '\0';
                return value.is(Json::Kind::kBoolean) || mismatch(type, value);
            case Kind::kInt:
            case Kind::kLong:
                return write_integer(type, value) || mismatch(type, value);
            case Kind::kFloat:
                return write_real<std::uint32_t>(float_in(value)) || mismatch(type, value);
            case Kind::kDouble:
                return write_real<std::uint64_t>(double_in(value)) || mismatch(type, value);
            case Kind::kString:
                return is_string ? write_counted(value.text) : mismatch(type, value);
            case Kind::kBytes:
            case Kind::kFixed:
                return write_bytes(type, value) || mismatch(type, value);
            case Kind::kEnum: {
                const auto symbol = type.index.find(value.text);
                return is_string && symbol != type.index.end() ? write_count(symbol->second) : mismatch(type, value);
            }
            case Kind::kArray:
                return value.is(Json::Kind::kArray) ? write_items(type, value) : mismatch(type, value);
            case Kind::kMap:
                return value.is(Json::Kind::kObject) ? write_items(type, value) : mismatch(type, value);
            case Kind::kRecord:
                return value.is(Json::Kind::kObject) ? write_record(type, value) : mismatch(type, value);
            case Kind::kUnion:
                return write_union(type, value);
        }
        return false;
    }

    bool write_count(std::size_t count) {
        append_zigzag(out_, static_cast<std::int64_t>(count));
        return true;
    }

    bool write_counted(std::string_view bytes) {
        write_count(bytes.size());
        out_ += bytes;
        return true;
    }

    bool write_integer(const Type& type, const Json& value) {
        std::optional<std::int64_t> number;
        if (value.is(Json::Kind::kNumber)) {
            number = integer_in<std::int64_t>(value.text);
        } else if (type.time.kind != TimeForm::Kind::kNone && notation_ == Notation::kEvent) {
            number = ticks_in(value.text, type.time);
        }
        if (!number || (type.kind == Kind::kInt && *number != static_cast<std::int32_t>(*number))) return false;
        append_zigzag(out_, *number);
        return true;
    }

    template <class Bits, class Real>
    bool write_real(std::optional<Real> number) {
        if (!number) return false;
        const auto bits = std::bit_cast<Bits>(*number);
        for (std::size_t i = 0; i < sizeof bits; ++i) out_ += static_cast<char>(bits >> (8 * i));
        return true;
    }

    bool write_bytes(const Type& type, const Json& value) {
        std::optional<std::string> bytes;
        if (type.precision > 0 && notation_ == Notation::kEvent) {
            if (!walk_.spend(type.precision * type.precision / 16)) return false;
            bytes = decimal_bytes(value.text, type.precision, type.scale, type.size);
        } else if (value.is(Json::Kind::kString)) {
            bytes = notation_ == Notation::kEvent ? from_base64(value.text) : latin1_bytes(value.text);
        }
        if (!bytes) return false;
        if (type.kind == Kind::kBytes) return write_counted(*bytes);
        out_ += *bytes;
        return bytes->size() == type.size;
    }

    bool write_items(const Type& type, const Json& value) {
        if (!value.items.empty()) write_count(value.items.size());
        for (std::size_t i = 0; i < value.items.size(); ++i) {
            const Json& item = value.items[i];
            const bool keyed = type.kind == Kind::kMap;
            if (keyed) write_counted(item.key);
            if (walk_.spend(item.key.size() / 4) && write(*type.inner.front(), item)) continue;
            return keyed ? walk_.in_field(item.key) : walk_.in_item(i);
        }
        return write_count(0);
    }

    bool write_absent(const Field& field) {
        if (field.fallback != nullptr) return encode(*field.type, *field.fallback, Notation::kDefault, walk_, out_);
        if (field.type->kind == Kind::kUnion && notation_ == Notation::kEvent) {
            const auto& branches = field.type->inner;
            if (!walk_.spend(branches.size())) return false;
            const auto null = std::ranges::find(branches, Kind::kNull, &Type::kind);
            if (null != branches.end()) return write_count(static_cast<std::size_t>(null - branches.begin()));
        }
        return walk_.fail("it is missing, and has no default");
    }

    bool write_record(const Type& type, const Json& value) {
        for (const Json& member : value.items) {
            if (!walk_.spend(1)) return false;
            if (notation_ == Notation::kDefault || type.index.contains(member.key)) continue;
            return walk_.fail(type.name + " has no such field") || walk_.in_field(member.key);
        }
        for (const Field& field : type.fields) {
            const Json* const member = value.find(field.name);
            if (!(member != nullptr ? write(*field.type, *member) : write_absent(field))) {
                return walk_.in_field(field.name);
            }
        }
        return true;
    }

    bool write_union(const Type& type, const Json& value) {
        const std::size_t start = out_.size();
        Walk::Fault deepest;
        std::size_t tries = 0;
        const auto try_branch = [&](std::size_t index, const Json& inner) {
            if (write_count(index) && write(*type.inner[index], inner)) return true;
            out_.resize(start);
            if (tries++ == 0 || walk_.fault.path.size() > deepest.path.size()) deepest = walk_.fault;
            return false;
        };
        for (int rank = 0; rank < 3; ++rank) {
            for (std::size_t i = 0; i < type.inner.size(); ++i) {
                const Type& branch = *type.inner[i];
                if (!walk_.spend(1)) return false;
                if ((branch.kind == Kind::kNull) != value.is(Json::Kind::kNull)) continue;
                if ((notation_ == Notation::kEvent ? rank_of(branch) : 0) == rank && try_branch(i, value)) return true;
            }
        }
        const bool is_clear = tries == 1 || !deepest.path.empty();
        // Avro's own JSON encoding names the branch: {"string": "abc"}.
        if (notation_ == Notation::kEvent && value.by_key.size() == 1) {
            for (std::size_t i = 0; i < type.inner.size(); ++i) {
                if (type.inner[i]->title() == value.items[0].key && try_branch(i, value.items[0])) return true;
            }
        }
        if (!is_clear || walk_.gave_up()) return walk_.fail("no branch of the union takes " + value.described());
        walk_.fault = std::move(deepest);
        return false;
    }

    const Notation notation_;
    Walk& walk_;
    std::string& out_;
};

}  // namespace

bool encode(const Type& type, const Json& value, Notation notation, Walk& walk, std::string& out) {
    return BodyWriter{notation, walk, out}.write(type, value);
}

}  // namespace millrace::schema::avro
