// SPDX-License-Identifier: Apache-2.0
#include "segmentstore/storage/s3/s3_object_writer.h"

#include <algorithm>
#include <atomic>
#include <mutex>
#include <utility>

namespace millrace::storage::s3 {

// The upload, as the threads that send its parts share it. The first of them begins it. The last one aborts an
// abandoned upload, because a part that arrives after the abort may stay.
class S3ObjectWriter::SharedUpload {
public:
    SharedUpload(S3Storage& storage, std::string name) : storage_{storage}, name_{std::move(name)} {}
    // If this fails, the removal of the object aborts the upload.
    ~SharedUpload() {
        if (is_abandoned_ && (!upload_ || (upload_->ok() && storage_.bucket_.abort(**upload_))))
            --storage_.abandoned_uploads_;
    }

    void abandon() {
        ++storage_.abandoned_uploads_;
        is_abandoned_ = true;
    }
    Result<std::string> put_part(std::size_t number, ByteView contents) {
        if (is_abandoned_) return Error{ErrorCode::kCancelled, "the upload was abandoned"};
        MR_TRY(const Upload upload, begun());
        return storage_.bucket_.put_part(upload, number, contents);
    }
    Result<void> complete(const std::vector<std::string>& etags, bool replaces) {
        MR_TRY(const Upload upload, begun());
        return storage_.bucket_.complete(upload, etags, replaces);
    }

private:
    Result<Upload> begun() {
        const std::lock_guard lock{mutex_};
        if (!upload_) upload_.emplace(storage_.bucket_.begin_upload(name_));
        return *upload_;
    }

    S3Storage& storage_;
    const std::string name_;
    std::atomic<bool> is_abandoned_{false};
    std::mutex mutex_;
    std::optional<Result<Upload>> upload_;
};

S3ObjectWriter::~S3ObjectWriter() {
    if (!upload_) return;
    upload_->abandon();
    storage_.writes_.submit([upload = std::move(upload_)]() mutable { upload.reset(); });
}

Result<void> S3ObjectWriter::noted(Result<void> result) {
    if (!result && result.error().is(ErrorCode::kNoSpace))
        storage_.short_until_ = storage_.runtime_.clock.now() + ObjectStorage::kShortAfterRefusal;
    return result;
}

Task<Result<void>> S3ObjectWriter::append(std::vector<Bytes> pieces) {
    const std::size_t part_bytes = storage_.bucket_.client().options().part_bytes;
    std::uint64_t added = 0;
    for (const Bytes& piece : pieces) added += piece.size();
    if (added > ObjectStorage::kMaxObjectBytes - size_) {
        co_return Error{ErrorCode::kTooLarge, "object " + name_ + " would have more than " +
                                                  std::to_string(ObjectStorage::kMaxObjectBytes) + " bytes"};
    }
    if (!writer_permit_ && size_ + added > kSmallBytes) {
        writer_permit_.emplace(co_await storage_.large_writers_->take());
        co_await begin_part();
    }
    for (const Bytes& piece : pieces) {
        for (ByteView rest = piece.view(); !rest.empty();) {
            // A full part waits for the next byte, so that the last part is never empty.
            if (part_.size() == part_bytes) {
                send_part();
                co_await begin_part();
            }
            if (progress_->error) co_return noted(*progress_->error);
            const ByteView taken = rest.first(std::min(rest.size(), part_bytes - part_.size()));
            part_.append(taken);
            size_ += taken.size();
            rest = rest.subspan(taken.size());
        }
    }
    co_return ok();
}

Task<void> S3ObjectWriter::begin_part() {
    part_permit_.emplace(co_await progress_->memory->take());
    auto& spare = progress_->spare;
    spare = storage_.spare_parts_.lock();
    if (!spare) storage_.spare_parts_ = spare = std::make_shared<std::vector<ByteBuffer>>();
    if (!spare->empty()) {
        spare->back().append(part_.view());
        part_ = std::move(spare->back());
        spare->pop_back();
    }
    part_.reserve(storage_.bucket_.client().options().part_bytes);
}

void S3ObjectWriter::send_part() {
    if (!upload_) upload_ = std::make_shared<SharedUpload>(storage_, name_);
    progress_->sending.push_back(std::move(*part_permit_));
    part_permit_.reset();
    progress_->etags.emplace_back();
    storage_.writes_.submit([executor = storage_.runtime_.executor, upload = upload_, progress = progress_,
                             number = progress_->etags.size(), part = std::exchange(part_, {})]() mutable {
        Result<std::string> etag = upload->put_part(number, part.view());
        part.clear();
        post(executor,
             [progress = std::move(progress), number, etag = std::move(etag), part = std::move(part)]() mutable {
                 progress->spare->push_back(std::move(part));
                 if (etag) progress->etags[number - 1] = *etag;
                 if (!etag && !progress->error) progress->error = etag.error();
                 progress->sending.pop_front();
                 progress->changed.notify_all();
             });
        upload.reset();
    });
}

Task<Result<void>> S3ObjectWriter::finish() {
    if (upload_) send_part();
    const Result<S3Storage::Clearance> clearance = co_await storage_.clear(replaces_ ? "" : name_);
    if (!clearance) co_return noted(clearance.error());
    while (!progress_->sending.empty()) co_await progress_->changed.wait();
    if (progress_->error) co_return noted(*progress_->error);
    MR_CO_TRY_VOID(noted(co_await storage_.change(*clearance, [this] {
        if (upload_) return upload_->complete(progress_->etags, replaces_);
        return replaces_ ? storage_.bucket_.overwrite(name_, part_.view())
                         : storage_.bucket_.create_absent(name_, part_.view(), &repeated_);
    })));
    if (!upload_) storage_.note_single_write(name_);
    upload_.reset();
    part_ = ByteBuffer{};
    part_permit_.reset();
    writer_permit_.reset();
    co_return ok();
}

}  // namespace millrace::storage::s3
