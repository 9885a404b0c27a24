// SPDX-License-Identifier: Apache-2.0
//
// The compactor's job that moves past writers and old time marks from memory into runs. A new run takes in the
// segment's newest runs while they are not much larger than itself, so a segment has few runs.
#include <algorithm>
#include <deque>
#include <utility>

#include "common/base/crc32c.h"
#include "common/model/store_attributes.h"
#include "common/runtime/mutant.h"
#include "common/runtime/rare.h"
#include "segmentstore/state/time_marks.h"
#include "segmentstore/tiering/compactor.h"
#include "segmentstore/tiering/past_reader.h"

namespace millrace::tiering {

using container::PastAttribute;
using container::PastRun;

namespace {

constexpr std::uint64_t kPastRunRatio = 8;
constexpr std::uint64_t kPastRunBytesMax = 1024 * 1024 * 1024;
// A larger run gets an object of its own, so that it is not rewritten when its neighbours are.
constexpr std::uint64_t kSharedRunBytesMax = 1024 * 1024;
constexpr std::uint64_t kPastJobBytesMax = 4 * 1024 * 1024;
// One step sorts this many attributes, which takes a few milliseconds.
constexpr std::size_t kFreshAttributesMax = 16 * 1024;
// A seek by time reads and decodes the marks of one run.
constexpr std::size_t kPastTimesBytesMax = 1024 * 1024;
// The clock of a previous owner may be ahead by this many seconds.
constexpr std::int64_t kPastClockSkew = 60;

// The attributes of one input of a merge, in past_order().
struct PastInput {
    std::optional<PastReader> reader;  // empty once `waiting` has all that is left
    std::deque<std::pair<std::pair<std::uint32_t, container::AttributeId>, std::int64_t>> waiting;

