// SPDX-License-Identifier: Apache-2.0
//
// Rebuilds the pages of a lost or damaged index from the footers of its members
// (docs/internals/decisions/compaction.md#lost-objects). Footers alone cannot tell a member from a stale object with
// the same offsets, and they name a merged extent by its source. So they only propose lists of extents, and the
// checksum in the segment's reference to the page decides. The rebuilder changes nothing in the storage.
// Thread rule: one executor. Lifetime: the storage outlives load().
#pragma once

#include <map>
#include <set>
#include <string>
#include <string_view>
#include <tuple>
#include <vector>

#include "segmentstore/tiering/body_object.h"

namespace millrace::tiering {

class IndexRebuilder {
public:
    using Object = container::ObjectTable::Object;
    using Objects = std::map<container::ObjectId, Object>;

    IndexRebuilder(storage::ObjectStorage& storage, ContainerId container) : storage_{storage}, container_{container} {}

    // Reads the lists of all objects that are older than `index` and not in `known`, which must include the members of
    // the intact indexes. Skips missing and damaged objects, and returns all other errors. Call it once.
    Task<Result<void>> load(Objects known, container::ObjectId index);

    // Returns the extents that a page of this segment stood for. Ask for a segment's pages in their order.
    // kCorrupt: no list has the page's checksum, for example because a member is lost too.
    Result<std::vector<container::TieredExtent>> extents_of(container::SegmentKey key, std::string_view name,
                                                            const container::TieredExtent& page);
    // The objects that the results of extents_of() name, without references. Each of them is certainly a member.
    const Objects& proven_members() const { return proven_; }
    // Also finds the members whose pages are gone, if the loaded objects add up to exactly the bytes of `index`.
    // REQUIRES: the container has lost no other index, whose members would be among the loaded objects.
    Objects all_members(const Object& index) const;

private:
    // What a page may list: an extent of events, or a page of an intact index.
    struct Piece {
        container::TieredExtent extent;  // its offset counts in segment `key`
        std::uint64_t key = 0;
        bool is_source = false;  // that segment is a transaction or a large event, so a merge may have moved the piece
        // A page of the target with a source at one end. That source may belong to another page instead.
        bool begins_in_source = false;
        bool ends_in_source = false;
    };
    // The pieces that one segment may list in one page: the level of the listing index, and container_hash_key().
    using Family = std::pair<std::uint8_t, std::string>;
    using Place = std::tuple<container::ObjectId, std::uint64_t, std::uint32_t>;
    struct Located {
        const std::string* family = nullptr;
        Piece piece;
    };
    class Search;

    static Place place_of(const container::TieredExtent& one) { return {one.object, one.position, one.length}; }
    Task<Result<void>> load_object(storage::ObjectName name);
    void add(Family family, const Piece& piece);
    void add_events(container::ObjectId id, const ObjectFooter& footer);
    void add_index(container::ObjectId id, const IndexObject& index);

    storage::ObjectStorage& storage_;
    const ContainerId container_;
    Objects loaded_;
    Objects proven_;
    std::map<Family, std::vector<Piece>> families_;
    std::map<Place, Located> places_;  // only while loading
    std::set<Place> used_;             // the pieces of sources that have their place in a page
};

// Whether the error of a read says that the object is missing or damaged, and not that the storage is unwell.
inline bool is_loss(const Error& error) { return error.is(ErrorCode::kNotFound) || error.is(ErrorCode::kCorrupt); }

}  // namespace millrace::tiering
