// SPDX-License-Identifier: Apache-2.0
//
// The part of Container that admits merges and deletes abandoned transient segments.
#include <algorithm>
#include <map>
#include <utility>

#include "common/model/copy.h"
#include "segmentstore/container/container.h"
#include "segmentstore/container/transient.h"
#include "segmentstore/state/topic_change.h"

namespace millrace::container {

namespace {

// Readers and tiering follow a chain of merges by recursion. Clients need a depth of two, for a large event in a
// transaction.
constexpr std::uint8_t kMergeDepthMax = 16;

// Returns nothing if the rule refuses the change.
std::optional<std::int64_t> changed_value(const AttributeChange& change, std::int64_t present) {
    const bool absent = present == kNoAttributeValue;
    std::int64_t value = change.value;
    bool allowed = true;
    switch (change.rule) {
        case AttributeChange::Rule::kIfAbsent:
            allowed = absent;
            break;
        case AttributeChange::Rule::kReplace:
            break;
        case AttributeChange::Rule::kIfGreater:
            allowed = absent || value > present;
            break;
        case AttributeChange::Rule::kAdd:
            allowed = absent || !__builtin_add_overflow(present, change.value, &value);
            break;
        case AttributeChange::Rule::kIfEqual:
            allowed = present == change.expected;
            break;
    }
    return allowed ? std::optional{value} : std::nullopt;
}

std::optional<std::map<AttributeId, std::int64_t>> changed_attributes(const Segment& target,
                                                                      std::span<const AttributeChange> changes) {
    std::map<AttributeId, std::int64_t> values;
    for (const AttributeChange& change : changes) {
        const auto stored = target.attributes.find(change.id);
        const std::int64_t before = stored == target.attributes.end() ? kNoAttributeValue : stored->second.value;
        std::int64_t& value = values.try_emplace(change.id, before).first->second;
        const std::optional<std::int64_t> changed = changed_value(change, value);
        if (!changed) return std::nullopt;
        value = *changed;
    }
    return values;
}

// Returns why the two segments can never be merged, or nullptr.
const char* merge_problem(const Segment& target, const Segment& source) {
    if (&source == &target) return "the source is the target";
    if (source.admitted.start_offset > 0) return "the source is truncated";
    if (source.merge_depth == kMergeDepthMax) return "the source ends a chain of 16 merges, which is the limit";
    return topic_merge_problem(target.topic ? &target.topic->admitted : nullptr,
                               source.topic ? &source.topic->admitted : nullptr);
}

}  // namespace

MergeOutcome Container::merge(std::string_view target_name, std::string_view source_name,
                              std::span<const AttributeChange> changes) {
    if (stopped_) return {};
    if (table_.may_be_shelved(target_name) || table_.may_be_shelved(source_name)) return {Status::kNotRecalled, Lsn{}};
    const auto target = table_.find(target_name);
    const auto source = table_.find(source_name);
    const Lsn newest = std::max(target ? target->admitted.newest : Lsn{}, source ? source->admitted.newest : Lsn{});
    if (!target || target->admitted.deleted) return {Status::kNoSuchSegment, fact(newest)};
    const std::int64_t offset = admitted_visible_length(*target);
    if (!source || source->admitted.deleted) return {Status::kNoSuchSegment, fact(newest), offset, true};
    if (const char* problem = merge_problem(*target, *source)) {
        return {Status::kInvalidArgument, fact(newest), offset, false, problem};
    }
    if (target->admitted.sealed) return {Status::kSealed, fact(newest), offset};
    const bool by_mirror = changes.size() == 1 && changes.front().id.bytes == copy_end_attribute().bytes;
    if (by_mirror != is_copy(target->policy))
        return {Status::kInvalidArgument, fact(newest), offset, false, by_mirror ? kIsNoCopy : kIsACopy};
    if (by_mirror && std::exchange(changes, {}).front().expected != offset)
        return {Status::kConditionFailed, fact(newest), offset};
    if (std::ranges::any_of(changes, [&](const AttributeChange& change) { return recall_.lacks(*target, change.id); }))
        return {Status::kNotRecalled, Lsn{}};
    const auto attributes = changed_attributes(*target, changes);
    if (!attributes) return {Status::kConditionFailed, fact(newest), offset};
    if (const auto refused = refusal()) return {*refused, Lsn{}};

    if (target->topic && source->admitted.length > 0)
        topics_.admit_own_frame(target, topics_.due_stamp(*target, true).view());
    const std::int64_t stored_at = target->admitted.length;
    target->merge_depth = std::max(target->merge_depth, static_cast<std::uint8_t>(source->merge_depth + 1));
    table_.take_back(source->key, wall_ms(clock_.now()));
    source->admitted.deleted = true;
    MergeSegment operation{
        target->key, stored_at, source->key, source->admitted.length, {attributes->begin(), attributes->end()}};
    source->admitted.newest = admit(target, std::move(operation), {}, {.source = source.get()});
    for (const auto& [id, value] : *attributes) target->attributes[id].set_at = source->admitted.newest;
    if (target->topic) topics_.admit_due_indexes(target, false);
    return {Status::kOk, done(source->admitted.newest), admitted_visible_length(*target)};
}

void Container::abandon(std::string name) {
    if (remove(name).status != Status::kFull) return;
    gate_.spawn(executor_, [this, name = std::move(name)]() -> Task<void> {
        while (remove(name).status == Status::kFull) co_await credits_.changed().wait();
    });
}

// Deletes the transient segments, because their connections ended with the previous owner.
void Container::abandon_transients() {
    std::vector<std::string> names;
    table_.for_each([&names](const std::shared_ptr<Segment>& segment) {
        if (!segment->merged && is_transient(segment->name)) names.push_back(segment->name);
    });
    for (std::string& name : names) abandon(std::move(name));
}

}  // namespace millrace::container
