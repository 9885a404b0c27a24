// SPDX-License-Identifier: Apache-2.0
#include "segmentstore/tiering/compaction_policy.h"

#include <algorithm>
#include <bit>
#include <cstdlib>
#include <map>
#include <tuple>

#include "common/runtime/mutant.h"

namespace millrace::tiering {

namespace {

using Listed = container::ObjectTable::Object;
using Candidates = std::vector<const Listed*>;
using JobKind = CompactionJob::Kind;
using ListedRole = container::ObjectTable::Role;

// These limit the memory of a job, and the time for which its result holds the event loop.
constexpr std::size_t kJobObjectsMax = 256;
constexpr std::uint64_t kJobExtentsMax = 256 * 1024;
constexpr std::uint64_t kJoinBytesMax = 1024 * 1024 * 1024;
// Dead bytes may be this share of the live ones. Footers and time marks need the rest of the promised 30 %.
constexpr std::uint64_t kLivePerDead = 8;
// On a full storage, an object is worth a copy for this share.
constexpr std::uint64_t kLivePerDeadWhenFull = 64;
// An urgent job takes at most this part of a window, or one object. Small jobs fit, and free their space soon.
constexpr std::uint64_t kUrgentJobsPerWindow = 8;
// A job brings the shelved segments of its objects into memory, so it takes about this many of their extents.
constexpr std::uint64_t kJobShelvedMax = 16 * 1024;
// Objects of past runs are joined up to this size.
constexpr std::uint64_t kPastJoinBytesMax = 64 * 1024 * 1024;

std::int64_t whole_ms(std::chrono::nanoseconds time) {
    return std::chrono::duration_cast<std::chrono::milliseconds>(time).count();
}

// Takes the first candidate, and the following ones that are like it and fit.
CompactionJob job_of(JobKind kind, const Candidates& candidates, std::uint64_t bytes_max) {
    CompactionJob job{kind, {}};
    const Listed& first = *candidates.front();
    const bool keeps_level = kind == JobKind::kReclaim || kind == JobKind::kCompress;
    std::uint64_t bytes = 0;
    std::uint64_t extents = 0;
    for (const Listed* object : candidates) {
        if (object->role != first.role || (keeps_level && object->level != first.level)) continue;
        bytes += object->live_bytes;
        extents += object->live_extents;
        const bool fits = bytes <= bytes_max && extents <= kJobExtentsMax && job.objects.size() < kJobObjectsMax;
        // A join or an index of one object would gain nothing.
        if (!fits && job.objects.size() >= (kind == JobKind::kJoin || kind == JobKind::kIndex ? 2u : 1u)) break;
        job.objects.push_back(object->id);
    }
    std::ranges::sort(job.objects);
    return job;
}

CompactionJob job_that_cleans(const Candidates& candidates, const TieringOptions& options) {
    const Listed& first = *candidates.front();
    if (first.role == ListedRole::kIndex) return {JobKind::kOpen, {first.id}};
    return job_of(first.role == ListedRole::kPast ? JobKind::kPast : JobKind::kReclaim, candidates,
                  options.window_bytes);
}

std::optional<CompactionJob> choose_erasure(Candidates dirty, std::int64_t now_ms, const TieringOptions& options,
                                            bool needs_space) {
    const std::int64_t due_ms = std::max(now_ms - whole_ms(options.erase_within) / 2, container::ObjectTable::kLongAgo);
    std::erase_if(dirty, [due_ms](const Listed* object) { return object->dirty_since_ms > due_ms; });
    if (dirty.empty() || MR_MUTANT("compaction.never_erase")) return std::nullopt;
    // Indexes come last, so that few of them are open at a time.
    std::ranges::sort(dirty, {}, [](const Listed* object) {
        return std::tuple{object->role == ListedRole::kIndex, object->dirty_since_ms, object->id};
    });
    if (needs_space) dirty.resize(1);
    CompactionJob job = job_that_cleans(dirty, options);
    job.is_urgent = needs_space && job.kind == JobKind::kReclaim;
    return job;
}

// Opening an index costs one read, and frees the members that have died whole.
std::optional<CompactionJob> choose_opening(const Candidates& dirty) {
    const auto is_index = [](const Listed* object) { return object->role == ListedRole::kIndex; };
    const auto index = std::ranges::find_if(dirty, is_index);
    const std::size_t others = dirty.size() - static_cast<std::size_t>(std::ranges::count_if(dirty, is_index));
    if (index == dirty.end() || others >= kJobObjectsMax) return std::nullopt;
    return CompactionJob{JobKind::kOpen, {(*index)->id}};
}

void sort_emptiest_first(Candidates& dirty) {
    std::ranges::sort(dirty, {}, [](const Listed* object) {
        return std::pair{static_cast<double>(object->live_bytes) / static_cast<double>(object->bytes), object->id};
    });
}

std::optional<CompactionJob> choose_urgent(Candidates dirty, const CompactionView& view,
                                           const TieringOptions& options) {
    if (auto job = choose_opening(dirty)) return job;
    std::erase_if(dirty, [](const Listed* object) {
        return object->role != ListedRole::kData || object->dead_bytes() < object->live_bytes / kLivePerDeadWhenFull;
    });
    if (dirty.empty()) return std::nullopt;
    sort_emptiest_first(dirty);
    std::uint64_t bytes_max = view.lacked_space ? 0 : options.window_bytes / kUrgentJobsPerWindow;
    if (is_frugal(options)) bytes_max = std::min(bytes_max, view.reclaimed_bytes / 4);
    // The smallest copy is the most likely to fit, and makes room for the larger ones.
    if (view.lacked_space || is_frugal(options))
        std::ranges::sort(dirty, {}, [](const Listed* object) { return std::pair{object->live_bytes, object->id}; });
    CompactionJob job = job_of(JobKind::kReclaim, dirty, bytes_max);
    job.is_urgent = true;
    return job;
}

std::optional<CompactionJob> choose_space(Candidates dirty, std::uint64_t live, std::int64_t now_ms,
                                          const TieringOptions& options) {
    std::uint64_t dead = 0;
    for (const Listed* object : dirty) dead += object->dead_bytes();
    if (dead <= live / kLivePerDead + options.dead_bytes_allowed) return std::nullopt;
    std::erase_if(dirty, [&](const Listed* object) {
        // An object that retention is still eating into will soon die by itself.
        const bool is_shrinking = std::abs(now_ms - object->shrunk_ms) < whole_ms(options.max_age);
        return object->dead_bytes() < (is_shrinking ? 3 * object->live_bytes : object->live_bytes / kLivePerDead);
    });
    if (dirty.empty()) return std::nullopt;
    sort_emptiest_first(dirty);
    return job_that_cleans(dirty, options);
}

// The lowest index is opened first, and only once no plain object is in memory. That keeps few lists in memory.
std::optional<CompactionJob> choose_compression(const Candidates& plain, const TieringOptions& options) {
    if (plain.empty()) return std::nullopt;
    Candidates events = plain;
    std::erase_if(events, [](const Listed* object) { return object->role != ListedRole::kData; });
    // Retention takes the oldest objects first, so the newest gain most.
    std::ranges::reverse(events);
    if (!events.empty()) return job_of(JobKind::kCompress, events, options.window_bytes);
    return CompactionJob{JobKind::kCompress, {std::ranges::min(plain, {}, &Listed::level)->id}};
}

bool is_joinable(const Listed& object, const TieringOptions& options) {
    return object.role == ListedRole::kData && object.level < kJoinsMax && !object.bulk &&
           object.live_bytes <= kJoinBytesMax / 4 && object.live_bytes / options.large_run_bytes < object.live_extents;
}

// A byte has few joins, so each should give the average segment `fan_in` times fewer extents. Idle segments lower that
// average, so a number of objects is enough too.
bool is_worth_joining(const Candidates& level, std::size_t segments, const TieringOptions& options) {
    if (level.size() < 2) return false;
    std::uint64_t bytes = 0;
    std::uint64_t extents = 0;
    for (const Listed* object : level) {
        bytes += object->live_bytes;
        extents += object->live_extents;
    }
    return bytes >= kJoinBytesMax || level.size() >= options.fan_in * (level.front()->level == 0 ? 6 : 3) ||
           (level.size() >= options.fan_in && extents >= options.fan_in * segments);
}

std::uint64_t shelved_references(const CompactionView& view, container::ObjectId id) {
    return view.shelves == nullptr ? 0 : view.shelves->references_to(id);
}

std::optional<CompactionJob> choose_any_job(const CompactionView& view, const TieringOptions& options) {
    Candidates unmeasured;
    Candidates dirty;
    Candidates plain;
    std::map<std::uint8_t, Candidates> joinable;   // by level
    std::map<std::uint8_t, Candidates> indexable;  // by the level that their index would have
    std::map<int, Candidates> pinned_past;         // by the order of their size
    std::uint64_t live = 0;
    for (const auto& [id, object] : view.table.objects()) {
        if (!object.in_use() || view.is_set_aside(id)) continue;
        live += object.live_bytes;
        if (object.role == ListedRole::kData && object.bytes == 0) unmeasured.push_back(&object);
        if (object.dead_bytes() > 0) dirty.push_back(&object);
        const std::uint64_t shelved = shelved_references(view, id);
        if (shelved > kJobShelvedMax / 2) continue;
        // A sealed segment gets no new run that would take the place of its last one.
        if (object.role == ListedRole::kPast && shelved > 0 && object.live_bytes <= kPastJoinBytesMax / 4)
            pinned_past[static_cast<int>(std::bit_width(object.live_bytes)) / 4].push_back(&object);
        const bool is_plain = view.may_compress && object.role != ListedRole::kPast && !object.tried_compression;
        if (is_plain) plain.push_back(&object);
        if (is_joinable(object, options)) {
            joinable[object.level].push_back(&object);
        } else if (object.role != ListedRole::kPast && object.dead_bytes() == 0 && !is_plain) {
            const int height = object.role == ListedRole::kIndex ? object.level + 1 : 0;
            indexable[static_cast<std::uint8_t>(height)].push_back(&object);
        }
    }
    if (!unmeasured.empty()) return job_of(JobKind::kMeasure, unmeasured, UINT64_MAX);
    const bool needs_space = view.needs_space && !MR_MUTANT("compaction.ignores_full_storage");
    if (auto job = needs_space ? choose_urgent(dirty, view, options) : std::nullopt) return job;
    if (auto job = choose_erasure(dirty, view.now_ms, options, needs_space)) return job;
    if (auto job = choose_opening(dirty)) return job;
    if (auto job = choose_space(dirty, live, view.now_ms, options)) return job;
    for (const auto& [level, objects] : joinable) {
        if (is_worth_joining(objects, view.segments, options)) return job_of(JobKind::kJoin, objects, kJoinBytesMax);
    }
    for (auto& [level, objects] : indexable) {
        if (objects.size() < 2 * options.fan_in) continue;
        // The oldest stay in memory. Retention reaches them next, and would open their index again at once.
        objects.erase(objects.begin(), objects.begin() + static_cast<std::ptrdiff_t>(options.fan_in));
        return job_of(JobKind::kIndex, objects, UINT64_MAX);
    }
    for (const auto& [order, objects] : pinned_past) {
        if (objects.size() >= options.fan_in) return job_of(JobKind::kPast, objects, kPastJoinBytesMax);
    }
    return choose_compression(plain, options);
}

}  // namespace

bool is_frugal(const TieringOptions& options) {
    return !options.storage_has_reserve && !MR_MUTANT("compaction.copy_takes_all_room");
}

std::optional<CompactionJob> choose_job(const CompactionView& view, const TieringOptions& options) {
    std::optional<CompactionJob> job = choose_any_job(view, options);
    std::uint64_t shelved = 0;
    for (std::size_t i = 0; job && i < job->objects.size(); ++i) {
        shelved += shelved_references(view, job->objects[i]);
        if (i > 0 && shelved > kJobShelvedMax) job->objects.resize(i);
    }
    return job;
}

}  // namespace millrace::tiering