    void add(const std::vector<PastAttribute>& attributes) {
        for (const auto& [id, value] : attributes) waiting.emplace_back(container::past_order(id), value);
    }
};

}  // namespace

struct Compactor::PastShare {
    std::shared_ptr<container::Segment> segment;
    std::vector<PastAttribute> fresh;  // from memory
    std::size_t kept = 0;              // the number of older runs that stay
    std::vector<PastRun> merged;       // the others
    std::uint64_t bytes = 0;           // about the size of the new run
    bool is_due = false;               // otherwise it only comes along
    PastRun run;
    container::PastDigest digest;
    std::optional<ObjectId> reading;  // set while a merged run is being read
};

std::optional<Compactor::PastShare> Compactor::past_share(const std::shared_ptr<container::Segment>& segment,
                                                          const CompactionJob& job) {
    const std::vector<PastRun>& past = segment->past;
    const auto doomed = std::ranges::find_if(
        past, [&job](const PastRun& run) { return std::ranges::binary_search(job.objects, run.object); });
    const auto doomed_at = static_cast<std::size_t>(doomed - past.begin());
    const auto is_worth = [&](std::size_t attributes, std::size_t bytes) {
        if (!job.objects.empty()) return doomed != past.end();
        return attributes * container::kPastAttributeBytes + segment->times.bytes() >= bytes;
    };
    if (!is_worth(segment->attributes.size(), options_.past_bytes / 2)) return std::nullopt;

    PastShare share;
    share.segment = segment;
    // Each new reader of a group asks for the mark of the group's state, also while the storage is away.
    const container::AttributeId mark{mark_attribute().bytes};
    for (const auto& [id, attribute] : segment->attributes) {
        if (share.fresh.size() == kFreshAttributesMax) break;
        if (id == mark && !MR_MUTANT("compaction.store_mark")) continue;
        if (parts_.table.is_at_rest(attribute) && is_storable(*segment, id))
            share.fresh.emplace_back(id, attribute.committed);
    }
    // A few writers stay, because their set-ups then need no storage.
    if (share.fresh.size() * container::kPastAttributeBytes < options_.past_bytes / 2) share.fresh.clear();
    if (!is_worth(share.fresh.size(), options_.past_bytes / 2)) return std::nullopt;
    share.is_due = is_worth(share.fresh.size(), options_.past_bytes);
    share.bytes = share.fresh.size() * container::kPastAttributeBytes + segment->times.bytes();
    for (share.kept = past.size(); share.kept > 0; share.bytes += past[--share.kept].bytes()) {
        const PastRun& run = past[share.kept - 1];
        const bool is_small =
            run.bytes() <= kPastRunRatio * share.bytes && run.bytes() + share.bytes <= kPastRunBytesMax;
        if (is_set_aside(run.object) || (share.kept <= doomed_at && !is_small)) break;
    }
    share.merged.assign(past.begin() + static_cast<std::ptrdiff_t>(share.kept), past.end());
    return share;
}

Task<Result<void>> Compactor::store_past(const CompactionJob& job) {
    if (job.objects.empty()) past_due_ = parts_.clock.now() + options_.max_age / 8;
    std::vector<PastShare> shares;
    std::uint64_t bytes = 0;
    bool is_due = false;
    bool leaves_some = false;
    MR_CO_TRY_VOID(co_await visit_segments([&](const std::shared_ptr<container::Segment>& segment) {
        std::optional<PastShare> share = past_share(segment, job);
        if (!share) return;
        const bool is_large = share->bytes > kSharedRunBytesMax;
        if (is_large && !share->is_due) return;
        if (is_due && job.objects.empty() && (is_large || bytes >= kPastJobBytesMax)) {
            leaves_some = leaves_some || share->is_due;
            return;
        }
        if (!is_due && (is_large || bytes >= kPastJobBytesMax)) {
            shares.clear();
            bytes = 0;
        }
        bytes += is_large ? kPastJobBytesMax : share->bytes;
        is_due = is_due || share->is_due;
        leaves_some = leaves_some || share->fresh.size() == kFreshAttributesMax;
        shares.push_back(std::move(*share));
    }));
    if (!is_due) co_return ok();
    MR_CO_TRY_VOID(co_await queue_up(bytes));

    Object output;
    output.role = container::ObjectTable::Role::kPast;
    MR_CO_TRY(output.id, co_await plan());
    MR_CO_TRY(const auto writer, co_await create_body(ObjectKind::kPast, output.id));
    for (PastShare& share : shares) {
        share.run.object = output.id;
        share.run.position = writer->position();
        Result<void> written = co_await write_past_attributes(share, *writer);
        if (written) written = co_await write_past_times(share, *writer);
        if (!written && share.reading) {
            // The next job leaves that run as it is.
            MR_CO_TRY_VOID(co_await skip_unreadable(*share.reading, written.error()));
        }
        MR_CO_TRY_VOID(written);
        output.bytes += share.run.bytes();
    }
    MR_CO_TRY_VOID(co_await finish_body(*writer));

    const container::Lsn lsn = parts_.table.begin_rearranging(now_ms());
    add_output(output);
    CompactionJob replaced = job;
    for (PastShare& share : shares) {
        parts_.table.store_past(*share.segment, share.kept, share.run, share.fresh);
        if (!share.segment->committed.deleted)
            parts_.table.digests().put(share.segment->key, share.run, std::move(share.digest));
        for (const PastRun& run : share.merged) replaced.objects.push_back(run.object);
    }
    settle_outputs(replaced, lsn);
    has_more_past_ = leaves_some;
    if (leaves_some) past_due_ = parts_.clock.now();
    MR_PROBE("compaction.past_stored");
    co_return ok();
}

Task<Result<void>> Compactor::write_past_attributes(PastShare& share, BodyWriter& writer) {
    std::deque<PastInput> inputs;  // oldest first
    std::uint64_t attributes_max = share.fresh.size();
    for (const PastRun& run : share.merged) {
        inputs.emplace_back().reader.emplace(*parts_.storage, parts_.steps.id(), run);
        attributes_max += run.attributes;
        MR_PROBE("compaction.past_runs_merged");
    }
    inputs.emplace_back().add(share.fresh);
    std::ranges::sort(inputs.back().waiting);
    container::PastBlockEncoder blocks{share.run, attributes_max};
    // The filters may pass their limit for a moment. DigestLoader then chooses which ones to drop.
    std::optional<std::vector<std::uint32_t>>& filter = share.digest.filter;
    const std::uint64_t filter_bytes = container::PastDigest::filter_bytes(attributes_max);
    if (filter_bytes <= options_.past_filter_bytes &&
        parts_.table.digests().filter_bytes() <= options_.past_filter_bytes)
        filter.emplace();
    for (std::size_t count = 1;; ++count) {
        PastInput* first = nullptr;
        for (PastInput& input : inputs) {
            if (input.waiting.empty() && input.reader) {
                share.reading = input.reader->run().object;
                MR_CO_TRY(const std::vector<PastAttribute> more, co_await input.reader->next());
                share.reading.reset();
                input.add(more);
                if (more.empty()) input.reader.reset();
            }
            if (input.waiting.empty()) continue;
            const bool is_tie = first != nullptr && input.waiting.front().first == first->waiting.front().first;
            if (is_tie && MR_MUTANT("compaction.older_run_wins")) continue;
            if (first == nullptr || input.waiting.front().first <= first->waiting.front().first) first = &input;
        }
        if (first == nullptr) break;
        const auto [order, value] = first->waiting.front();
        for (PastInput& input : inputs) {
            if (!input.waiting.empty() && input.waiting.front().first == order) input.waiting.pop_front();
        }
        // An entry without a value matters only while an older run may have one.
        if (value != container::kNoAttributeValue || share.kept > 0) {
            blocks.add({order.second, value}, writer.buffer());
            const bool is_left_out = first != &inputs.back() && MR_MUTANT("compaction.filter_of_fresh_writers");
            if (filter && !is_left_out) filter->push_back(order.first);
        }
        if (const std::size_t bytes = writer.buffer().size(); bytes >= Pace::kEvenWriteBytes) {
            MR_CO_TRY_VOID(co_await writer.hand_over());
            MR_CO_TRY_VOID(co_await pay(bytes));
        } else if (count % 64 == 0 && turns_.is_over()) {
            co_await turns_.rest();
        }
    }
    blocks.finish(writer.buffer());
    if (filter) filter->shrink_to_fit();
    co_return check_running();
}

Task<Result<void>> Compactor::write_past_times(PastShare& share, BodyWriter& writer) {
    container::TimeIndex times;
    for (const PastRun& run : share.merged) {
        share.reading = run.object;
        PastReader reader{*parts_.storage, parts_.steps.id(), run};
        MR_CO_TRY(const container::TimeIndex older, co_await reader.times());
        share.reading.reset();
        append_marks(marks_of(older), times);
    }
    const container::Segment& segment = *share.segment;
    if (!segment.past.empty()) {
        share.run.last_second = segment.past.back().last_second;
        share.run.times_end = segment.past.back().times_end;
    }
    std::vector<container::TimeIndex::Mark> fresh = marks_of(segment.times);
    if (!fresh.empty()) fresh.pop_back();  // the newest mark can still grow
    for (const container::TimeIndex::Mark mark : fresh) {
        if (mark.second <= now_ms() / 1000 + kPastClockSkew)
            share.run.last_second = std::max(share.run.last_second, mark.second);
        share.run.times_end = mark.end;
    }
    append_marks(fresh, times);
    times.drop_before(segment.first_position());
    for (std::int64_t detail = kPastTimesBytesMax / 16; times.bytes() > kPastTimesBytesMax && detail > 0; detail /= 2)
        times.thin(now_ms(), detail);
    share.digest.peak = peak_of(times);
    const std::string encoded = times.encode();
    share.run.times_bytes = static_cast<std::uint32_t>(encoded.size());
    share.run.times_crc = crc32c(as_bytes(encoded));
    writer.buffer().append(as_bytes(encoded));
    if (const std::size_t bytes = writer.buffer().size(); bytes >= Pace::kEvenWriteBytes) {
        MR_CO_TRY_VOID(co_await writer.hand_over());
        co_return co_await pay(bytes);
    }
    if (turns_.is_over()) co_await turns_.rest();
    co_return check_running();
}

}  // namespace millrace::tiering
