// SPDX-License-Identifier: Apache-2.0
//
// Avro behind the interface of schema.h.
#include "common/schema/avro_plan.h"
#include "common/schema/formats.h"

namespace millrace::schema {
namespace {

class AvroSchema final : public Schema {
public:
    Result<void> load(const Source& source) {
        std::set<std::string_view> added;
        for (const Source::Import& import : source.imports) {
            // Two references may give one schema different names.
            if (!added.insert(import.text).second) continue;
            if (auto type = types_.add(import.text); !type)
                return std::move(type).error().while_doing(shown(import.name));
        }
        MR_TRY(root_, types_.add(source.text));
        return ok();
    }

    Format format() const override { return Format::kAvro; }
    std::string text() const override { return types_.last_document().dump(); }
    std::string identity() const override { return types_.last_document().dump(Json::Form::kComparable); }

    Result<void> encode(const Json& value, std::string_view, std::string& out, Dialect) const override {
        Walk walk{steps_for(value.size())};
        return avro::encode(*root_, value, avro::Notation::kEvent, walk, out) ? ok() : walk.error();
    }

private:
    static const avro::Type& root_of(const Schema& other) { return *static_cast<const AvroSchema&>(other).root_; }

    Result<Decoder> make_decoder(const Schema& writer, Dialect) const override {
        Walk planning{kSchemaStepsMax};
        auto plan = std::make_shared<const avro::Plan>(root_of(writer), *root_, planning);
        if (planning.gave_up()) return planning.error();
        return Decoder{[plan = std::move(plan)](std::string_view body, std::string& out) -> Result<void> {
            Walk walk{steps_for(body.size())};
            return avro::decode(plan->first(), body, walk, out) ? ok() : walk.error();
        }};
    }

    std::vector<std::string> compare(const Schema& writer, Walk& walk) const override {
        return avro::Plan{root_of(writer), *root_, walk}.conflicts(kConflictsMax);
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
