// SPDX-License-Identifier: Apache-2.0
//
// Long-term storage below a prefix of an S3 bucket, with the same names as in a directory
// (docs/formats/storage-directory.md#in-s3). Requests block on threads of the storage's own, never on the executor.
// Unlike a directory, this storage retries a failed request a few times before it reports the error.
// Thread rule: one executor. Lifetime: outlives its writers and calls.
#pragma once

#include <atomic>
#include <functional>
#include <memory>
#include <optional>
#include <set>
#include <string>
#include <vector>

#include "common/runtime/asio/thread_pool.h"
#include "common/runtime/permits.h"
#include "common/runtime/runtime.h"
#include "segmentstore/storage/long_term_storage.h"
#include "segmentstore/storage/s3/server_claim.h"

namespace millrace::storage::s3 {

class S3Storage final : public LongTermStorage {
public:
    // With `format`, an empty prefix becomes a storage. Errors: kNotFound (no storage is there), kFailedPrecondition
    // (the prefix is not empty), kCorrupt, kUnsupported, those of Client.
    static Task<Result<std::unique_ptr<S3Storage>>> open(Runtime runtime, Place place, bool format,
                                                         Options options = {}, bool may_lack_mark = false);
    // Gives the aborts of abandoned uploads a moment to finish.
    ~S3Storage() override;

    // Lowers the memory for the parts of uploads. REQUIRES: no writer exists.
    void limit_uploads(std::uint64_t bytes);
    Task<Result<void>> check_empty();

    const StorageId& id() const override { return id_; }
    const std::string& place() const override { return place_; }
    Task<Result<void>> check_mark() override;
    Task<Result<void>> change_id(StorageId id) override;
    Task<Result<bool>> used() override;
    Task<Result<bool>> claim_for_cluster(std::string cluster) override;
    Task<Result<void>> claim_for_server(std::string data_directory, bool is_new) override;
    void give_up_after(std::chrono::nanoseconds grace) override { bucket_.client().http().give_up_after(grace); }

    Task<Result<void>> create_document(std::string name, Bytes contents) override;
    Task<Result<Bytes>> read_document(std::string name) override;
    Task<Result<std::vector<std::string>>> list_documents(std::string folder) override;
    Task<Result<void>> remove_document(std::string name) override;

    Task<Result<std::unique_ptr<ObjectWriter>>> create(ObjectName name, Claim claim = Claim::kOrdinary) override;
    Task<Result<std::unique_ptr<ObjectWriter>>> replace(ObjectName name) override;
    Task<Result<void>> remove_unfinished() override;
    Task<Result<Bytes>> read(ObjectName name, std::uint64_t offset, std::size_t length) override;
    Task<Result<std::uint64_t>> size(ObjectName name) override;
    Task<Result<void>> remove(ObjectName name) override;
    Task<Result<std::vector<ObjectName>>> list(ContainerId container) override;
    bool keeps_removed_objects() const override { return bucket_.keeps_versions(); }
    bool is_short_of_space() const override { return runtime_.clock.now() < short_until_; }

private:
    friend class S3ObjectWriter;

    static constexpr std::size_t kLargeWriters = 8;
    // Bounds the memory of uploads: the parts that are being filled or sent.
    static constexpr std::size_t kParts = 16;

    struct Clearance {
        std::string free_name;
        MonotonicTime given_at;
    };

    S3Storage(Runtime runtime, std::unique_ptr<Client> client);

    // Runs `work`, which returns a Result, on a thread of `pool`. The caller's frame stays in place meanwhile.
    template <class F, class R = std::invoke_result_t<F&>>
    Task<R> on(ThreadPool& pool, F work) {
        const MonotonicTime last_start = runtime_.clock.now() + bucket_.client().options().max_wait;
        return run_blocking(pool, [this, last_start, work = std::move(work)]() mutable -> R {
            if (runtime_.clock.now() <= last_start) return work();
            return Error{ErrorCode::kUnavailable, place_ + " is too slow: earlier requests still wait for it"};
        });
    }

    // Every write and removal begins with this. It checks the mark, the claim, and that no object has `free_name`
    // unless that is empty, all side by side.
    Task<Result<Clearance>> clear(std::string free_name);
    // Runs `work` on a thread. Repeats the checks first if they have become old.
    Task<Result<void>> change(Clearance clearance, std::function<Result<void>()> work);
    void note_single_write(const std::string& name);

    // The functions below block.
    Result<StorageId> read_mark();
    Result<StorageId> read_or_make_mark(bool format);
    Result<void> verify_mark();
    Result<void> verify_empty();
    Result<void> run_check(std::size_t number, const std::string& free_name);
    // A missing object means something only if the storage is still there.
    template <class T>
    Result<T> explained(Result<T> result) {
        if (!result && result.error().is(ErrorCode::kNotFound)) MR_TRY_VOID(verify_mark());
        return result;
    }
    // The names at the top of the prefix, apart from the mark and what tools leave behind.
    Result<std::vector<std::string>> contents();

    const Runtime runtime_;
    Bucket bucket_;
    const std::string place_;
    StorageId id_{};
    std::unique_ptr<ServerClaim> claim_;  // set before the first write of a standalone server
    std::optional<Permits> large_writers_{std::in_place, kLargeWriters};
    std::shared_ptr<Permits> parts_ = std::make_shared<Permits>(kParts);
    // The buffers of sent parts, while any large writer exists. Fresh memory costs more time than filling it.
    std::weak_ptr<std::vector<ByteBuffer>> spare_parts_;
    // Objects that certainly have no open upload, which spares their removal a listing.
    std::set<std::string> without_upload_;
    std::atomic<std::size_t> abandoned_uploads_{0};  // those that no abort has ended yet
    MonotonicTime short_until_;
    // Separate threads keep slow uploads from delaying readers, and both from delaying the checks of the mark.
    // They are the last members, so that they end before anything that they use.
    ThreadPool reads_{"s3-read", 64};
    ThreadPool writes_{"s3-write", 3 * kParts};
    ThreadPool checks_{"s3-check", 8};
};

}  // namespace millrace::storage::s3
