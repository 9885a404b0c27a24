// SPDX-License-Identifier: Apache-2.0
#include "segmentstore/state/damage.h"

#include <iterator>
#include <optional>

#include "common/base/text.h"

namespace millrace::container {

namespace {

constexpr std::string_view kLossNote = "#internal loss 1 ";
constexpr std::string_view kDamageNote = "#internal damage 1 ";

// Returns nothing unless the name consists of the prefix and numbers.
std::vector<std::int64_t> numbers_of_note(std::string_view name, std::string_view prefix) {
    std::vector<std::int64_t> numbers;
    if (!name.starts_with(prefix)) return numbers;
    for (const std::string_view word : split(name.substr(prefix.size()), " ")) {
        const std::optional<std::int64_t> number = parse_number<std::int64_t>(word);
        if (!number) return {};
        numbers.push_back(*number);
    }
    return numbers;
}

std::optional<Loss> loss_of_note(std::string_view name) {
    const std::vector<std::int64_t> numbers = numbers_of_note(name, kLossNote);
    if (numbers.size() != 10) return std::nullopt;
    const auto place = [&numbers](std::size_t at) {
        return TopicPlace{StoredPosition{numbers[at]}, EventPosition{numbers[at + 1]}, RecordOffset{numbers[at + 2]},
                          numbers[at + 3]};
    };
    return Loss{SegmentKey{static_cast<std::uint64_t>(numbers[0])}, place(1), place(5), numbers[9] == 1};
}

}  // namespace

std::string note_of(const Loss& loss) {
    std::string name = std::string{kLossNote} + to_string(loss.segment);
    for (const TopicPlace& place : {loss.from, loss.to}) {
        name += " " + to_string(place.stored) + " " + to_string(place.event) + " " + to_string(place.offset) + " " +
                std::to_string(place.stamp_ms);
    }
    return name + (loss.is_aborted ? " 1" : " 0");
}

std::string note_of(ObjectId damaged) {
    return std::string{kDamageNote} + to_string(damaged.epoch) + " " + std::to_string(damaged.sequence);
}

const Loss* Losses::next(std::int64_t position) const {
    const auto found = by_end_.upper_bound(position);
    return found == by_end_.end() ? nullptr : &found->second;
}

const Loss* Losses::previous(std::int64_t position) const {
    const auto found = by_end_.upper_bound(position);
    return found == by_end_.begin() ? nullptr : &std::prev(found)->second;
}

const Loss* Losses::at(std::int64_t position) const {
    const Loss* const loss = next(position);
    return loss != nullptr && loss->from.stored.number() <= position ? loss : nullptr;
}

std::int64_t Losses::first_kept(std::int64_t position) const {
    while (const Loss* const loss = at(position)) position = loss->to.stored.number();
    return position;
}

void Damage::on_created(std::string_view name) {
    if (const std::optional<Loss> loss = loss_of_note(name)) {
        losses_[loss->segment].add(*loss);
        review();
    }
    if (const std::vector<std::int64_t> numbers = numbers_of_note(name, kDamageNote); numbers.size() == 2) {
        const ObjectId id{OwnerEpoch{static_cast<std::uint64_t>(numbers[0])}, static_cast<std::uint64_t>(numbers[1])};
        if (suspects_.insert(id).second) review();
    }
}

void Damage::on_truncated(SegmentKey segment, std::int64_t start) {
    while (const Loss* const passed = losses(segment).previous(start)) {
        outdated_.push_back(note_of(*passed));
        losses_.at(segment).remove(*passed);
    }
    if (losses(segment).empty()) losses_.erase(segment);
    review();
}

const Losses& Damage::losses(SegmentKey segment) const {
    const auto found = losses_.find(segment);
    return found == losses_.end() ? none_ : found->second;
}

void Damage::suspect(ObjectId object) {
    if (suspects_.size() < kSuspectsMax && suspects_.insert(object).second) review();
}

void Damage::add_refused(ObjectId object, std::string reason) {
    if (refused_.size() == kRefusedMax && !refused_.contains(object)) return;
    if (refused_.insert_or_assign(object, std::move(reason)).second) review();
}

void Damage::review() const {
    if (reviewer_ && !(suspects_.empty() && refused_.empty() && outdated_.empty())) reviewer_();
}

}  // namespace millrace::container
