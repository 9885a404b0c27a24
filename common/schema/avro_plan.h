// SPDX-License-Identifier: Apache-2.0
//
// Avro's schema resolution, worked out once for a writer's and a reader's type. A plan both decodes events and shows
// whether the two are compatible: they are if no step has a conflict.
// Thread rule: a plan never changes, so any thread. Lifetime: the types outlive it.
#pragma once

#include <deque>
#include <map>
#include <string>
#include <vector>

#include "common/schema/avro_types.h"

namespace millrace::schema::avro {

// Reads one value of the writer's type.
struct Step {
    struct Part {
        const Step* step = nullptr;
        std::string prefix{};  // for a field, the JSON before its value; empty if the reader drops the field
    };

    const Type* writer = nullptr;
    const Type* reader = nullptr;
    // One for each field or branch of the writer, or for its items. An enum's prefixes are its quoted symbols.
    std::vector<Part> parts{};
    std::string suffix{};    // ends a record, with the defaults of the fields that the writer lacks
    std::string conflict{};  // an enum fails only at the symbols that the reader lacks, and other types always
    // The first way in which the plan reached this step.
    const Step* parent = nullptr;
    std::string_view field{};
};

class Plan {
public:
    // The plan is unusable if the walk gives up.
    Plan(const Type& writer, const Type& reader, Walk& walk);
    Plan(const Plan&) = delete;
    Plan& operator=(const Plan&) = delete;

    std::vector<std::string> conflicts(std::size_t most) const;
    const Step& first() const { return steps_.front(); }

private:
    const Step* step_for(const Type& writer, const Type& reader, const Step* parent, std::string_view field,
                         Walk& walk);
    void fill(Step& step, Walk& walk);
    void fill_record(Step& step, Walk& walk);

    struct Default {
        Step* record;
        const Field* field;
        const Step* step;
    };
    std::deque<Step> steps_;
    std::map<std::pair<const Type*, const Type*>, const Step*> known_;
    std::vector<Default> defaults_;
};

// Appends the JSON of the one value in `body`.
bool decode(const Step& step, std::string_view body, Walk& walk, std::string& out);

}  // namespace millrace::schema::avro
