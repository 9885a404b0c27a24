// SPDX-License-Identifier: Apache-2.0
#include "segmentstore/tiering/index_rebuilder.h"

#include <algorithm>
#include <span>
#include <utility>

#include "common/base/binary.h"
#include "common/base/crc32c.h"
#include "common/model/segment_name.h"
#include "common/runtime/mutant.h"
#include "segmentstore/state/index_page.h"
#include "segmentstore/tiering/object_writer.h"

namespace millrace::tiering {

using container::ObjectId;
using container::ObjectTable;
using container::TieredExtent;

namespace {

// A wrong list has the right checksum once in 2^32 tries, so this keeps the risk for a page below one in a million.
constexpr int kChecksumTriesMax = 4096;
// Limits the time for which one page holds the event loop.
constexpr std::int64_t kSearchStepsMax = 1'000'000;
// A list may differ from the likeliest one in this many choices.
constexpr int kDetoursMax = 8;

std::int64_t covered_by(const TieredExtent& extent) { return extent.end() - extent.offset; }

std::uint32_t checksum_with(const TieredExtent& extent, std::uint32_t crc) {
    ByteBuffer bytes;
    container::encode_listed_extent(extent, bytes);
    return crc32c(bytes.view(), crc);
}

std::uint8_t level_above(const ObjectTable::Object& member) {
    return static_cast<std::uint8_t>(member.role == ObjectTable::Role::kIndex ? member.level + 1 : 0);
}

}  // namespace

// Looks for the pieces of one page. It tries the likeliest list first, then all lists with one other choice, and so on.
class IndexRebuilder::Search {
public:
    Search(std::span<const Piece> family, std::uint64_t key, const TieredExtent& page, std::set<Place>& used)
        : own_{std::ranges::equal_range(family, key, {}, &Piece::key)}, page_{page}, used_{used} {
        for (const Piece& piece : family) {
            if (!piece.is_source || piece.key == key) continue;
            sources_.push_back(&piece);
            source_ends_[piece.key] = std::max(source_ends_[piece.key], piece.extent.end());
        }
    }

    // Returns no extents if it fails.
    std::vector<TieredExtent> run() {
        for (int detours = 0; detours <= kDetoursMax && !extend(nullptr, 0, detours);) ++detours;
        return std::move(found_);
    }

private:
    std::int64_t at() const { return found_.empty() ? page_.offset : found_.back().end(); }

    // The stretches of an index that may be pages overlap, and a list can have only one of those.
    bool overlaps_found(const TieredExtent& next) const {
        return next.is_page() && std::ranges::any_of(found_, [&next](const TieredExtent& one) {
                   return one.object == next.object && one.position < next.position + next.length &&
                          next.position < one.position + one.length;
               });
    }

    // Returns the pieces that may come next, the likeliest first.
    std::vector<const Piece*> choices(const Piece* source) {
        const auto is_certain = [](const Piece& piece) { return !piece.begins_in_source; };
        const auto offset_of = [](const Piece& piece) { return piece.extent.offset; };
        const auto here = std::ranges::equal_range(own_, at(), {}, offset_of);
        std::vector<const Piece*> all;
        for (const Piece& piece : here) {
            if (piece.extent.end() <= page_.end() && !overlaps_found(piece.extent)) all.push_back(&piece);
        }
        if (std::ranges::any_of(here, is_certain)) return all;

        // Merged sources fill the gap up to the segment's next own piece. They mostly come in the order of their keys.
        const auto next = std::find_if(here.end(), own_.end(), is_certain);
        const std::int64_t gap_end = next == own_.end() ? page_.end() : std::min(page_.end(), next->extent.offset);
        const auto goes_on = [source](const Piece* piece) {
            return source != nullptr && piece->key == source->key && piece->extent.offset == source->extent.end();
        };
        const std::ptrdiff_t owns = std::ssize(all);
        steps_ -= std::ssize(sources_);
        for (const Piece* piece : sources_) {
            const bool may_begin = piece->extent.offset == 0 || found_.empty() || goes_on(piece);
            if (may_begin && at() + covered_by(piece->extent) <= gap_end && !used_.contains(place_of(piece->extent)) &&
                !overlaps_found(piece->extent)) {
                all.push_back(piece);
            }
        }
        std::ranges::sort(all.begin() + owns, all.end(), {}, [&](const Piece* piece) {
            const std::int64_t end = at() + source_ends_.at(piece->key) - piece->extent.offset;
            const bool closes_gap = end == gap_end || std::ranges::binary_search(own_, end, {}, offset_of);
            return std::tuple{!goes_on(piece), !closes_gap, source != nullptr && piece->key < source->key,
                              piece - sources_.front()};
        });
        return all;
    }

