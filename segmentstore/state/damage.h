// SPDX-License-Identifier: Apache-2.0
//
// A container's knowledge of damage in long-term storage: the suspect objects, those that the storage refuses to read,
// and the losses that an operator has accepted. All last as *notes*, which are empty internal segments whose names say
// everything (docs/formats/losses.md). Thread rule: the container's executor.
#pragma once

#include <functional>
#include <map>
#include <set>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "segmentstore/state/operation.h"
#include "segmentstore/state/tiered_map.h"

namespace millrace::container {

// Compaction stores this byte in the place of lost ones. No event and no frame begins with it.
inline constexpr std::byte kLossFiller{0xff};

// A range of whole events or frames that readers skip. Outside a topic, the event positions equal the stored ones.
struct Loss {
    SegmentKey segment{};
    TopicPlace from{};
    TopicPlace to{};
    bool is_aborted = false;  // the range has intact batches of a transaction whose abort is lost
    bool operator==(const Loss&) const = default;
};

// The container may have lost changes of Kafka's groups, at the time of this note's creation.
inline constexpr const char* kDoubtNote = "#internal doubt 1";

std::string note_of(const Loss& loss);
std::string note_of(ObjectId damaged);

// The losses of one segment, which do not overlap. The calls take stored positions.
class Losses {
public:
    void add(const Loss& loss) { by_end_[loss.to.stored.number()] = loss; }
    void remove(const Loss& loss) { by_end_.erase(loss.to.stored.number()); }
    bool empty() const { return by_end_.empty(); }

    // The first loss that ends after the position, the last one that does not, and the one that holds it; or null.
    const Loss* next(std::int64_t position) const;
    const Loss* previous(std::int64_t position) const;
    const Loss* at(std::int64_t position) const;
    // The first position from this one on that lies in no loss.
    std::int64_t first_kept(std::int64_t position) const;

private:
    std::map<std::int64_t, Loss> by_end_;
};

class Damage {
public:
    // Each suspect costs requests, and a storage may have lost millions of objects.
    static constexpr std::size_t kSuspectsMax = 100;
    // A lifecycle rule may have archived millions too. They have their own limit, so that they cannot hide damage.
    static constexpr std::size_t kRefusedMax = 100;

    // SegmentTable reports each committed creation and truncation. A deletion truncates everything.
    void on_created(std::string_view name);
    void on_truncated(SegmentKey segment, std::int64_t start);

    // Valid until the caller suspends.
    const Losses& losses(SegmentKey segment) const;
    // Returns the notes of the losses that a truncation or a deletion has passed.
    std::vector<std::string> take_outdated() { return std::exchange(outdated_, {}); }

    // Asks the scrubber to examine the object. It stays a suspect for as long as it is damaged.
    void suspect(ObjectId object);
    void acquit(ObjectId object) { suspects_.erase(object); }
    const std::set<ObjectId>& suspects() const { return suspects_; }
    // Remembers an object that is unreadable for now. The scrubber tries it until it can read it.
    void add_refused(ObjectId object, std::string reason);
    void remove_refused(ObjectId object) { refused_.erase(object); }
    const std::map<ObjectId, std::string>& refused() const { return refused_; }
    // Asks the scrubber to examine the suspects and the refused objects again.
    void review() const;
    void set_reviewer(std::function<void()> reviewer) { reviewer_ = std::move(reviewer); }

private:
    std::map<SegmentKey, Losses> losses_;
    const Losses none_;
    std::vector<std::string> outdated_;
    std::set<ObjectId> suspects_;
    std::map<ObjectId, std::string> refused_;
    std::function<void()> reviewer_;
};

}  // namespace millrace::container
