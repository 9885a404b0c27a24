// SPDX-License-Identifier: Apache-2.0
//
// Finds damage in long-term storage (docs/internals/decisions/damage.md). It reads each object once in a period, and
// examines the suspects that it, a reader, the compactor or the StorageCheck has found. The examination names the
// damaged extents, and has the compactor replace an object if a copy of it would be better. An object that the
// storage refuses to read is no suspect: the scrubber names it, and tries it again with each examination.
// Thread rule: the container's executor. Lifetime: all calls have ended before destruction; the parts outlive it.
#pragma once

#include <functional>
#include <map>
#include <string>
#include <vector>

#include "common/runtime/permits.h"
#include "segmentstore/tiering/storage_check.h"

namespace millrace::tiering {

struct DamagedExtent {
    container::SegmentKey key;
    std::string segment;
    container::TieredExtent extent;
};

// The calls that wait have the errors of StorageCheck::check().
class Scrubber {
public:
    struct Parts {
        Steps& steps;
        Clock& clock;
        storage::ObjectStorage* storage;
        container::SegmentTable& table;
        container::ContainerMetrics& metrics;
        StorageCheck& check;
        Compactor& compactor;
        log::DurableLog& log;
        Offload& expansion;
    };
    Scrubber(const Parts& parts, const TieringOptions& options) : parts_{parts}, options_{options} {}

    // These two end when the container stops and wake() is called.
    Task<void> scrub();
    Task<void> watch();
    void wake() { wake_.notify_all(); }

    // Reads all objects behind `done` at full speed, while `is_wanted` holds. It advances `done`.
    Task<Result<void>> read_all(container::ObjectId& done, std::function<bool()> is_wanted);
    // Suspects the objects that are too short. It costs one request for each object.
    Task<Result<void>> check_sizes();
    // Returns whether some damage is being mended, so that a later call may find less.
    Task<Result<bool>> examine();

    // The results of the last examination, without accepted losses. The extents are sorted by segment and offset.
    const std::vector<DamagedExtent>& extents() const { return extents_; }
    // The damaged objects in which no event is damaged.
    const std::vector<container::ObjectId>& others() const { return others_; }
    // Names the first few of both. Empty if there are none.
    std::string report() const;
    // Names the objects that are unreadable for now, with the storage's reason. Empty if there are none.
    std::string refusals() const;
    // Says why the scrub has not advanced for some rounds. Empty if it has.
    const std::string& stall() const { return stall_; }
    // The name under which an operator knows the segment.
    std::string title_of(const std::string& segment) const;

    // `rewrite` is called when the segment is damaged or has a loss. It returns whether the segment's owner will write
    // it anew from memory. Pass null to remove it.
    void set_rewriter(const std::string& segment, std::function<bool()> rewrite) {
        rewriters_[segment] = std::move(rewrite);
    }

private:
    using ObjectId = container::ObjectId;
    using Objects = StorageCheck::UsedObjects;
    struct Reference : DamagedExtent {
        std::int64_t start = 0;  // of the segment
    };
    using References = std::map<ObjectId, std::vector<Reference>>;

    Result<void> check_running() const;
    Task<void> pause_until(MonotonicTime time);
    // Advances `done_ms` to the present.
    Task<Result<void>> scrub_due(std::int64_t& done_ms);
    // Reads the whole object. is_loss() tells its damage from other errors.
    Task<Result<void>> read_object(container::ObjectTable::Object object, bool is_paced);
    // Records a failed read as a suspect or as refused. Returns the error if it says nothing about this object.
    Result<void> note_read(ObjectId id, Result<void> read);
    Task<Result<void>> retry_refused();
    // Sets the note that makes a later owner examine the object.
    void keep_refusal(ObjectId id);
    Task<Result<void>> pay(std::uint64_t bytes, bool is_paced);
    // `wanted` has the objects, and all indexes above them.
    Task<Result<References>> references_to(const std::set<ObjectId>& wanted);
    Task<Result<std::vector<Reference>>> unreadable_among(std::vector<Reference> references);
    // Puts the extents that the log still has into the cache. The log keeps a window until the next snapshot.
    Task<void> fetch_from_log(const References& damaged);
    // Returns whether the owner of a damaged segment writes it anew.
    bool notify_rewriters();

    const Parts parts_;
    const TieringOptions& options_;
    std::vector<DamagedExtent> extents_;
    std::vector<ObjectId> others_;
    std::string logged_refusals_;
    int failed_rounds_ = 0;  // since the scrub has last advanced
    std::string stall_;
    std::map<std::string, std::function<bool()>> rewriters_;
    Permits examining_{1};
    bool is_review_due_ = false;
    Signal wake_;
};

}  // namespace millrace::tiering
