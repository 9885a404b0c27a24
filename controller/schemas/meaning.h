// SPDX-License-Identifier: Apache-2.0
//
// Tells whether two texts are one schema (docs/formats/schemas.md, "Ids"). A stored digest covers only one spelling, so
// the registry computes these values from the stored texts, and keeps them in memory. Pure; any thread.
#pragma once

#include <array>
#include <string>

#include "controller/schemas/catalogue.h"

namespace millrace::controller::schemas {

// All strings are digests.
struct Meaning {
    // `loaded` has a schema and its imports. `parsed` is null if they do not parse; such a schema equals no other.
    static Meaning of(const Reply& loaded, const schema::Schema* parsed);
    static std::string digest_source(const Reply& loaded);

    enum class Match : std::uint8_t {
        kSameReferences,
        // A generated Avro class sends its references inlined.
        kAlsoInlined,
    };
    // Whether a request for this schema finds the `stored` one.
    bool finds(const Meaning& stored, bool normalized, Match match) const;

    std::string source;                  // of the bytes that were parsed
    std::string references;              // empty if there are none
    std::array<std::string, 2> digests;  // without and with normalisation
    bool is_avro = false;
};

}  // namespace millrace::controller::schemas
