// SPDX-License-Identifier: Apache-2.0
#include "segmentstore/container/digest_loader.h"

#include <algorithm>
#include <tuple>
#include <utility>

#include "common/model/store_attributes.h"
#include "common/runtime/backoff.h"
#include "common/runtime/mutant.h"
#include "common/runtime/rare.h"
#include "segmentstore/state/time_marks.h"

namespace millrace::container {

namespace {

// Most runs take about 1 KiB, so one read of this size serves a thousand segments.
constexpr std::uint64_t kNeighboursBytesMax = 1024 * 1024;
// A second read costs less than skipping more than this.
constexpr std::uint64_t kGapBytesMax = 64 * 1024;

}  // namespace

void DigestLoader::stop() {
    stopped_ = true;
    parts_.table.digests().changed().notify_all();
}

Task<void> DigestLoader::run() {
    if (MR_MUTANT("compaction.load_no_digests")) co_return;
    PastDigests& digests = parts_.table.digests();
    for (Backoff pause{options_.retry, std::max(options_.retry, options_.max_age)}; !stopped_;) {
        const std::uint64_t seen = digests.changes();
        const bool has_digests = co_await load_all();
        const bool loaded = co_await recall_marks() && has_digests;
        if (loaded) pause.reset();
        // The compactor brings the digests of new runs, so only the limit on the filters can call for another pass.
        const auto is_due = [&] {
            return !loaded || digests.filter_bytes() > options_.past_filter_bytes ||
                   (digests.unfiltered() > 0 && digests.changes() != seen);
        };
        while (!stopped_ && !is_due()) co_await digests.changed().wait();
        const MonotonicTime until = parts_.clock.now() + pause.next();
        while (!stopped_ && parts_.clock.now() < until) co_await digests.changed().wait_until(parts_.clock, until);
    }
}

std::vector<DigestLoader::Wanted> DigestLoader::plan() {
    std::vector<Wanted> all;
    parts_.table.for_each([&all](const std::shared_ptr<Segment>& segment) {
        for (const PastRun& run : segment->past) all.push_back({segment, run});
    });
    std::ranges::sort(all, {}, [](const Wanted& one) {
        return std::tuple{one.segment->committed.sealed, one.run.attributes, one.segment->key, one.run.object};
    });
    PastDigests& digests = parts_.table.digests();
    std::vector<Wanted> missing;
    std::uint64_t room = options_.past_filter_bytes;
    for (Wanted& one : all) {
        const std::uint64_t bytes = PastDigest::filter_bytes(one.run.attributes);
        one.with_filter = bytes <= room;
        if (one.with_filter) room -= bytes;
        const PastDigest* const digest = digests.find(one.segment->key, one.run);
        if (digest == nullptr || (one.with_filter && !digest->filter)) {
            if (digest != nullptr) one.peak = digest->peak;
            missing.push_back(std::move(one));
        } else if (digest->filter && !one.with_filter) {
            digests.put(one.segment->key, one.run, {digest->peak, std::nullopt});
        }
    }
    return missing;
}

Task<bool> DigestLoader::load_all() {
    std::vector<Wanted> missing = plan();
    std::ranges::sort(missing, {},
                      [](const Wanted& one) { return std::tuple{one.run.object, one.run.position, one.segment->key}; });
    bool is_whole = true;
    for (auto first = missing.begin(); first != missing.end() && !stopped_;) {
        auto last = std::adjacent_find(first, missing.end(), [&](const Wanted& previous, const Wanted& one) {
            return one.run.object != first->run.object || one.run.position > previous.end() + kGapBytesMax ||
                   one.end() - first->run.position > kNeighboursBytesMax;
        });
        if (last != missing.end()) ++last;
        const std::span<const Wanted> neighbours{std::exchange(first, last), last};
        const Result<void> loaded = co_await load_neighbours(neighbours);
        // A recall reports a lost run when a writer needs it.
        if (!loaded && !tiering::is_lost_run(loaded.error())) co_return false;
        is_whole = is_whole && loaded.ok();
    }
    co_return is_whole;
}

Task<Result<void>> DigestLoader::load_neighbours(std::span<const Wanted> runs) {
    const PastRun& first = runs.front().run;
    const std::uint64_t length = runs.back().end() - first.position;
    Bytes bytes;
    if (length > 0 && length <= kNeighboursBytesMax) {
        const storage::ObjectName name{parts_.container, first.object.epoch, first.object.sequence};
        MR_CO_TRY(bytes, co_await parts_.storage->read(name, first.position, static_cast<std::size_t>(length)));
    }
    Result<void> result = ok();
    turns_.begin();
    for (const Wanted& one : runs) {
        tiering::PastReader reader{*parts_.storage, parts_.container, one.run};
        reader.use(first.position, bytes);
        Result<PastDigest> digest = co_await read_digest(reader, one);
        if (!digest) {
            if (!tiering::is_lost_run(digest.error())) co_return digest.error();
            result = digest.error();
        } else if (std::ranges::count(one.segment->past, one.run) > 0) {  // compaction may have replaced the run
            MR_PROBE("compaction.digest_loaded");
            parts_.table.digests().put(one.segment->key, one.run, std::move(*digest));
        }
        if (turns_.is_over()) co_await turns_.rest();
    }
    co_return result;
}

Task<Result<PastDigest>> DigestLoader::read_digest(tiering::PastReader& reader, const Wanted& wanted) {
    const Error closed{ErrorCode::kClosed, "the container stopped"};
    if (stopped_) co_return closed;
    PastDigest digest{wanted.peak.value_or(TimeIndex::Mark{}), std::nullopt};
    if (!wanted.peak) {
        MR_CO_TRY(const TimeIndex times, co_await reader.times());
        digest.peak = peak_of(times);
    }
    if (!wanted.with_filter) co_return digest;
    std::vector<std::uint32_t>& filter = digest.filter.emplace();
    filter.reserve(reader.run().attributes);
    for (bool more = true; more;) {
        if (stopped_) co_return closed;
        MR_CO_TRY(const std::vector<PastAttribute> next, co_await reader.next());
        for (const PastAttribute& attribute : next) filter.push_back(PastDigest::checksum_of(attribute.first));
        more = !next.empty() && !MR_MUTANT("compaction.filter_of_first_blocks");
    }
    if (!std::ranges::is_sorted(filter)) co_return Error{ErrorCode::kCorrupt, "the run's ids are out of order"};
    co_return digest;
}

// Each new reader of a group asks for the mark of the group's state. Version 0.4 moved that attribute into runs.
Task<bool> DigestLoader::recall_marks() {
    const AttributeId mark{mark_attribute().bytes};
    std::vector<std::shared_ptr<Segment>> marked;
    parts_.table.for_each([&](const std::shared_ptr<Segment>& segment) {
        const auto has_mark = [&](const PastRun& run) {
            const PastDigest* const digest = parts_.table.digests().find(segment->key, run);
            return digest != nullptr && digest->filter && digest->may_have(mark);
        };
        if (std::ranges::any_of(segment->past, has_mark)) marked.push_back(segment);
    });
    for (const std::shared_ptr<Segment>& segment : marked) {
        if (!parts_.recall.is_needed(*segment, mark)) continue;
        std::vector<AttributeId> ids{mark};
        if (stopped_) co_return false;
        if (!co_await parts_.recall.run(segment, std::move(ids))) co_return false;
    }
    co_return true;
}

}  // namespace millrace::container
