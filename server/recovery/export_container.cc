// SPDX-License-Identifier: Apache-2.0
#include "server/recovery/export_container.h"

#include <algorithm>
#include <map>
#include <utility>

#include "segmentstore/inspect/object_check.h"
#include "segmentstore/tiering/history.h"
#include "segmentstore/tiering/object_writer.h"
#include "segmentstore/tiering/snapshot_row.h"
#include "server/recovery/object_copy.h"

namespace millrace::recovery {

namespace {

// An object ends with the segment that takes it to this size. Only the maximum size splits a segment.
constexpr std::uint64_t kObjectBytes = 64 * 1024 * 1024;
constexpr std::uint64_t kObjectBytesMax = storage::ObjectStorage::kMaxObjectBytes / 2;

class Export {
public:
    Export(container::Container* source, storage::ObjectStorage& from, ContainerId id, storage::ObjectStorage& target,
           Generation generation)
        : from_{from}, container_{source}, target_{target}, next_{id, first_epoch_of(generation), 1} {}

    Task<Result<ExportedImage>> run(const std::vector<storage::ObjectName>& present, std::int64_t now_ms) {
        image_.wall_ms = now_ms;
        for (const storage::ObjectName& name : present) image_.garbage.insert(id_of(name));
        if (container_ != nullptr) {
            image_.lsn = std::max(image_.lsn, container_->committed());
            for (const auto& segment : container_->segments()) {
                // The bytes of a merged source are read through its target.
                if (!segment->merged) image_.segments.push_back(tiering::snapshot_row(*segment, image_.lsn));
                if (segment->topic) image_.topics.segments.emplace(segment->key, segment->topic->committed);
            }
            image_.topics.partitions = container_->partitions();
        }
        // The image lists everything itself, and the cluster builds indexes of its own.
        tiering::History history{from_, next_.container};
        for (container::SnapshotSegment& segment : image_.segments) MR_CO_TRY_VOID(co_await history.expand(segment));
        MR_CO_TRY_VOID(history.check_whole());
        std::set<container::ObjectId> needed;
        for (const container::SnapshotSegment& segment : image_.segments) {
            for (const container::TieredExtent& extent : segment.extents) needed.insert(extent.object);
        }
        std::map<container::ObjectId, container::ObjectId> copies;
        for (const container::ObjectId id : needed) {
            MR_CO_TRY(copies[id], co_await copy_object(id));
        }
        for (container::SnapshotSegment& segment : image_.segments) {
            for (container::TieredExtent& extent : segment.extents) extent.object = copies.at(extent.object);
        }
        for (container::SnapshotSegment& segment : image_.segments) MR_CO_TRY_VOID(co_await tier_rest(segment));
        MR_CO_TRY_VOID(co_await finish_object());
        co_return ExportedImage{std::move(image_), next_, written_bytes_};
    }

private:
    // Returns the id of the copy.
    Task<Result<container::ObjectId>> copy_object(container::ObjectId id) {
        const storage::ObjectName name{next_.container, id.epoch, id.sequence};
        storage::ObjectName copy = name;
        if (image_.garbage.contains(id)) {
            if (&from_ == &target_) co_return id;
            // The footer has the checksums of all extents. It differs if the source was restored from a backup since.
            MR_CO_TRY(const tiering::ObjectFooter ours, co_await tiering::read_footer(from_, name));
            const Result<tiering::ObjectFooter> theirs = co_await tiering::read_footer(target_, name);
            if (theirs && *theirs == ours) co_return id;
            if (!theirs && !theirs.error().is(ErrorCode::kCorrupt)) co_return theirs.error();
            // A removal could take effect after the next write of this name. The cluster removes the other object.
            copy = next_;
            ++next_.sequence;
        }
        MR_CO_TRY(const inspect::CheckedObject checked, co_await inspect::check_object(from_, name));
        MR_CO_TRY(const auto writer, co_await target_.create(copy));
        std::vector<Bytes> header{Bytes{tiering::encode_object_header({checked.kind, copy})}};
        MR_CO_TRY_VOID(co_await writer->append(std::move(header)));
        MR_CO_TRY_VOID(co_await finish_copy(from_, name, checked.bytes, *writer));
        written_bytes_ += checked.bytes;
        co_return id_of(copy);
    }

