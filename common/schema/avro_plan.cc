// SPDX-License-Identifier: Apache-2.0
#include "common/schema/avro_plan.h"

#include <algorithm>

namespace millrace::schema::avro {
namespace {

// A step takes about 250 bytes, so this price also bounds a plan's memory.
constexpr std::size_t kStepPrice = 40;

bool promotes(Kind from, Kind to) {
    if (from >= Kind::kInt && from < to && to <= Kind::kDouble) return true;
    return (from == Kind::kString && to == Kind::kBytes) || (from == Kind::kBytes && to == Kind::kString);
}

// Returns 0 if the reader cannot stand for the writer, and more for a closer match.
int closeness(const Type& writer, const Type& reader) {
    if (writer.kind != reader.kind) return promotes(writer.kind, reader.kind) ? 1 : 0;
    if (writer.name == reader.name) return 3;
    return writer.simple_name() == reader.simple_name() || reader.aliases.contains(writer.name) ? 2 : 0;
}

std::string cannot_take(const std::string& reader, const std::string& writer) {
    return "the reader's " + reader + " cannot take the writer's " + writer;
}

const std::string& sense_of(const Type& type) { return type.logical.empty() ? type.title() : type.logical; }

// Whether the JSON would show another value than the writer's, if their logical types differ. A plain time is right in
// any case, because it is printed in the writer's unit.
bool hides_value(const Type& writer, const Type& reader, Style style) {
    if (style == Style::kNative && !writer.logical.empty() && !reader.logical.empty()) return true;
    return reader.precision > 0 || (writer.precision > 0 && reader.kind == Kind::kString);
}

std::string path_to(const Step& step) {
    std::string path;
    int levels = 0;
    for (const Step* at = &step; at != nullptr && levels++ < 48; at = at->parent) {
        if (!at->field.empty()) path = std::string{at->field} + (path.empty() ? "" : ".") + path;
    }
    return path.empty() ? "" : "field " + path + ": ";
}

void fill_enum(Step& step, Walk& walk) {
    for (const std::string& symbol : step.writer->symbols) {
        const std::string& read_as = step.reader->index.contains(symbol) ? symbol : step.reader->fallback_symbol;
        if (!walk.spend(8 + read_as.size() / 4)) return;
        step.parts.push_back({.prefix = read_as.empty() ? "" : '"' + read_as + '"'});
        if (read_as.empty()) step.conflict = "the reader's enum lacks the symbol " + symbol + ", and has no default";
    }
}

}  // namespace

Plan::Plan(const Type& writer, const Type& reader, Style style, Walk& walk) : style_{style} {
    step_for(writer, reader, nullptr, "", walk);
    // Named types can form chains of any length, so the steps wait in a queue instead of on the stack.
    for (std::size_t i = 0; i < steps_.size() && !walk.gave_up(); ++i) fill(steps_[i], walk);
    // The steps that print a default resolve a type to itself, so they have no defaults of their own.
    Walk checks{kSchemaStepsMax};
    for (const Default& one : defaults_) {
        if (walk.gave_up()) return;
        std::string bytes;
        std::string& suffix = one.record->suffix;
        if (!encode(*one.field->type, *one.field->fallback, Notation::kDefault, walk, bytes)) {
            one.record->conflict = walk.error().detail();
            continue;
        }
        suffix.pop_back();
        const auto is_dropped = [](const Step::Part& part) { return part.prefix.empty(); };
        const bool is_first = suffix.empty() && std::ranges::all_of(one.record->parts, is_dropped);
        suffix += (is_first ? "\"" : ",\"") + one.field->name + "\":";
        if (!read_body(*one.step, style, bytes, walk, checks, suffix)) one.record->conflict = walk.error().detail();
        suffix += '}';
    }
}

const Step* Plan::step_for(const Type& writer, const Type& reader, const Step* parent, std::string_view field,
                           Walk& walk) {
    const Step*& known = known_[{&writer, &reader}];
    if (known != nullptr) return known;
    walk.spend(kStepPrice);
    return known = &steps_.emplace_back(Step{.writer = &writer, .reader = &reader, .parent = parent, .field = field});
}

void Plan::fill(Step& step, Walk& walk) {
    const Type& writer = *step.writer;
    const Type& reader = *step.reader;
    if (writer.kind == Kind::kUnion) {
        for (const Type* const branch : writer.inner) {
            if (walk.spend(8)) step.parts.push_back({step_for(*branch, reader, &step, "", walk)});
        }
    } else if (reader.kind == Kind::kUnion) {
        fill_branch(step, walk);
    } else if (closeness(writer, reader) == 0) {
        step.conflict = cannot_take(reader.title(), writer.title());
    } else if (writer.size != reader.size) {
        step.conflict =
            "the writer has " + counted(writer.size, "byte") + ", the reader " + std::to_string(reader.size);
    } else if (writer.precision > 0 && reader.precision > 0 &&
               (writer.scale != reader.scale || writer.precision > reader.precision)) {
        step.conflict = "the reader's decimal has another scale, or fewer digits";
    } else if (writer.logical != reader.logical) {
        (hides_value(writer, reader, style_) ? step.conflict : step.objection) =
            cannot_take(sense_of(reader), sense_of(writer)) + ", because the logical type changes what a value means";
    } else if (writer.kind == Kind::kRecord) {
        fill_record(step, walk);
    } else if (writer.kind == Kind::kEnum) {
        fill_enum(step, walk);
    } else if (!writer.inner.empty()) {
        step.parts.push_back({step_for(*writer.inner.front(), *reader.inner.front(), &step, "", walk)});
    }
}

void Plan::fill_branch(Step& step, Walk& walk) {
    const std::vector<const Type*>& branches = step.reader->inner;
    if (!walk.spend(2 * branches.size())) return;
    int best = 0;
    for (std::size_t i = 0; i < branches.size(); ++i) {
        const int close = closeness(*step.writer, *branches[i]);
        if (close > best) step.branch = i;
        best = std::max(best, close);
    }
    if (!step.branch) {
        step.conflict = cannot_take(step.reader->title(), step.writer->title());
        return;
    }
    step.parts.push_back({step_for(*step.writer, *branches[*step.branch], &step, "", walk)});
}

void Plan::fill_record(Step& step, Walk& walk) {
    const Type& writer = *step.writer;
    const Type& reader = *step.reader;
    if (!walk.spend(8 * writer.fields.size())) return;
    std::vector<const Field*> readers(writer.fields.size());
    for (const Field& field : reader.fields) {
        if (!walk.spend(8 + field.name.size() / 4 + 4 * field.aliases.size())) return;
        auto found = writer.index.find(field.name);
        for (const std::string& alias : field.aliases) {
            if (found == writer.index.end() && !reader.index.contains(alias)) found = writer.index.find(alias);
        }
        if (found != writer.index.end() && readers[found->second] == nullptr) {
            readers[found->second] = &field;
        } else if (field.fallback != nullptr) {
            defaults_.push_back({&step, &field, step_for(*field.type, *field.type, &step, field.name, walk)});
        } else if (step.conflict.empty()) {
            step.conflict = "the reader's field " + field.name + " has no default, and the writer lacks it";
        }
    }
    std::string opening = "\"";
    for (std::size_t i = 0; i < readers.size(); ++i) {
        const Field& written = writer.fields[i];
        const Field& read = readers[i] != nullptr ? *readers[i] : written;
        step.parts.push_back({step_for(*written.type, *read.type, &step, read.name, walk)});
        if (readers[i] != nullptr) step.parts.back().prefix = std::exchange(opening, ",\"") + read.name + "\":";
    }
    step.suffix = "}";
}

std::vector<std::string> Plan::conflicts(std::size_t most) const {
    std::vector<std::string> found;
    for (const Step& step : steps_) {
        const std::string& reason = step.conflict.empty() ? step.objection : step.conflict;
        if (!reason.empty() && found.size() < most) found.push_back(path_to(step) + reason);
    }
    return found;
}

bool Plan::decode(std::string_view body, Walk& walk, std::string& out) const {
    Walk checks{steps_for(body.size())};
    return read_body(steps_.front(), style_, body, walk, checks, out);
}

}  // namespace millrace::schema::avro
