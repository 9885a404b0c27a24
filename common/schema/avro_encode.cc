// SPDX-License-Identifier: Apache-2.0
//
// Turns JSON values into Avro's binary encoding, and decides which branch of a union a value means
// (docs/use/schemas.md, "Unions").
#include <algorithm>
#include <tuple>
#include <utility>

#include "common/base/varint.h"
#include "common/schema/avro_scalars.h"

namespace millrace::schema::avro {
namespace {

// A remembered choice takes about 200 bytes, so this price also bounds their memory.
constexpr std::size_t kChoicePrice = 128;

// Counts the assumptions that one interpretation of a value needs, over all its parts.
struct Strain {
    std::size_t loose = 0;   // values of kLooseGrade or worse
    std::size_t absent = 0;  // fields that take a default
    Grade grades = 0;
};

struct Reading {
    std::size_t branch = 0;
    bool is_named = false;  // the value is {"name of the branch": ...}
    Strain strain{};
};

struct Choice {
    std::optional<Reading> best{};  // none if no branch takes the value; the walk's fault then says why
    const Type* equal = nullptr;    // another branch that the value means just as well
    const Type* weaker = nullptr;   // another branch that a reader of the input could expect
};

bool holds_members(const Type& type) { return type.kind == Kind::kRecord || type.kind == Kind::kMap; }

class BodyWriter {
public:
    BodyWriter(Notation notation, Walk& walk, std::string& out)
        : notation_{notation}, checks_default_{notation == Notation::kDefault}, walk_{walk}, out_{out} {}

    bool write(const Type& type, const Json& value) {
        ++notes_.values;
        if (!walk_.spend(value.text.size() / 4)) return false;
        // Only the levels that the decoder counts are limited in an event. In a schema's default all levels count,
        // because older versions must be able to parse every schema that this one stores.
        if (!checks_default_ && !holds_members(type) && type.kind != Kind::kArray) {
            return walk_.spend(1) && write_kind(type, value);
        }
        return walk_.descend([&] { return write_kind(type, value); });
    }

    Choice choose(const Type& type, const Json& value) {
        return value.is(Json::Kind::kObject) ? choose_for_object(type, value) : choose_for_other(type, value);
    }

    Notes notes() && {
        if (notes_.doubt.empty() && has_needless_name_ && has_base64_) {
            notes_.doubt =
                "it names a branch like Avro's own JSON, but its bytes were read as Base64; that JSON needs the "
                "dialect "
                "native";
        }
        return std::move(notes_);
    }

private:
    bool mismatch(const Type& type, const Json& value) { return walk_.fail(mismatch_of(type, value, notation_)); }
    bool no_branch(const Type& type, const Json& value) {
        const auto is_null = [](const Type* branch) { return branch->kind == Kind::kNull; };
        if (type.inner.size() == 2 && std::ranges::any_of(type.inner, is_null)) {
            const Type& other = *type.inner[is_null(type.inner[0]) ? 1 : 0];
            if (!holds_members(other) || !value.is(Json::Kind::kObject)) return mismatch(other, value);
        }
        return walk_.fail("no branch of the union takes " + value.described());
    }

    bool write_kind(const Type& type, const Json& value) {
        switch (type.kind) {
            case Kind::kArray:
                return value.is(Json::Kind::kArray) ? write_items(type, value) : mismatch(type, value);
            case Kind::kMap:
                return value.is(Json::Kind::kObject) ? write_items(type, value) : mismatch(type, value);
            case Kind::kRecord:
                return value.is(Json::Kind::kObject) ? write_record(type, value) : mismatch(type, value);
            case Kind::kUnion:
                if (notation_ == Notation::kDefault) return write_default_union(type, value);
                return notation_ == Notation::kNative ? write_native_union(type, value) : write_union(type, value);
            default:
                break;
        }
        const std::optional<Grade> grade = grade_after_writing(type, value);
        if (!grade) return mismatch(type, value);
        add({.loose = *grade >= kLooseGrade ? 1u : 0u, .grades = *grade});
        has_base64_ |= (type.kind == Kind::kBytes || type.kind == Kind::kFixed) && type.precision == 0 &&
                       trials_ == 0 && notation_ == Notation::kPlain && !value.text.empty();
        return true;
    }

    std::optional<Grade> grade_after_writing(const Type& type, const Json& value) {
        if (notation_ == Notation::kPlain && !walk_.spend(type.precision * type.precision / 16)) return std::nullopt;
        return write_scalar(type, value, notation_, out_);
    }