    // Writes the bytes that only the journal has.
    Task<Result<void>> tier_rest(container::SnapshotSegment& segment) {
        for (std::int64_t at = std::max(segment.tiered_end, segment.start_offset); at < segment.length;) {
            const std::int64_t end = std::min<std::int64_t>(segment.length, at + tiering::kMaxExtentBytes);
            MR_CO_TRY(Bytes data, co_await read(segment.name, at, end));
            if (!writer_) {
                MR_CO_TRY(writer_, co_await tiering::DataObjectWriter::create(target_, next_));
            }
            std::vector<Bytes> pieces{std::move(data)};
            MR_CO_TRY_VOID(co_await writer_->add(segment.key.number(), segment.name, at, std::move(pieces)));
            in_object_[segment.key.number()] = &segment;
            at = end;
            if (writer_->size() >= (at == segment.length ? kObjectBytes : kObjectBytesMax)) {
                MR_CO_TRY_VOID(co_await finish_object());
            }
        }
        segment.tiered_end = segment.length;
        co_return ok();
    }

    Task<Result<Bytes>> read(std::string segment, std::int64_t begin, std::int64_t end) {
        ByteBuffer bytes;
        for (std::int64_t at = begin; at < end; at = begin + std::ssize(bytes)) {
            container::ReadCursor cursor = container_->open_read(segment, at);
            container::ReadOutcome outcome = co_await container_->read_back(cursor, static_cast<std::size_t>(end - at));
            if (outcome.error) co_return std::move(*outcome.error).while_doing("segment '" + segment + "'");
            if (outcome.data.empty()) {
                co_return Error{ErrorCode::kCorrupt, "segment '" + segment + "' lacks offset " + std::to_string(at)};
            }
            bytes.append(outcome.data);
        }
        co_return Bytes{std::move(bytes)};
    }

    Task<Result<void>> finish_object() {
        if (!writer_) co_return ok();
        MR_CO_TRY(const tiering::ObjectFooter footer, co_await writer_->finish());
        for (const tiering::StoredExtent& extent : footer.extents) {
            in_object_.at(extent.segment)->extents.push_back(extent.in(id_of(next_)));
            written_bytes_ += extent.length;
        }
        writer_.reset();
        in_object_.clear();
        ++next_.sequence;
        co_return ok();
    }

    storage::ObjectStorage& from_;
    container::Container* const container_;
    storage::ObjectStorage& target_;
    storage::ObjectName next_;
    ContainerImage image_;
    std::unique_ptr<tiering::DataObjectWriter> writer_;
    std::map<std::uint64_t, container::SnapshotSegment*> in_object_;  // by key
    std::uint64_t written_bytes_ = 0;
};

}  // namespace

Task<Result<ExportedContainer>> export_container(inspect::StoreView& source, ContainerId id,
                                                 storage::ObjectStorage& target,
                                                 const std::vector<storage::ObjectName>& present, Generation generation,
                                                 std::int64_t now_ms) {
    MR_CO_TRY(const ExportedImage exported,
              co_await export_image(source.container(id), source.storage(), id, target, present, generation, now_ms));
    Result<Bytes> anchor = co_await store_image(target, exported.next, exported.image);
    if (!anchor) co_return std::move(anchor).error().while_doing("container " + to_string(id));
    co_return ExportedContainer{*anchor, exported.image.segments.size(), exported.written_bytes};
}

Task<Result<ExportedImage>> export_image(container::Container* source, storage::ObjectStorage& from, ContainerId id,
                                         storage::ObjectStorage& target,
                                         const std::vector<storage::ObjectName>& present, Generation generation,
                                         std::int64_t now_ms) {
    Export one{source, from, id, target, generation};
    Result<ExportedImage> exported = co_await one.run(present, now_ms);
    if (!exported) co_return std::move(exported).error().while_doing("container " + to_string(id));
    co_return exported;
}

}  // namespace millrace::recovery
