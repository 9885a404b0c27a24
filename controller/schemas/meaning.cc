// SPDX-License-Identifier: Apache-2.0
#include "controller/schemas/meaning.h"

#include <set>

namespace millrace::controller::schemas {
namespace {

std::string with_length(const std::string& text) { return std::to_string(text.size()) + ":" + text; }

std::string digest_references(const records::SchemaRecord& record) {
    std::set<std::string> sorted;
    for (const records::SchemaRecord::Reference& one : record.references()) {
        sorted.insert(with_length(one.name()) + with_length(one.subject()) + std::to_string(one.number()) + " " +
                      std::to_string(one.id()));
    }
    return sorted.empty() ? "" : digest_of(join({sorted.begin(), sorted.end()}, "\n"));
}

}  // namespace

std::string Meaning::digest_source(const Reply& loaded) {
    const records::SchemaRecord& record = loaded.schema();
    std::string all = std::to_string(record.format()) + with_length(digest_references(record));
    all += with_length(record.text());
    for (const std::string& text : loaded.import_texts()) all += with_length(text);
    return digest_of(all);
}

Meaning Meaning::of(const Reply& loaded, const schema::Schema* parsed) {
    Meaning meaning{digest_source(loaded), digest_references(loaded.schema()), {}};
    if (parsed == nullptr) return meaning;
    const std::string format{schema::format_name(parsed->format())};
    meaning.digests = {digest_of(format + parsed->meaning(false)), digest_of(format + parsed->meaning(true))};
    meaning.is_avro = parsed->format() == schema::Format::kAvro;
    return meaning;
}

bool Meaning::finds(const Meaning& stored, bool normalized, Match match) const {
    const bool may_be_inlined = match == Match::kAlsoInlined && is_avro && references.empty();
    const std::size_t form = normalized ? 1 : 0;
    return digests.at(form) == stored.digests.at(form) && (may_be_inlined || references == stored.references);
}

}  // namespace millrace::controller::schemas
