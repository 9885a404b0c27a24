// SPDX-License-Identifier: Apache-2.0
//
// Turns Avro's binary encoding into JSON text, in one pass along a plan.
#include <algorithm>
#include <bit>

#include "common/base/utf8.h"
#include "common/base/varint.h"
#include "common/schema/avro_plan.h"

namespace millrace::schema::avro {
namespace {

// Gives each byte the character of its number.
std::string latin1_text(std::string_view bytes) {
    std::string text;
    for (const char byte : bytes) append_code_point(text, static_cast<unsigned char>(byte));
    return text;
}

class BodyReader {
public:
    BodyReader(Style style, std::string_view body, Walk& walk, Walk& checks, std::string& out)
        : style_{style}, rest_{body}, walk_{walk}, checks_{checks}, out_{out} {}

    bool read_all(const Step& step) {
        if (!read(step)) return false;
        return rest_.empty() || walk_.fail("the value is followed by " + counted(rest_.size(), "more byte"));
    }

private:
    bool read(const Step& step) {
        const Type& writer = *step.writer;
        if (!step.conflict.empty() && step.parts.empty()) [[unlikely]]
            return walk_.fail(step.conflict);
        if (step.branch) return read_branch(step);
        switch (writer.kind) {
            case Kind::kNull:
                return put("null");
            case Kind::kBoolean: {
                std::string_view byte;
                if (!take(1, byte)) return false;
                if (byte[0] != 0 && byte[0] != 1) return walk_.fail("a boolean is neither 0 nor 1");
                return put(byte[0] == 1 ? "true" : "false");
            }
            case Kind::kInt:
            case Kind::kLong:
                return read_integer(step);
            case Kind::kFloat:
                return read_real<float, std::uint32_t>(step);
            case Kind::kDouble:
                return read_real<double, std::uint64_t>(step);
            case Kind::kBytes:
            case Kind::kString:
            case Kind::kFixed:
                return read_bytes(step);
            case Kind::kEnum: {
                const Step::Part* const symbol = take_choice(step);
                return symbol != nullptr && (symbol->prefix.empty() ? walk_.fail(step.conflict) : put(symbol->prefix));
            }
            case Kind::kUnion: {
                const Step::Part* const branch = take_choice(step);
                return branch != nullptr && walk_.spend(1) && read(*branch->step);
            }
            case Kind::kArray:
            case Kind::kMap:
                return walk_.descend([&] { return read_blocks(step); });
            case Kind::kRecord:
                return walk_.descend([&] { return read_record(step); });
        }
        return false;
    }

    bool read_branch(const Step& step) {
        const std::size_t start = out_.size();
        if (!read(*step.parts.front().step)) return false;
        if (!needs_name(*step.reader, *step.branch, std::string_view{out_}.substr(start))) return true;
        const std::string& title = step.reader->inner[*step.branch]->title();
        out_.insert(start, "{\"" + title + "\":");
        // Moving a byte takes a small part of a step.
        return walk_.spend(title.size() + 4 + (out_.size() - start) / 256) && put("}");
    }

    bool needs_name(const Type& type, std::size_t branch, std::string_view printed) {
        const Kind kind = type.inner[branch]->kind;
        if (style_ != Style::kPlain) return style_ == Style::kNative && kind != Kind::kNull;
        if (!type.may_clash[branch]) {
            if (kind != Kind::kMap || printed == "{}") return false;
            const std::string_view first_key = printed.substr(2, printed.find('"', 2) - 2);
            if (!checks_.spend(type.inner.size())) return true;
            if (std::ranges::find(type.inner, first_key, &Type::title) == type.inner.end()) return false;
        }
        // The encoder decides, so that it gives every printed value back to its branch.
        if (!checks_.spend(printed.size())) return true;
        const Result<Json> value = Json::parse(printed, Json::Syntax::kEvent);
        return !value || !means_branch(type, branch, *value, checks_);
    }

    // Text that comes from the schema counts as work, because the event's size does not bound it.
    bool put(std::string_view text) {
        out_ += text;
        return walk_.spend(text.size());
    }

    bool take(std::uint64_t count, std::string_view& bytes) {
        if (count > rest_.size()) [[unlikely]]
            return walk_.fail("the event ends too early");
        bytes = rest_.substr(0, count);
        rest_.remove_prefix(count);
        return true;
    }

    bool take_long(std::int64_t& number) {
        return take_zigzag(rest_, number) || walk_.fail("a number is cut off or too long");
    }

    bool take_counted(std::string_view& bytes) {
        std::int64_t length = 0;
        return take_long(length) && take(static_cast<std::uint64_t>(length), bytes);
    }

