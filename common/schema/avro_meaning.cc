// SPDX-License-Identifier: Apache-2.0
//
// Prints Avro types in a form that no spelling of their schema changes. It keeps what Apache's Java library keeps when
// it parses and prints a schema.
#include <algorithm>
#include <initializer_list>

#include "common/schema/avro_types.h"

namespace millrace::schema::avro {
namespace {

using Words = std::initializer_list<std::string_view>;

class MeaningPrinter {
public:
    std::string print(const Type& root) && {
        mention(root);
        // Named types can form chains of any length, so they wait in a queue instead of on the stack.
        for (std::size_t done = 0; done < named_.size();) define(*named_[done++]);
        return std::move(out_);
    }

private:
    void mention(const Type& type) {
        if (!type.name.empty()) {
            if (seen_.insert(&type).second) named_.push_back(&type);
            append_string(out_, type.name);
            return;
        }
        out_ += type.title() + '(';
        for (const Type* const inner : type.inner) mention(*inner);
        add_attributes(type);
        out_ += ')';
    }

    void define(const Type& type) {
        out_.append("\n").append(type.source->string_at("type")).append(" ").append(type.name);
        add_notes(*type.source, type.aliases);
        add_attributes(type);
        append_integer(out_ += ' ', type.size);
        for (const std::string& symbol : type.symbols) out_ += ' ' + symbol;
        for (const Field& field : type.fields) {
            out_ += "\n " + field.name + ' ';
            mention(*field.type);
            add_notes(*field.source, {field.aliases.begin(), field.aliases.end()});
            if (const std::string order = lower_case(field.source->string_at("order")); order != "ascending") {
                if (!order.empty()) append_string(out_ += " order", order);
            }
            add_members(*field.source, {"aliases", "doc", "name", "order", "type"});
        }
    }

    void add_notes(const Json& source, const std::set<std::string>& aliases) {
        append_string(out_, source.string_at("doc"));
        for (const std::string& alias : aliases) append_string(out_, alias);
    }

    void add_attributes(const Type& type) {
        if (type.source == nullptr) return;
        // Some libraries spell out the scale 0 of a decimal. fastavro leaves two marks in a schema that it has parsed.
        const Json* const scale = type.source->find("scale");
        const bool is_implied = scale != nullptr && scale->text == "0" && type.precision > 0;
        add_members(*type.source, {"aliases", "doc", "fields", "items", "name", "namespace", "size", "symbols", "type",
                                   "values", "__fastavro_parsed", "__named_schemas", is_implied ? "scale" : "type"});
    }

    void add_members(const Json& object, Words except) {
        for (const std::uint32_t index : object.by_key) {
            const Json& member = object.items[index];
            if (std::ranges::find(except, member.key) != except.end()) continue;
            append_string(out_ += ',', member.key);
            add_value(member);
        }
    }

    void add_value(const Json& value) {
        out_ += ':';
        if (value.is(Json::Kind::kObject) || value.is(Json::Kind::kArray)) {
            out_ += value.is(Json::Kind::kObject) ? '{' : '[';
            add_members(value, {});
            if (value.is(Json::Kind::kArray)) {
                for (const Json& item : value.items) add_value(item);
            }
            out_ += '}';
        } else if (!value.is(Json::Kind::kNumber)) {
            out_ += value.dump();
        } else if (const auto whole = integer_in<std::int64_t>(value.text)) {
            append_integer(out_, *whole);
        } else {
            // Libraries round such a number to a double before they print it.
            append_real(out_, double_in(value).value_or(0));
        }
    }

    std::string out_;
    std::vector<const Type*> named_;
    std::set<const Type*> seen_;
};

}  // namespace

std::string meaning_of(const Type& root) { return MeaningPrinter{}.print(root); }

}  // namespace millrace::schema::avro