    void add(const Strain& more) {
        strain_ = {strain_.loose + more.loose, strain_.absent + more.absent, strain_.grades + more.grades};
    }

    bool write_count(std::size_t count) {
        append_zigzag(out_, static_cast<std::int64_t>(count));
        return true;
    }

    bool write_items(const Type& type, const Json& value) {
        if (!value.items.empty()) write_count(value.items.size());
        for (std::size_t i = 0; i < value.items.size(); ++i) {
            const Json& item = value.items[i];
            const bool keyed = type.kind == Kind::kMap;
            if (keyed) append_counted(out_, item.key);
            if (walk_.spend(item.key.size() / 4) && write(*type.inner.front(), item)) continue;
            return keyed ? walk_.in_field(item.key) : walk_.in_item(i);
        }
        return write_count(0);
    }

    bool write_absent(const Field& field) {
        ++strain_.absent;
        ++notes_.values;
        if (field.fallback != nullptr) {
            if (trials_ > 0) return walk_.spend(1);
            const Notation outer = std::exchange(notation_, Notation::kDefault);
            const bool written = write(*field.type, *field.fallback);
            notation_ = outer;
            return written;
        }
        if (field.type->kind == Kind::kUnion && notation_ != Notation::kDefault) {
            const auto& branches = field.type->inner;
            if (!walk_.spend(branches.size())) return false;
            const auto null = std::ranges::find(branches, Kind::kNull, &Type::kind);
            if (null != branches.end()) return write_count(static_cast<std::size_t>(null - branches.begin()));
        }
        return walk_.fail("it is missing, and has no default");
    }

    bool write_record(const Type& type, const Json& value) {
        // Most programs write the members in the schema's order, which spares all lookups.
        const bool is_in_order = std::ranges::equal(value.items, type.fields, {}, &Json::key, &Field::name);
        for (const Json& member : value.items) {
            if (!walk_.spend(1)) return false;
            if (is_in_order || notation_ == Notation::kDefault || type.index.contains(member.key)) continue;
            return walk_.fail(type.name + " has no such field") || walk_.in_field(member.key);
        }
        for (std::size_t i = 0; i < type.fields.size(); ++i) {
            const Field& field = type.fields[i];
            const Json* const member = is_in_order ? &value.items[i] : value.find(field.name);
            if (!(member != nullptr ? write(*field.type, *member) : write_absent(field))) {
                return walk_.in_field(field.name);
            }
        }
        return true;
    }

    // The specification gives a default to the first branch that takes it.
    bool write_default_union(const Type& type, const Json& value) {
        const std::size_t start = out_.size();
        Walk::Fault deepest;
        std::size_t tries = 0;
        for (std::size_t i = 0; i < type.inner.size() && walk_.spend(1); ++i) {
            if ((type.inner[i]->kind == Kind::kNull) != value.is(Json::Kind::kNull)) continue;
            if (write_count(i) && write(*type.inner[i], value)) return true;
            out_.resize(start);
            if (tries++ == 0 || walk_.fault.path.size() > deepest.path.size()) deepest = walk_.fault;
        }
        if ((tries != 1 && deepest.path.empty()) || walk_.gave_up()) return no_branch(type, value);
        walk_.fault = std::move(deepest);
        return false;
    }

    // Returns the branch whose full name is the only key of the value. With `is_loose`, the name may lack its namespace
    // if that leaves one branch, and may be "null".
    static std::optional<std::size_t> named_branch(const Type& type, const Json& value, bool is_loose) {
        if (value.by_key.size() != 1) return std::nullopt;
        const std::string& name = value.items.front().key;
        std::optional<std::size_t> found;
        std::size_t matches = 0;
        for (std::size_t i = 0; i < type.inner.size(); ++i) {
            const Type& branch = *type.inner[i];
            if (branch.title() == name && (is_loose || branch.kind != Kind::kNull)) return i;
            if (is_loose && !name.empty() && branch.simple_name() == name && ++matches == 1) found = i;
        }
        return matches == 1 ? found : std::nullopt;
    }

    bool write_reading(const Type& type, const Json& value, const Reading& reading) {
        return write_count(reading.branch) &&
               write(*type.inner[reading.branch], reading.is_named ? value.items.front() : value);
    }

