// SPDX-License-Identifier: Apache-2.0
//
// The log's bytes are checked by opening the view: recovery reads every batch, the containers every operation.
#include "segmentstore/inspect/verify.h"

#include <algorithm>
#include <iterator>
#include <map>
#include <utility>

#include "common/telemetry/log_format.h"
#include "segmentstore/groups/group_log.h"
#include "segmentstore/inspect/object_check.h"
#include "segmentstore/state/frame_walks.h"
#include "segmentstore/store/store_format.h"
#include "segmentstore/tiering/history.h"

namespace millrace::inspect {

namespace {

using container::Container;
using container::ObjectId;
using container::Segment;
using container::TieredExtent;

// A segment's reference to an extent of an object.
struct Reference {
    std::uint64_t segment = 0;
    std::string name;
    TieredExtent extent;
};
using References = std::map<ObjectId, std::vector<Reference>>;
using Known = std::map<ObjectId, container::ObjectTable::Object>;

Task<Result<Bytes>> read_stored(Container& container, const Segment& segment, container::StoredPosition position) {
    container::ReadCursor cursor = container.open_read(segment.name, position.number());
    container::ReadOutcome outcome = co_await container.read_back(cursor, 1024 * 1024);
    if (outcome.error) co_return std::move(*outcome.error);
    co_return std::move(outcome.data);
}

class Verification {
public:
    Verification(Runtime runtime, StorePlace place) : runtime_{runtime}, place_{std::move(place)} {}

    Task<VerifyReport> run() {
        auto view = co_await StoreView::open(runtime_, place_);
        if (!view) {
            report_.add(view.error());
            co_await check_storage_alone();
            co_return std::move(report_);
        }
        report_.checked_all = true;
        if (!(*view)->torn().empty()) {
            report_.remarks.push_back("the last write was cut off, and was never acknowledged: " + (*view)->torn());
        }
        for (std::uint32_t number = 0; number < (*view)->container_count(); ++number) {
            co_await check_container(**view, ContainerId{number});
        }
        co_await (*view)->close();
        co_return std::move(report_);
    }

private:
    Task<void> check_container(StoreView& view, ContainerId id) {
        Container* container = view.container(id);
        const std::size_t problems = report_.damage.size() + report_.unchecked.size();
        References references;
        std::optional<Known> known;
        if (const auto& trouble = view.trouble(id)) report_.add(*trouble);
        if (container != nullptr) {
            ++report_.containers;
            report_.log_entries += view.log(id)->next().number() - view.log(id)->first().number();
            tiering::History history{view.storage(), id};
            for (const auto& segment : container->segments()) {
                const auto extents =
                    co_await history.extents(segment->tiered.extents(), segment->committed.start_offset);
                if (extents)
                    check_segment(id, *segment, *extents, references);
                else
                    report_.add(extents.error());
            }
            auto objects = co_await history.objects(container->objects().objects());
            if (!objects) report_.add(objects.error());
            for (const auto& [object, error] : history.lost()) report_.add(error);
            // Without a lost index, its members would seem to be left over.
            if (objects && history.lost().empty()) known = std::move(*objects);
            for (const auto& segment : container->segments()) {
                for (const container::PastRun& run : segment->past)
                    past_[run.object] = "segment '" + segment->name + "' has past writers in it";
            }
            for (const auto& [first, shelf] : container->shelves().all()) {
                for (const ObjectId copy : shelf.place.copies)
                    past_[copy] = "it is one of two copies of a list of sealed segments";
            }
            if (const auto anchor = container::decode_anchor(view.log(id)->anchor().view())) {
                for (const ObjectId copy : anchor->objects())
                    past_[copy] = "it is one of two copies of the newest snapshot";
            }
        }
        co_await check_objects(view.storage(), id, known, references);
        // A walk would only report the same damage again.
        if (container != nullptr && report_.damage.size() + report_.unchecked.size() == problems) {
            co_await check_topics(*container);
            const Result<void> read =
                co_await kafka::groups::read_changes(*container, [](const kafka::groups::Change&) {});
            if (!read) report_.add(read.error(), "Kafka's groups in container " + to_string(id) + ": ");
        }
    }

    Task<void> check_topics(Container& container) {
        for (const std::shared_ptr<const Segment>& segment : container.segments()) {
            // A merged source is read through its target, and a transient segment ends with its owner.
            if (!segment->topic || segment->merged) continue;
            const container::SegmentFrames& frames = segment->topic->committed;
            if (frames.role == container::TopicRole::kLargeEvent) continue;
            const std::string where =
                "segment '" + segment->name + "' of container " + to_string(container.id()) + ": ";
            if (frames.front != container::SegmentKey{} && !container.find(frames.front))
                report_.damage.push_back(where + "its front is missing");
            if (!container.losses(segment->key).empty()) {
                report_.remarks.push_back(where + "it has an accepted loss, so only its checksums were checked");
                continue;
            }
            const container::ReadStored read = [&](container::StoredPosition at) {
                return read_stored(container, *segment, at);
            };
            const Result<void> checked = co_await container::check_frames(frames, read);
            if (!checked) report_.add(checked.error(), where);
        }
    }

