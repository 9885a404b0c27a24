// SPDX-License-Identifier: Apache-2.0
//
// Avro behind the interface of schema.h.
#include <algorithm>

#include "common/base/varint.h"
#include "common/schema/avro_plan.h"
#include "common/schema/avro_scalars.h"
#include "common/schema/formats.h"

namespace millrace::schema {
namespace {

// The decoder spends at most this on a value, beyond what its bytes allow: the names of a field, a branch and a symbol.
constexpr std::size_t kStepsPerValueMax = 4 * kTypeNameBytesMax;

// For the schema "bytes" alone, Confluent's serializers write the bytes without their length. They cannot write a
// decimal so, which therefore keeps its length.
bool lacks_length(const avro::Type& root) { return root.kind == avro::Kind::kBytes && root.precision == 0; }

class AvroSchema final : public Schema {
public:
    Result<void> load(const Source& source) {
        std::set<std::string_view> added;
        for (const Source::Import& import : source.imports) {
            // Two references may give one schema different names.
            if (!added.insert(import.text).second) continue;
            if (auto type = types_.add(import.text, true); !type)
                return std::move(type).error().while_doing(shown(import.name));
        }
        MR_TRY(root_, types_.add(source.text, source.lenient));
        return ok();
    }

    Format format() const override { return Format::kAvro; }
    std::string text() const override { return types_.last_document().dump(); }
    std::string identity() const override { return types_.last_document().dump(Json::Form::kComparable); }
    std::string meaning(bool) const override { return avro::meaning_of(*root_); }
    std::vector<std::string> remarks() const override { return types_.remarks(); }

    Result<void> encode(const Json& value, std::string_view message, std::string& out, Dialect dialect) const override {
        std::string doubt;
        return encode_noting(value, message, out, dialect, doubt);
    }

    Result<void> encode_noting(const Json& value, std::string_view, std::string& out, Dialect dialect,
                               std::string& doubt) const override {
        const std::size_t start = out.size();
        const avro::Notation notation = dialect == Dialect::kNative ? avro::Notation::kNative : avro::Notation::kPlain;
        Walk walk{steps_for(value.size())};
        std::optional<avro::Notes> notes = avro::encode(*root_, value, notation, walk, out);
        if (!notes) return walk.error();
        doubt = std::move(notes->doubt);
        std::string_view body = std::string_view{out}.substr(start);
        if (std::uint64_t length = 0; lacks_length(*root_) && take_varint(body, length)) {
            out.erase(start, out.size() - start - body.size());
            return ok();
        }
        if (notes->values * kStepsPerValueMax <= steps_for(body.size())) return ok();
        // Very many values in few bytes may exceed the decoder's limit. Such an event must not be stored.
        MR_TRY(const Decoder decoder,
               decoder_in(*this, dialect == Dialect::kNative ? avro::Style::kNative : avro::Style::kPlain));
        std::string scratch;
        Result<void> decoded = decoder(body, scratch);
        if (decoded) return decoded;
        return std::move(decoded).error().while_doing("its event would not decode");
    }

    bool omits_length() const override { return lacks_length(*root_); }

    Result<Decoder> key_decoder() const override { return decoder_in(*this, avro::Style::kUnnamed); }

    bool may_take_member(std::string_view key) const override {
        const auto takes = [key](const avro::Type* type) {
            return type->kind == avro::Kind::kMap || type->simple_name() == key ||
                   (type->kind == avro::Kind::kRecord && type->index.contains(key));
        };
        return root_->kind == avro::Kind::kUnion
                   ? std::ranges::any_of(root_->inner, takes)
                   : root_->kind == avro::Kind::kRecord || root_->kind == avro::Kind::kMap;
    }

private:
    static const avro::Type& root_of(const Schema& other) { return *static_cast<const AvroSchema&>(other).root_; }

    Result<Decoder> make_decoder(const Schema& writer, Dialect dialect) const override {
        return decoder_in(writer, dialect == Dialect::kNative ? avro::Style::kNative : avro::Style::kPlain);
    }

    Result<Decoder> decoder_in(const Schema& writer, avro::Style style) const {
        Walk planning{kSchemaStepsMax};
        auto plan = std::make_shared<const avro::Plan>(root_of(writer), *root_, style, planning);
        if (planning.gave_up()) return planning.error();
        return Decoder{[plan = std::move(plan), is_raw = lacks_length(root_of(writer))](
                           std::string_view body, std::string& out) -> Result<void> {
            std::string framed;
            if (is_raw) avro::append_counted(framed, body);
            Walk walk{steps_for(body.size())};
            return plan->decode(is_raw ? std::string_view{framed} : body, walk, out) ? ok() : walk.error();
        }};
    }

    std::vector<std::string> compare(const Schema& writer, Walk& walk) const override {
        return avro::Plan{root_of(writer), *root_, avro::Style::kUnnamed, walk}.conflicts(kConflictsMax);
    }

    avro::Types types_;
    const avro::Type* root_ = nullptr;
};

}  // namespace

Result<std::shared_ptr<const Schema>> parse_avro(const Source& source) {
    auto schema = std::make_shared<AvroSchema>();
    MR_TRY_VOID(schema->load(source));
    return std::shared_ptr<const Schema>{std::move(schema)};
}

}  // namespace millrace::schema
