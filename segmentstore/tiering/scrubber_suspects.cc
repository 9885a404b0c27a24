// SPDX-License-Identifier: Apache-2.0
//
// The part of Scrubber that examines the suspects.
#include <algorithm>
#include <utility>

#include "common/base/text.h"
#include "common/telemetry/log.h"
#include "segmentstore/state/entry.h"
#include "segmentstore/state/index_page.h"
#include "segmentstore/storage/refusal.h"
#include "segmentstore/tiering/index_rebuilder.h"
#include "segmentstore/tiering/object_writer.h"
#include "segmentstore/tiering/scrubber.h"
#include "segmentstore/tiering/shelf_reader.h"
#include "segmentstore/tiering/source_reader.h"

namespace millrace::tiering {

using container::TieredExtent;

namespace {

// Unrequested examinations take at most this share of the time.
constexpr int kPausePerExamination = 20;
constexpr std::size_t kDamageNamedMax = 3;
// The cache keeps no more than this for reads.
constexpr std::size_t kFetchedFromLogMax = 32 * 1024 * 1024;

// Whether the object may be the member of an index that is unreadable for now. Members are older than their index.
bool is_hidden(const StorageCheck::UsedObjects& objects, container::ObjectId id) {
    return !objects.contains(id) && std::any_of(objects.upper_bound(id), objects.end(),
                                                [](const auto& one) { return one.second.hides_members; });
}

}  // namespace

Task<void> Scrubber::watch() {
    Clock& clock = parts_.clock;
    container::Damage& damage = parts_.table.damage();
    damage.set_reviewer([this] {
        is_review_due_ = true;
        wake();
    });
    damage.review();
    bool is_settled = false;
    for (MonotonicTime due; check_running();) {
        if (!is_review_due_ && damage.suspects().empty() && damage.refused().empty()) {
            co_await wake_.wait();
        } else if (!is_review_due_ && clock.now() < due) {
            co_await wake_.wait_until(clock, due);
        } else if (!is_review_due_ && is_settled && !parts_.check.losses().empty() && damage.refused().empty()) {
            // The check watches for a restore at a lower price, and then asks for a review.
            due = clock.now() + options_.max_age;
        } else {
            is_review_due_ = false;
            const MonotonicTime began = clock.now();
            const Result<bool> is_mending = co_await examine();
            is_settled = is_mending && !*is_mending;
            due = clock.now() + (is_settled ? 2 * options_.max_age : (is_mending ? 1 : 10) * options_.retry);
            const auto pause = kPausePerExamination * (clock.now() - began);
            const MonotonicTime until = clock.now() + options_.retry + std::min(pause, options_.max_age);
            while (check_running() && clock.now() < until) {
                // After a snapshot, the next owner would not know that these notes are outdated.
                for (const std::string& note : damage.take_outdated()) parts_.steps.container().set_note(note, false);
                co_await wake_.wait_until(clock, until);
            }
        }
    }
    damage.set_reviewer(nullptr);
    parts_.metrics.damaged_objects.set(0);
}

Task<Result<Scrubber::References>> Scrubber::references_to(const std::set<ObjectId>& wanted) {
    std::vector<Reference> left;
    const auto add = [&](container::SegmentKey key, const std::string& name, std::int64_t start,
                         const std::vector<TieredExtent>& extents) {
        for (const TieredExtent& extent : extents) {
            if (wanted.contains(extent.object) && extent.end() > start) left.push_back({{key, name, extent}, start});
        }
    };
    // This pass has no rests, because it must not miss a segment that moves to or from a shelf.
    parts_.table.for_each([&](const std::shared_ptr<container::Segment>& segment) {
        add(segment->key, segment->name, segment->committed.start_offset, segment->tiered.extents());
    });
    if (std::ranges::any_of(wanted, [this](ObjectId id) { return parts_.table.shelves().references_to(id) > 0; })) {
        for (const auto shelves = parts_.table.shelves().all(); const auto& [id, shelf] : shelves) {
            MR_CO_TRY_VOID(check_running());
            ShelfReader reader{*parts_.storage, parts_.steps.id(), shelf.place};
            const Result<std::vector<container::ShelvedRow>> rows = co_await reader.rows();
            if (!rows && storage::is_refusal(rows.error())) (void)note_read(shelf.place.id(), rows.error());
            if (!rows && !is_loss(rows.error())) co_return rows.error();
            if (!rows) continue;
            for (const container::ShelvedRow& one : *rows) {
                if (!shelf.taken.contains(one.row.key))
                    add(one.row.key, one.row.name, one.row.start_offset, one.row.extents);
            }
        }
    }
    References found;
    while (!left.empty()) {
        const Reference one = std::move(left.back());
        left.pop_back();
        const TieredExtent& extent = one.extent;
        if (!extent.is_page()) {
            found[extent.object].push_back(one);
            continue;
        }
        MR_CO_TRY_VOID(check_running());
        const Result<Bytes> page = co_await read_extent(*parts_.storage, parts_.steps.id(), extent);
        if (!page && storage::is_refusal(page.error())) (void)note_read(extent.object, page.error());
        if (!page) co_return page.error();
        MR_CO_TRY(const std::vector<TieredExtent> listed, container::decode_page(extent, page->view()));
        add(one.key, one.segment, one.start, listed);
    }
    co_return found;
}

Task<Result<std::vector<Scrubber::Reference>>> Scrubber::unreadable_among(std::vector<Reference> references) {
    std::ranges::sort(references, {}, [](const Reference& one) { return one.extent.position; });
    std::vector<TieredExtent> extents;
    extents.reserve(references.size());
    for (const Reference& one : references) extents.push_back(one.extent);
    SourceReader reader{*parts_.storage, parts_.steps.id(), std::move(extents), parts_.expansion};
    std::vector<Reference> unreadable;
    for (std::size_t i = 0; i < references.size(); ++i) {
        MR_CO_TRY_VOID(check_running());
        const Result<Bytes> bytes = co_await reader.read(i);
        if (bytes) continue;
        if (bytes.error().is(ErrorCode::kNotFound)) co_return references;
        // An input/output error may end, so it makes no loss. The object counts as damaged all the same.
        if (bytes.error().is(ErrorCode::kIo)) break;
        if (!is_loss(bytes.error())) co_return bytes.error();
        unreadable.push_back(references[i]);
    }
    co_return unreadable;
}

Task<void> Scrubber::fetch_from_log(const References& damaged) {
    // The extents and their bytes so far, by segment and end.
    std::map<std::pair<container::SegmentKey, std::int64_t>, std::pair<TieredExtent, ByteBuffer>> wanted;
    for (const auto& [id, unreadable] : damaged) {
        for (const Reference& one : unreadable) wanted[{one.key, one.extent.end()}].first = one.extent;
    }
    std::size_t room = kFetchedFromLogMax;
    const auto collect = [&](const container::Append& append, ByteView data) {
        auto next = wanted.upper_bound({append.segment, append.offset});
        while (next != wanted.end() && next->first.first == append.segment) {
            auto& [extent, bytes] = next->second;
            const std::int64_t skip = extent.offset + std::ssize(bytes) - append.offset;
            if (skip >= std::ssize(data)) return;
            if (skip >= 0 && (!bytes.empty() || extent.length <= room)) {
                if (bytes.empty()) room -= extent.length;
                bytes.reserve(extent.length);
                const ByteView rest = data.subspan(static_cast<std::size_t>(skip));
                bytes.append(rest.first(std::min(rest.size(), extent.length - bytes.size())));
                if (bytes.size() < extent.length) return;
                parts_.table.keep_copy(parts_.steps.id(), extent, Bytes{std::move(bytes)});
            }
            next = wanted.erase(next);
        }
    };
    log::DurableLog& entries = parts_.log;
    container::OperationAssembler assembler{entries.first() > log::Index{1}};
    const log::Index end = parts_.table.cursor().index;
    for (log::Index index = entries.first(); index < end && !wanted.empty() && check_running(); index = next(index)) {
        const Result<Bytes> body = co_await container::read_whole_entry(entries, index);
        std::vector<container::ReplayedOperation> operations;
        // A snapshot may truncate the log at any time.
        if (!check_running() || !body || !assembler.feed(index, body->view(), operations)) co_return;
        for (const container::ReplayedOperation& one : operations) {
            if (const auto* const append = std::get_if<container::Append>(&one.decoded.operation.what))
                collect(*append, one.data.view());
        }
    }
}

void Scrubber::keep_refusal(ObjectId id) {
    if (parts_.table.damage().refused().contains(id)) parts_.steps.container().set_note(container::note_of(id), true);
}

Task<Result<void>> Scrubber::retry_refused() {
    container::Damage& damage = parts_.table.damage();
    if (damage.refused().empty()) co_return ok();
    MR_CO_TRY(const Objects objects, co_await parts_.check.used_objects());
    for (const auto refused = damage.refused(); const auto& [id, reason] : refused) {
        if (is_hidden(objects, id)) continue;
        Result<void> read = ok();
        if (objects.contains(id)) read = co_await read_object(objects.at(id).object, false);
        MR_CO_TRY_VOID(check_running());
        if (!note_read(id, read)) continue;
        if (!read && storage::is_refusal(read.error())) {
            keep_refusal(id);
            continue;
        }
        damage.remove_refused(id);
        if (!damage.suspects().contains(id)) parts_.steps.container().set_note(container::note_of(id), false);
    }
    if (const std::string now = refusals(); std::exchange(logged_refusals_, now) != now && !now.empty())
        MR_LOG_WARN("objects are unreadable for now", {"container", to_string(parts_.steps.id())}, {"reason", now});
    co_return ok();
}

Task<Result<bool>> Scrubber::examine() {
    using enum container::ObjectTable::Role;
    const Permits::Permit turn = co_await examining_.take();
    TieredContainer& container = parts_.steps.container();
    container::Damage& damage = parts_.table.damage();
    for (const std::string& note : damage.take_outdated()) container.set_note(note, false);
    MR_CO_TRY_VOID(co_await retry_refused());
    const std::set<ObjectId> suspects = damage.suspects();
    if (suspects.empty()) co_return false;

    parts_.table.finish_window();
    MR_CO_TRY(const Objects objects, co_await parts_.check.used_objects());
    std::map<ObjectId, std::vector<ObjectId>> chains;  // each suspect in use, followed by the indexes above it
    std::set<ObjectId> wanted;
    std::set<ObjectId> refused;
    for (const ObjectId id : suspects) {
        if (!objects.contains(id)) continue;
        if (objects.at(id).hides_members) refused.insert(id);
        if (objects.at(id).object.role == kIndex) {
            parts_.check.check_soon();
            continue;
        }
        std::vector<ObjectId>& chain = chains[id] = {id};
        while (objects.at(chain.back()).parent != chain.back()) chain.push_back(objects.at(chain.back()).parent);
        wanted.insert(chain.begin(), chain.end());
    }
    MR_CO_TRY(References references, co_await references_to(wanted));
    References damaged;
    for (const auto& [id, chain] : chains) {
        Result<std::vector<Reference>> unreadable = co_await unreadable_among(std::move(references[id]));
        Result<void> read = ok();
        if (!unreadable)
            read = unreadable.error();
        else if (unreadable->empty())
            read = co_await read_object(objects.at(id).object, false);
        MR_CO_TRY_VOID(note_read(id, read));
        if (!read && storage::is_refusal(read.error()))
            refused.insert(id);
        else if (!read || !unreadable->empty())
            damaged[id] = std::move(*unreadable);
    }
    co_await fetch_from_log(damaged);
    // A successor may have removed the objects, and so may this owner.
    MR_CO_TRY_VOID(co_await container.prove_ownership());
    MR_CO_TRY_VOID(check_running());
    for (const auto& [id, unreadable] : damaged) {
        const container::ObjectTable::Object* const top = parts_.table.objects().find(chains.at(id).back());
        if (top != nullptr && top->in_use()) continue;
        damage.review();
        co_return Error{ErrorCode::kUnavailable, "the objects have changed during the check"};
    }

    const std::string before = report();
    extents_.clear();
    others_.clear();
    std::set<ObjectId> to_mend;
    for (const auto& [id, unreadable] : damaged) {
        std::size_t accepted = 0;
        bool is_cached = false;
        for (const Reference& one : unreadable) {
            if (damage.losses(one.key).first_kept(std::max(one.start, one.extent.offset)) >= one.extent.end()) {
                ++accepted;
                continue;
            }
            extents_.push_back({one.key, one.segment, one.extent});
            is_cached = is_cached || !parts_.table.cached_copy(parts_.steps.id(), one.key, one.extent).empty();
        }
        const bool has_all_events = accepted == unreadable.size();
        if (has_all_events) others_.push_back(id);
        if (objects.at(id).object.role == kData ? has_all_events || is_cached : parts_.table.shelves().has_copy(id))
            to_mend.insert(chains.at(id).begin(), chains.at(id).end());
    }
    std::ranges::sort(extents_, {}, [](const DamagedExtent& one) { return std::pair{one.key, one.extent.offset}; });
    for (const ObjectId id : suspects) {
        if (is_hidden(objects, id)) continue;
        if (!damaged.contains(id)) damage.acquit(id);
        if (refused.contains(id))
            keep_refusal(id);
        else
            container.set_note(container::note_of(id), damaged.contains(id));
    }
    parts_.metrics.damaged_objects.set(static_cast<double>(damaged.size()));
    if (const std::string now = report(); !now.empty() && now != before)
        MR_LOG_WARN("damage found", {"container", to_string(parts_.steps.id())}, {"damage", now});
    const bool is_rewritten = notify_rewriters();
    co_return parts_.compactor.mend(std::move(to_mend)) || is_rewritten;
}

bool Scrubber::notify_rewriters() {
    bool is_rewritten = false;
    for (const auto& [name, rewrite] : rewriters_) {
        const std::shared_ptr<container::Segment> segment = parts_.table.find(name);
        if (!rewrite || !segment) continue;
        const bool is_damaged = std::ranges::count(extents_, segment->key, &DamagedExtent::key) > 0;
        if (is_damaged || !parts_.table.damage().losses(segment->key).empty())
            is_rewritten = (rewrite() && is_damaged) || is_rewritten;
    }
    return is_rewritten;
}

std::string Scrubber::title_of(const std::string& segment) const {
    if (!container::is_internal_name(segment)) return "segment " + segment;
    const std::vector<std::string_view> words = split(segment, " ");
    if (words.size() == 4 && words[1] == "front") {
        const container::SegmentKey key{parse_number<std::uint64_t>(words[2]).value_or(0)};
        if (const auto owner = parts_.table.find(key)) return "the cleaned part of segment " + owner->name;
    }
    return "'" + segment + "' of container " + to_string(parts_.steps.id());
}

std::string Scrubber::refusals() const {
    const std::map<ObjectId, std::string>& refused = parts_.table.damage().refused();
    if (refused.empty()) return {};
    std::string more = refused.size() == container::Damage::kRefusedMax ? " and at least " : " and ";
    more = refused.size() > 1 ? more + std::to_string(refused.size() - 1) + " more" : "";
    return storage::kRefusesToRead + ("object " + parts_.steps.name_of(refused.begin()->first).to_string()) + more +
           ", which is no damage, so delete nothing: " + refused.begin()->second;
}

// Gives no range, because readers lose whole events and batches, whose positions only a LossPlan has.
std::string Scrubber::report() const {
    std::vector<std::string> named;
    for (const DamagedExtent& one : std::span{extents_}.first(std::min(extents_.size(), kDamageNamedMax)))
        named.push_back(title_of(one.segment) + " in object " + parts_.steps.name_of(one.extent.object).to_string());
    for (auto id = others_.begin(); id != others_.end() && named.size() < kDamageNamedMax; ++id)
        named.push_back("object " + parts_.steps.name_of(*id).to_string());
    if (named.empty()) return {};
    const std::size_t more = extents_.size() + others_.size() - named.size();
    named.erase(std::ranges::unique(named).begin(), named.end());
    return "long-term storage has damage in " + join(named, ", ") +
           (more > 0 ? " and " + counted(more, "more place") : "");
}

}  // namespace millrace::tiering