    bool write_native_union(const Type& type, const Json& value) {
        if (value.is(Json::Kind::kNull)) return write_union(type, value);
        if (!walk_.spend(type.inner.size())) return false;
        if (const auto branch = named_branch(type, value, true)) return write_reading(type, value, {*branch, true});
        if (value.by_key.size() == 1) return walk_.fail("the union has no branch " + shown(value.items.front().key));
        return walk_.fail("expected the name of a branch, as in {\"string\": \"a\"}, found " + value.described());
    }

    bool write_union(const Type& type, const Json& value) {
        const Choice choice = choose(type, value);
        if (!choice.best) return false;
        if (trials_ > 0 && judged_.contains({&type, &value})) {
            add(choice.best->strain);
            return true;
        }
        if (trials_ > 0) return write_reading(type, value, *choice.best);
        const std::string& title = type.inner[choice.best->branch]->title();
        const auto naming = [](const std::string& name) { return "{\"" + name + "\": ...}"; };
        if (choice.equal != nullptr) {
            return walk_.fail("the value is ambiguous: it fits both " + title + " and " + choice.equal->title() +
                              ". Name the branch, as in " + naming(title));
        }
        if (choice.weaker != nullptr && notes_.doubt.empty()) {
            notes_.doubt = "a value was stored as " + title + ", but also fits " + choice.weaker->title() +
                           "; to mean that branch, write " + naming(choice.weaker->title());
        }
        has_needless_name_ |= choice.best->is_named && !holds_members(*type.inner[choice.best->branch]) &&
                              !type.may_clash[choice.best->branch];
        return write_reading(type, value, *choice.best);
    }

    // With one candidate there is nothing to compare, and writing it finds any fault.
    Choice choose_for_other(const Type& type, const Json& value) {
        const auto is_candidate = [&value](const Type* branch) {
            return (branch->kind == Kind::kNull) == value.is(Json::Kind::kNull) &&
                   (branch->kind == Kind::kArray) == value.is(Json::Kind::kArray) && !holds_members(*branch);
        };
        if (!walk_.spend(type.inner.size())) return {};
        if (std::ranges::count_if(type.inner, is_candidate) == 1) {
            return {
                Reading{static_cast<std::size_t>(std::ranges::find_if(type.inner, is_candidate) - type.inner.begin())}};
        }
        Choice choice;
        const std::size_t start = out_.size();
        for (std::size_t i = 0; i < type.inner.size(); ++i) {
            const Type& branch = *type.inner[i];
            if (!is_candidate(&branch) || !walk_.spend(1 + value.text.size() / 4)) continue;
            const std::optional<Grade> grade = grade_after_writing(branch, value);
            out_.resize(start);
            if (!grade) continue;
            if (!choice.best || *grade < choice.best->strain.grades) {
                choice = {Reading{i, false, {.grades = *grade}}};
            } else if (*grade == choice.best->strain.grades &&
                       differ_in_sense(*type.inner[choice.best->branch], branch)) {
                choice.equal = &branch;
            }
        }
        if (choice.best && !walk_.gave_up()) return choice;
        no_branch(type, value);
        return {};
    }

    // An int and a long hold the same number, so the first takes it. Two enums or two kinds of time mean different
    // things.
    static bool differ_in_sense(const Type& one, const Type& other) {
        const auto is_time = [](const Type& type) { return type.time.kind != TimeForm::Kind::kNone; };
        return (!one.name.empty() && !other.name.empty()) ||
               (is_time(one) && is_time(other) && one.time.kind != other.time.kind);
    }

    Choice choose_for_object(const Type& type, const Json& value) {
        if (const auto known = judged_.find({&type, &value}); known != judged_.end()) {
            if (!known->second.first.best) walk_.fault = known->second.second;
            return known->second.first;
        }
        const std::vector<Reading> readings = readings_of(type, value);
        if (readings.size() == 1) return {readings.front()};
        if (!walk_.spend(kChoicePrice)) return {};
        const Choice choice = judge(type, value, readings);
        // Without this memory, nested unions would take exponential time.
        judged_[{&type, &value}] = {choice, choice.best ? Walk::Fault{} : walk_.fault};
        return choice;
    }

