// SPDX-License-Identifier: Apache-2.0
//
// The durable form of a container's tables: the changelog and the newest checkpoint. Both lie in internal segments, so
// the container replicates, tiers, fences and deletes them like any other data. The log commits operations in order: if
// a step survives a crash, so do all steps admitted before it.
// Thread rule: the container's executor. Lifetime: no call outlives the archive.
#pragma once

#include <optional>
#include <string>
#include <vector>

#include "segmentstore/container/container.h"
#include "segmentstore/tables/formats.h"
#include "segmentstore/tables/shared.h"

namespace millrace::tables {

class Archive {
public:
    Archive(Shared& shared, container::Container& container) : shared_{shared}, container_{container} {}

    // Whether a table of this container was ever changed.
    static bool exists_in(const container::Container& container);

    // Waits until the changelog is committed, and reads the manifest. Call this first. If it fails with a loss(), the
    // archive counts as having a checkpoint without files.
    Task<Result<void>> load();
    // Makes running calls end soon with kClosed.
    void cancel() { cancelled_ = true; }

    // The changelog is readable from checkpointed() to end().
    const Progress& checkpointed() const { return manifest_.progress; }
    std::int64_t end() const;
    // Reads a prefix of the changelog range [begin, end).
    Task<Result<Bytes>> read_changes(std::int64_t begin, std::int64_t end);
    // Appends a change to the changelog, and may take the buffer's memory. REQUIRES: the container has no refusal().
    container::Lsn append_change(ByteBuffer& change);

    // The first read that failed because long-term storage has lost its bytes. The next checkpoint clears it, and
    // remove_garbage() does nothing until then.
    struct Loss {
        std::string segment;
        std::int64_t offset = 0;
        Error error;
    };
    const std::optional<Loss>& loss() const { return loss_; }
    // Whether the bytes of loss() can be read again.
    Task<bool> is_repaired();
    // Describes what the changelog alone restores: the tables with a higher id than `lost_through` have all their
    // changes at or after `offset`.
    struct Remainder {
        TableId lost_through = 0;
        std::int64_t offset = 0;
    };
    // Finds the longest remainder that can be read to its end.
    Task<Result<Remainder>> find_remainder();
    // The offset of the oldest change that the changelog still has.
    std::int64_t begin() const;

    // Copies the checkpoint, if there is one, into a directory without a store.
    Task<Result<void>> restore(std::string directory);
    // Saves the files in `pin` as the checkpoint. They hold all changes up to `progress`, so the changelog is truncated
    // there. Returns the number of bytes copied. `pin` must outlive the call.
    Task<Result<std::uint64_t>> checkpoint(keyvalue::PinnedFiles& pin, Progress progress);
    // Deletes the changes and files that the checkpoint does not need.
    void remove_garbage();
    // Waits until the log has room for a file of this size, and the container has no refusal(). Times out with
    // kNoSpace.
    Task<Result<void>> wait_for_room(std::uint64_t file_bytes = UINT64_MAX);

private:
    struct Appender {
        container::WriterHandle handle;
        std::int64_t appends = 0;
    };

    Task<Result<void>> read_manifest();
    std::int64_t attribute(container::AttributeId id) const;
    void set_attribute(container::AttributeId id, std::int64_t value);
    Appender open_appender(const std::string& segment);
    container::Lsn append(Appender& appender, const Bytes& bytes);
    Task<Result<Bytes>> read(std::string segment, std::int64_t begin, std::int64_t end);
    Task<Result<void>> restore_file(keyvalue::Restore& restore, Manifest::File file);
    // Returns the number of the new segment.
    Task<Result<std::uint64_t>> copy_file(keyvalue::PinnedFiles& pin, std::size_t index);
    Task<Result<void>> wait_committed(container::Lsn lsn);

    Shared& shared_;
    container::Container& container_;
    Appender changelog_;
    Manifest manifest_;
    std::int64_t manifest_number_ = container::kNoAttributeValue;
    std::optional<Loss> loss_;
    bool cancelled_ = false;
};

}  // namespace millrace::tables