    const Step::Part* take_choice(const Step& step) {
        std::int64_t index = 0;
        if (!take_long(index)) return nullptr;
        if (static_cast<std::uint64_t>(index) < step.parts.size()) return &step.parts[static_cast<std::size_t>(index)];
        walk_.fail("the " + step.writer->title() + " has no choice " + std::to_string(index));
        return nullptr;
    }

    bool read_integer(const Step& step) {
        std::int64_t number = 0;
        if (!take_long(number)) return false;
        if (step.writer->kind == Kind::kInt && number != static_cast<std::int32_t>(number)) {
            return walk_.fail(std::to_string(number) + " is too large for an int");
        }
        // Only the writer knows the unit of its number.
        const TimeForm time = step.writer->time.kind != TimeForm::Kind::kNone ? step.writer->time : step.reader->time;
        const std::size_t before = out_.size();
        if (step.reader->kind == Kind::kFloat) {
            append_real(out_, static_cast<float>(number));
        } else if (step.reader->kind == Kind::kDouble) {
            append_real(out_, static_cast<double>(number));
        } else if (style_ == Style::kNative || step.reader->time.kind == TimeForm::Kind::kNone ||
                   !append_time(out_, time, number)) {
            append_integer(out_, number);
        }
        return walk_.spend(out_.size() - before);
    }

    template <class Real, class Bits>
    bool read_real(const Step& step) {
        std::string_view bytes;
        if (!take(sizeof(Bits), bytes)) return false;
        Bits bits = 0;
        for (std::size_t i = 0; i < sizeof bits; ++i) bits |= Bits{static_cast<unsigned char>(bytes[i])} << (8 * i);
        if (step.reader->kind == Kind::kDouble) {
            append_real(out_, static_cast<double>(std::bit_cast<Real>(bits)));
        } else {
            append_real(out_, std::bit_cast<Real>(bits));
        }
        return true;
    }

    bool put_string(std::string_view text) { return append_string(out_, text) || walk_.fail("a string is not UTF-8"); }

    bool read_bytes(const Step& step) {
        std::string_view bytes;
        if (!(step.writer->kind == Kind::kFixed ? take(step.writer->size, bytes) : take_counted(bytes))) return false;
        if (step.reader->kind == Kind::kString) return put_string(bytes);
        if (style_ == Style::kNative) return put_string(latin1_text(bytes)) && walk_.spend(2);
        if (step.reader->precision == 0) {
            append_base64(out_, bytes);
            return walk_.spend(2);
        }
        if (!append_decimal(out_, bytes, step.reader->scale)) return walk_.fail("a decimal has too many digits");
        return walk_.spend(step.reader->scale + bytes.size() * bytes.size() / 4);
    }

    bool read_record(const Step& step) {
        if (!step.conflict.empty()) return walk_.fail(step.conflict);
        out_ += '{';
        for (std::size_t i = 0; i < step.parts.size(); ++i) {
            const Step::Part& part = step.parts[i];
            const std::size_t before = out_.size();
            if (!put(part.prefix) || !read(*part.step)) return walk_.in_field(step.writer->fields[i].name);
            if (part.prefix.empty()) out_.resize(before);
        }
        return put(step.suffix);
    }

    bool read_blocks(const Step& step) {
        const bool keyed = step.writer->kind == Kind::kMap;
        out_ += keyed ? '{' : '[';
        for (std::size_t index = 0;;) {
            std::int64_t count = 0;
            std::int64_t block_bytes = 0;
            // A negative count comes with the block's size in bytes.
            if (!take_long(count) || (count < 0 && !take_long(block_bytes))) return false;
            if (count == 0) return put(keyed ? "}" : "]");
            std::uint64_t left = count < 0 ? 0 - static_cast<std::uint64_t>(count) : static_cast<std::uint64_t>(count);
            if (!walk_.spend(left)) return false;
            for (; left > 0; --left, ++index) {
                if (index > 0) out_ += ',';
                std::string_view key;
                if (keyed && !(take_counted(key) && put_string(key) && put(":"))) return false;
                if (!read(*step.parts.front().step)) return keyed ? walk_.in_field(key) : walk_.in_item(index);
            }
        }
    }

    const Style style_;
    std::string_view rest_;
    Walk& walk_;
    Walk& checks_;
    std::string& out_;
};

}  // namespace

bool read_body(const Step& step, Style style, std::string_view body, Walk& walk, Walk& checks, std::string& out) {
    return BodyReader{style, body, walk, checks, out}.read_all(step);
}

}  // namespace millrace::schema::avro
