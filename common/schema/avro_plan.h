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

// kPlain names the branch of a union only if the value alone would mean another one. kNative is Avro's own JSON.
// kUnnamed is like kPlain, but never names a branch.
enum class Style : std::uint8_t { kPlain, kNative, kUnnamed };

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
    std::string suffix{};     // ends a record, with the defaults of the fields that the writer lacks
    std::string conflict{};   // an enum fails only at the symbols that the reader lacks, and other types always
    std::string objection{};  // the value decodes, but a program would take it for something else
    // If the reader is a union and the writer is not: the reader's branch. The one part reads the value for it.
    std::optional<std::size_t> branch{};
    // The first way in which the plan reached this step.
    const Step* parent = nullptr;
    std::string_view field{};
};

class Plan {
public:
    // The plan is unusable if the walk gives up.
    Plan(const Type& writer, const Type& reader, Style style, Walk& walk);
    Plan(const Plan&) = delete;
    Plan& operator=(const Plan&) = delete;

    std::vector<std::string> conflicts(std::size_t most) const;
    // Appends the JSON of the one value in `body`.
    bool decode(std::string_view body, Walk& walk, std::string& out) const;

private:
    const Step* step_for(const Type& writer, const Type& reader, const Step* parent, std::string_view field,
                         Walk& walk);
    void fill(Step& step, Walk& walk);
    void fill_branch(Step& step, Walk& walk);
    void fill_record(Step& step, Walk& walk);

    struct Default {
        Step* record;
        const Field* field;
        const Step* step;
    };
    const Style style_;
    std::deque<Step> steps_;
    std::map<std::pair<const Type*, const Type*>, const Step*> known_;
    std::vector<Default> defaults_;
};

// `checks` pays for finding out whether a branch needs its name. Once it is used up, every such branch gets its name.
bool read_body(const Step& step, Style style, std::string_view body, Walk& walk, Walk& checks, std::string& out);

}  // namespace millrace::schema::avro