    // Checks that every byte between the segment's start and end has a known location.
    void check_segment(ContainerId id, const Segment& segment, const std::vector<TieredExtent>& extents,
                       References& references) {
        if (!segment.merged) ++report_.segments;
        const auto complain = [&](std::int64_t offset, std::string_view what) {
            report_.damage.push_back("segment '" + segment.name + "' of container " + to_string(id) + ": at offset " +
                                     std::to_string(offset) + " " + std::string{what});
        };
        std::int64_t covered = segment.committed.start_offset;
        for (const TieredExtent& extent : extents) {
            if (!extent.is_page()) references[extent.object].push_back({segment.key.number(), segment.name, extent});
            if (extent.end() <= covered) continue;
            if (extent.offset > covered) complain(covered, "bytes are nowhere");
            covered = extent.end();
        }
        if (covered < segment.committed.length && segment.extents.begin() > covered)
            complain(covered, "bytes are nowhere");
        // The log's extents end before the segment's start if a truncation dropped bytes that were never tiered.
        covered = std::max(covered, segment.extents.end());
        if (covered < segment.committed.length) complain(covered, "bytes are nowhere");
    }

    Task<void> check_objects(storage::ObjectStorage& storage, ContainerId id, const std::optional<Known>& known,
                             References& references) {
        std::map<ObjectId, std::string> past = std::exchange(past_, {});
        const auto names = co_await storage.list(id);
        if (!names) {
            report_.add(names.error());
            co_return;
        }
        for (const storage::ObjectName& name : *names) {
            const ObjectId object{name.epoch, name.sequence};
            const Result<CheckedObject> checked = co_await check_object(storage, name);
            if (checked) {
                ++report_.objects;
                report_.object_bytes += checked->bytes;
                check_references(name, checked->footer, references);
            } else if (known && known->contains(object) && known->at(object).replaced_ms > 0) {
                report_.remarks.push_back("a copy has replaced this object: " + checked.error().detail());
            } else {
                report_.add(checked.error());
            }
            references.erase(object);
            past.erase(object);
            if (known && !known->contains(object)) {
                report_.remarks.push_back("object " + name.to_string() + " is left over: nothing refers to it");
            }
        }
        for (const auto& [object, use] : past) {
            const storage::ObjectName name{id, object.epoch, object.sequence};
            report_.damage.push_back("object " + name.to_string() + " is missing; " + use);
        }
        for (const auto& [object, missing] : references) {
            const storage::ObjectName name{id, object.epoch, object.sequence};
            report_.damage.push_back("object " + name.to_string() + " is missing; segment '" + missing.front().name +
                                     "' has bytes from offset " + std::to_string(missing.front().extent.offset) +
                                     " on in it");
        }
    }

    void check_references(storage::ObjectName name, const tiering::ObjectFooter& footer, const References& references) {
        const auto found = references.find({name.epoch, name.sequence});
        if (found == references.end()) return;
        for (const Reference& reference : found->second) {
            const TieredExtent& extent = reference.extent;
            tiering::StoredExtent stored{reference.segment, extent.offset, extent.position, extent.length, extent.crc};
            if (extent.is_compressed()) stored.packed = extent.stored_length();
            // A footer lists its extents sorted by position.
            const auto at = std::lower_bound(
                footer.extents.begin(), footer.extents.end(), stored.position,
                [](const tiering::StoredExtent& one, std::uint64_t position) { return one.position < position; });
            if (at != footer.extents.end() && at->segment != stored.segment) {
                // The segment has adopted the extent in a merge, and the footer still names the source.
                stored.segment = at->segment;
                stored.offset = at->offset;
            }
            if (at != footer.extents.end() && *at == stored) continue;
            report_.damage.push_back("object " + name.to_string() + " does not have the bytes of segment '" +
                                     reference.name + "' from offset " + std::to_string(extent.offset) + " at " +
                                     std::to_string(extent.position));
        }
    }

    // Checks the objects that exist. Without a readable journal, missing objects cannot be detected.
    Task<void> check_storage_alone() {
        auto storage = co_await storage::open_storage(runtime_, place_.storage());
        if (!storage) {
            report_.add(storage.error());
            co_return;
        }
        const auto format = co_await segmentstore::read_store_format(runtime_, place_.data_directory);
        if (!format) co_return;  // already reported
        References none;
        for (std::uint32_t number = 0; number < format->containers; ++number) {
            co_await check_objects(**storage, ContainerId{number}, std::nullopt, none);
        }
    }

    const Runtime runtime_;
    const StorePlace place_;
    VerifyReport report_;
    std::map<ObjectId, std::string> past_;  // the container's past runs, shelves and snapshots, each with its use
};

}  // namespace

void VerifyReport::add(const Error& error, std::string_view where) {
    const bool unread = error.is(ErrorCode::kPermissionDenied) || error.is(ErrorCode::kUnauthenticated) ||
                        error.is(ErrorCode::kUnavailable);
    std::vector<std::string>& list = unread ? unchecked : damage;
    std::string text = std::string{where} + error.detail();
    if (const auto help = log_line::help_for(error.to_string()); error.is(ErrorCode::kUnsupported) && !help.empty())
        text += "; " + std::string{help};
    // Skip duplicates: an error that stops the overall check recurs in the checks of the parts.
    if (std::ranges::find(list, text) == list.end()) list.push_back(std::move(text));
}

void VerifyReport::append(VerifyReport other) {
    for (const auto list : {&VerifyReport::damage, &VerifyReport::unchecked, &VerifyReport::remarks}) {
        std::ranges::move(other.*list, std::back_inserter(this->*list));
    }
}

Task<VerifyReport> verify(Runtime runtime, StorePlace place) {
    Verification verification{runtime, std::move(place)};
    co_return co_await verification.run();
}

}  // namespace millrace::inspect