    // Completes the list with exactly `detours` choices that are not the likeliest. `source` is its last merged piece.
    bool extend(const Piece* source, std::uint32_t crc, int detours) {
        const bool is_full = found_.size() == page_.length / container::kListedExtentBytes;
        if (tries_ == 0 || --steps_ < 0) return false;
        if (is_full || at() == page_.end()) {
            if (!is_full || at() != page_.end() || detours > 0) return false;
            --tries_;
            return crc == page_.crc || MR_MUTANT("compaction.rebuild_without_checksum");
        }
        const std::vector<const Piece*> all = choices(source);
        const auto take = [&](const Piece* piece, int left) {
            const bool is_merged = own_.empty() || piece->key != own_.front().key;
            const std::int64_t offset = at();
            found_.emplace_back(piece->extent).offset = offset;
            if (is_merged) used_.insert(place_of(piece->extent));
            if (extend(is_merged ? piece : source, checksum_with(piece->extent, crc), left)) return true;
            if (is_merged) used_.erase(place_of(piece->extent));
            found_.pop_back();
            return false;
        };
        for (std::size_t other = 1; detours > 0 && other < all.size(); ++other) {
            if (take(all[other], detours - 1)) return true;
        }
        return !all.empty() && take(all.front(), detours);
    }

    const std::span<const Piece> own_;
    const TieredExtent page_;
    std::set<Place>& used_;
    std::vector<const Piece*> sources_;
    std::map<std::uint64_t, std::int64_t> source_ends_;
    std::vector<TieredExtent> found_;
    int tries_ = kChecksumTriesMax;
    std::int64_t steps_ = kSearchStepsMax;
};

Task<Result<void>> IndexRebuilder::load(Objects known, ObjectId index) {
    MR_CO_TRY(const std::vector<storage::ObjectName> listed, co_await storage_.list(container_));
    // The listing is sorted, so the members of an index come before it.
    for (const storage::ObjectName& name : listed) {
        const ObjectId id{name.epoch, name.sequence};
        if (id >= index || known.contains(id)) continue;
        const Result<void> loaded = co_await load_object(name);
        if (!loaded && !is_loss(loaded.error())) co_return loaded;
    }
    places_.clear();
    // Of two objects with the same offsets, the newer has usually replaced the other. A page is as long as it can be,
    // but a source at its end is more likely the page of an open transaction.
    const auto rank = [](const Piece& a, const Piece& b) {
        return std::tuple{a.key, a.extent.offset, b.extent.object, a.ends_in_source, b.extent.length};
    };
    for (auto& [family, pieces] : families_)
        std::ranges::sort(pieces, [&rank](const Piece& a, const Piece& b) { return rank(a, b) < rank(b, a); });
    co_return ok();
}

Task<Result<void>> IndexRebuilder::load_object(storage::ObjectName name) {
    MR_CO_TRY(const Bytes head, co_await storage_.read(name, 0, kObjectHeaderBytes));
    MR_CO_TRY(const ObjectHeader header, decode_object_header(head.view()));
    if (header.name != name) co_return ok();
    if (header.kind == ObjectKind::kData) {
        MR_CO_TRY(const ObjectFooter footer, co_await read_footer(storage_, name));
        add_events({name.epoch, name.sequence}, footer);
    } else if (header.kind == ObjectKind::kIndex) {
        MR_CO_TRY(const IndexObject index, co_await read_index(storage_, name));
        add_index({name.epoch, name.sequence}, index);
    }
    co_return ok();
}

void IndexRebuilder::add(Family family, const Piece& piece) {
    const auto entry = families_.try_emplace(std::move(family)).first;
    entry->second.push_back(piece);
    places_[place_of(piece.extent)] = {&entry->first.second, piece};
}

void IndexRebuilder::add_events(ObjectId id, const ObjectFooter& footer) {
    Object& object = loaded_[id];
    object.id = id;
    object.written = true;
    object.bulk = true;  // it needed no join when the index took it
    for (const StoredExtent& extent : footer.extents) {
        const std::string& name =
            std::ranges::lower_bound(footer.segments, extent.segment, {}, &StoredSegment::segment)->name;
        const bool is_source =
            name.find("#transaction.") != std::string::npos || name.find("#transient.") != std::string::npos;
        add({0, std::string{container_hash_key(name)}}, {extent.in(id), extent.segment, is_source});
    }
    object.bytes = footer.bytes();
    object.saved_bytes = footer.saved_bytes();
}

// An index does not say where its pages end. So each stretch of its extents that may be a page becomes a piece.
void IndexRebuilder::add_index(ObjectId id, const IndexObject& index) {
    const std::size_t begin = sizeof(std::uint32_t) + LittleEndianReader{index.body.view()}.u32();
    const auto listed = container::decode_listed_extents(index.body.view().subspan(begin), INT64_MAX);
    if (!listed || index.members.empty()) return;
    Object& object = loaded_[id];
    object.id = id;
    object.written = true;
    object.role = ObjectTable::Role::kIndex;
    object.level = level_above(index.members.front());
    for (const Object& member : index.members) {
        object.bytes += member.bytes;
        object.saved_bytes += member.saved_bytes;
    }

    std::vector<Located> entries;
    for (const TieredExtent& extent : *listed) {
        const auto found = places_.find(place_of(extent));
        entries.push_back(found == places_.end() ? Located{} : found->second);
    }
    // Only a full page ends between two extents of one segment that follow each other, or have just sources between
    // them.
    std::vector<bool> may_end_before(entries.size() + 1, true);
    for (std::size_t i = 0; i < entries.size(); ++i) {
        const Piece& piece = entries[i].piece;
        std::int64_t end = piece.extent.end();
        std::size_t next = i + 1;
        for (; !piece.is_source && next < entries.size() && entries[next].piece.is_source; ++next)
            end += covered_by(entries[next].piece.extent);
        if (next == entries.size() || entries[next].piece.key != piece.key || entries[next].piece.extent.offset != end)
            continue;
        for (; next > i; --next) may_end_before[next] = false;
    }
    std::set<std::size_t> after_full_page;
    for (std::size_t first = 0; first < entries.size(); ++first) {
        const std::string* const family = entries[first].family;
        if (family == nullptr || (!may_end_before[first] && !after_full_page.contains(first))) continue;
        Piece page = entries[first].piece;
        page.extent = {id, page.extent.offset, kObjectHeaderBytes + begin + first * container::kListedExtentBytes};
        const std::size_t full = first + container::kPageExtentsMax;
        for (std::size_t i = first; i < std::min(full, entries.size()) && entries[i].family == family; ++i) {
            const Piece& next = entries[i].piece;
            if (page.is_source && !next.is_source)  // the first extent of the target gives the page its place
                std::tie(page.key, page.extent.offset) = std::pair{next.key, next.extent.offset - page.extent.span};
            page.is_source = page.is_source && next.is_source;
            if (!next.is_source && (next.key != page.key || next.extent.offset != page.extent.end())) break;
            page.begins_in_source = entries[first].piece.is_source && !page.is_source;
            page.ends_in_source = next.is_source && !page.is_source;
            page.extent.crc = checksum_with((*listed)[i], page.extent.crc);
            page.extent.length += container::kListedExtentBytes;
            page.extent.span += covered_by(next.extent);
            if (i + 1 == full) after_full_page.insert(full);
            if (i + 1 == full || may_end_before[i + 1]) add({level_above(object), *family}, page);
        }
    }
}

Result<std::vector<TieredExtent>> IndexRebuilder::extents_of(container::SegmentKey key, std::string_view name,
                                                             const TieredExtent& page) {
    // Each level covers at least twice as many objects as the one below.
    constexpr std::uint8_t kLevelsMax = 64;
    for (Family family{0, container_hash_key(name)}; family.first < kLevelsMax; ++family.first) {
        const auto pieces = families_.find(family);
        if (pieces == families_.end()) continue;
        std::vector<TieredExtent> found = Search{pieces->second, key.number(), page, used_}.run();
        for (const TieredExtent& extent : found) proven_.emplace(extent.object, loaded_.at(extent.object));
        if (!found.empty()) return found;
    }
    return Error{ErrorCode::kCorrupt, "the other objects do not yield offsets " + std::to_string(page.offset) + " to " +
                                          std::to_string(page.end()) + " of segment '" + std::string{name} + "'"};
}

IndexRebuilder::Objects IndexRebuilder::all_members(const Object& index) const {
    Objects members = proven_;
    for (const auto& [id, object] : loaded_) {
        if (level_above(object) == index.level) members.emplace(id, object);
    }
    std::uint64_t bytes = 0;
    for (const auto& [id, object] : members) bytes += object.bytes;
    return bytes == index.bytes ? members : proven_;
}

}  // namespace millrace::tiering
