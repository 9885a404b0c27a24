// SPDX-License-Identifier: Apache-2.0
//
// Creates, recycles and removes the journal's files, and tracks their size and the disk's free space. The pool prepares
// the next file in advance, so that writers need not wait. Recycling a retired file avoids metadata updates, because
// its blocks are already written. On a full disk, a reserve supplies small files for records that free space.
// Thread rule: the journal's executor. Lifetime: close() must have completed before destruction.
#pragma once

#include <cstdint>
#include <deque>
#include <functional>
#include <memory>
#include <string>
#include <vector>

#include "common/base/result.h"
#include "common/runtime/gate.h"
#include "common/runtime/reserve_file.h"
#include "common/runtime/runtime.h"
#include "common/runtime/signal.h"
#include "segmentstore/log/journal/format.h"
#include "segmentstore/log/journal/journal.h"
#include "segmentstore/log/journal/journal_file.h"
#include "segmentstore/log/journal/journal_variant.h"
#include "segmentstore/log/journal/sealed_file.h"

namespace millrace::log {

class FilePool {
public:
    // A file that holds only its header.
    struct NewFile {
        std::shared_ptr<File> file;
        FileHeader header;
        bool of_reserve = false;
    };
    struct Events {
        // Whether the active file is full enough to start creating the next one.
        std::function<bool()> needs_next;
        // Called when more space becomes available.
        std::function<void()> on_space_freed;
        // Called when the disk has no room for another file, so the logs should be truncated.
        std::function<void()> starved;
    };

    // `options` outlive the pool.
    FilePool(Runtime runtime, const JournalOptions& options, const JournalVariant& variant, Events events);

    // Call these at startup, in this order. The first file holds at least `least_bytes`; on a full disk it is small and
    // comes from the reserve. `unused` names files that the pool may remove to free space.
    Task<Result<void>> open(const StoreUuid& store, std::uint64_t next_file_seq, std::uint64_t total_bytes);
    Task<Result<NewFile>> make_first(std::uint64_t least_bytes, std::uint64_t previous_seq,
                                     std::vector<std::string> unused);
    Task<void> fill_reserve();

    // Returns the next file, creating it if none is ready. It must be able to hold `first_batch_bytes`. Errors:
    // kNoSpace.
    Task<Result<NewFile>> take(std::uint64_t first_batch_bytes, bool may_use_reserve);
    // Records which file the journal is writing.
    void set_active(std::uint64_t seq) { active_seq_ = seq; }
    // Records how much of that file is used, from 0 to 1. The pool paces the creation of the next file by it.
    void set_active_used(double share) { pace_.set_active_used(share); }
    // Starts creating the next file if it is due.
    void prepare_in_background();
    // Starts creating the next file even if it is not due. Such a file is small.
    void prepare_now();
    // From now on, none of the existing files is recycled. Returns the number of the first file that cannot hold any of
    // their bytes.
    Task<std::uint64_t> stop_recycling();
    // Recycles or removes a retired file.
    void give_back(SealedFile file);
    // Records that a file was shortened by `bytes`.
    void shrunk(std::uint64_t bytes) {
        total_bytes_ -= bytes;
        reserve_.note_freed(bytes);
    }

    std::size_t ready() const { return ready_.size(); }
    // The capacity of the ready files.
    std::uint64_t ready_bytes(bool of_reserve) const;
    // Space already allocated to the file being created.
    std::uint64_t claimed_bytes() const { return claimed_; }
    std::uint64_t reserve_bytes() const { return reserve_.held(); }
    std::uint64_t spare_bytes() const { return spares_.size() * options_.file_bytes; }
    // The capacity of the spares and of the files that JournalOptions::total_bytes_max still allows. REQUIRES: that
    // limit is set.
    std::uint64_t bytes_to_limit() const;
    std::string lack_of_space() const { return lack_of_space_; }
    // No file is ready, and the disk has no room for another.
    bool is_starved() const { return ready_.empty() && !disk_takes_a_file(); }
    std::uint64_t recycled() const { return recycled_; }

    // Stops creating files, and abandons the one in progress.
    void stop();
    // Refuses new background work from now on. Does not wait.
    void shut();
    Task<void> close();

private:
    FileHeader new_header(std::uint64_t file_bytes, std::uint64_t previous_seq);
    Task<Result<std::unique_ptr<File>>> make(FileHeader header, FillPace& pace);
    void spawn_preparation(bool small);
    Task<Result<void>> prepare_file(bool small = false);
    Task<bool> prepare_from_spare();
    Task<Result<void>> prepare_from_reserve(std::uint64_t first_batch_bytes);
    Result<std::uint64_t> next_file_bytes(bool small = false) const;
    std::uint64_t free_bytes_needed(std::uint64_t file_bytes) const;
    bool disk_takes_a_file() const;
    Task<Result<void>> check_disk();
    // Whether space has become available since a file creation failed.
    bool has_space_again();
    void watch_space();
    Task<void> watch_short_space();
    Task<void> dispose_of(SealedFile file);
    Task<void> remove(std::string name, std::uint64_t bytes);
    bool may_keep_spares() const;
    Task<bool> keep_as_spare(std::string& name);
    std::string take_spare();
    Task<void> watch_spares();
    Task<bool> recycle_into_ready(std::string& name);
    Task<Result<void>> recycle(std::string& name, NewFile& next);

    Runtime runtime_;
    const JournalOptions& options_;
    const std::uint32_t format_version_;
    const std::function<std::uint64_t()> backlog_bytes_;
    const std::uint64_t reserve_part_;
    const Events events_;
    StoreUuid store_{};
    std::uint64_t keep_free_bytes_ = 0;
    std::uint64_t active_seq_ = 0;

    // The ready files, ordered by number, and whether another is being created.
    std::deque<NewFile> ready_;
    bool preparing_ = false;
    bool prepare_failed_ = false;  // retry only when a file is needed or space is freed
    std::uint64_t claimed_ = 0;
    std::string lack_of_space_;
    Signal changed_;  // notified when a file creation succeeds or fails
    FillPace pace_;
    std::uint64_t next_file_seq_ = 1;
    std::uint64_t recyclable_from_ = 0;  // older files are an earlier process's, or hold bytes that must be erased
    std::uint64_t total_bytes_ = 0;
    std::uint64_t disk_free_ = 0;  // free bytes at the last check, minus our allocations since
    std::uint64_t recycled_ = 0;
    // The names of retired files that wait to be recycled.
    std::vector<std::string> spares_;
    bool watching_spares_ = false;
    ReserveFile reserve_;
    bool watching_space_ = false;
    bool stopped_ = false;
    Gate gate_;
};

}  // namespace millrace::log