    // Returns the readings that the keys of an object allow: a named branch first, and a loosely named one last.
    std::vector<Reading> readings_of(const Type& type, const Json& value) {
        std::vector<Reading> readings;
        const std::optional<std::size_t> named = named_branch(type, value, false);
        if (named) readings.push_back({*named, true});
        std::optional<std::size_t> closest;
        std::size_t most_known = 0;
        const auto records = std::ranges::count(type.inner, Kind::kRecord, &Type::kind);
        for (std::size_t i = 0; i < type.inner.size() && walk_.spend(1); ++i) {
            const Type& branch = *type.inner[i];
            if (!holds_members(branch) || !walk_.spend(value.items.size())) continue;
            const auto known = static_cast<std::size_t>(std::ranges::count_if(value.items, [&](const Json& member) {
                return branch.kind == Kind::kMap || branch.index.contains(member.key);
            }));
            if (known == value.items.size()) readings.push_back({i});
            if (known > most_known || records == 1) closest = i;
            most_known = std::max(most_known, known);
        }
        if (const auto loose = named_branch(type, value, true); loose && !named) readings.push_back({*loose, true});
        // This reading fails, and names the key that its record lacks.
        if (readings.empty() && closest) readings.push_back({*closest});
        return readings;
    }

    // Writes a reading only to measure it.
    bool fits(const Type& type, const Json& value, Reading& reading) {
        const std::size_t start = out_.size();
        const Strain outer = std::exchange(strain_, {});
        ++trials_;
        const bool written = write_reading(type, value, reading);
        --trials_;
        reading.strain = std::exchange(strain_, outer);
        out_.resize(start);
        return written;
    }

    Choice judge(const Type& type, const Json& value, const std::vector<Reading>& readings) {
        std::vector<Reading> fitting;
        Walk::Fault deepest;
        for (Reading reading : readings) {
            if (fits(type, value, reading)) {
                fitting.push_back(reading);
            } else if (walk_.fault.path.size() > deepest.path.size()) {
                deepest = walk_.fault;
            }
        }
        if (fitting.empty() || walk_.gave_up()) {
            no_branch(type, value);
            if (!deepest.path.empty() && !walk_.gave_up()) walk_.fault = std::move(deepest);
            return {};
        }
        // A name always wins, so that every branch has a spelling.
        Choice choice = fitting.front().is_named ? Choice{fitting.front()} : best_unnamed(type, value, fitting);
        const auto first = std::ranges::find(fitting, false, &Reading::is_named);
        if (first != fitting.end() && (choice.best->is_named || first->branch != choice.best->branch) &&
            first->strain.loose <= choice.best->strain.loose) {
            choice.weaker = type.inner[first->branch];
        }
        return choice;
    }

    static Choice best_unnamed(const Type& type, const Json& value, const std::vector<Reading>& fitting) {
        const auto is_complete = [&](const Reading& one) {
            return type.inner[one.branch]->fields.size() == value.items.size();
        };
        const auto rank = [&](const Reading& one) {
            return std::tuple{one.strain.loose, !is_complete(one), one.strain.absent, one.strain.grades};
        };
        Choice record;
        std::optional<Reading> map;
        for (const Reading& one : fitting) {
            if (one.is_named) continue;
            if (type.inner[one.branch]->kind == Kind::kMap) {
                map = one;
            } else if (!record.best || rank(one) < rank(*record.best)) {
                record = {one};
            } else if (rank(one) == rank(*record.best)) {
                record.equal = type.inner[one.branch];
            }
        }
        if (!map || !record.best) return map ? Choice{map} : record;
        if (map->strain.loose != record.best->strain.loose) {
            return map->strain.loose < record.best->strain.loose ? Choice{map} : record;
        }
        return is_complete(*record.best) || record.best->branch < map->branch ? record : Choice{map};
    }

    Notation notation_;
    const bool checks_default_;
    Walk& walk_;
    std::string& out_;
    std::size_t trials_ = 0;  // the number of calls of fits() in progress
    Strain strain_;           // of the innermost trial
    std::map<std::pair<const Type*, const Json*>, std::pair<Choice, Walk::Fault>> judged_;
    Notes notes_;
    bool has_needless_name_ = false;
    bool has_base64_ = false;
};

}  // namespace

std::optional<Notes> encode(const Type& type, const Json& value, Notation notation, Walk& walk, std::string& out) {
    BodyWriter writer{notation, walk, out};
    if (!writer.write(type, value)) return std::nullopt;
    return std::move(writer).notes();
}

bool means_branch(const Type& type, std::size_t branch, const Json& value, Walk& walk) {
    std::string scratch;
    const Choice choice = BodyWriter{Notation::kPlain, walk, scratch}.choose(type, value);
    return choice.best && !choice.best->is_named && choice.best->branch == branch && choice.equal == nullptr &&
           !walk.gave_up();
}

}  // namespace millrace::schema::avro
