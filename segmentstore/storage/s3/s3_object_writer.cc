// SPDX-License-Identifier: Apache-2.0
#include "segmentstore/storage/s3/s3_object_writer.h"

#include <algorithm>

namespace millrace::storage::s3 {

S3ObjectWriter::~S3ObjectWriter() {
    return_spares();
    if (!upload_) return;
    // If this fails, the removal of the object aborts the upload.
    storage_.writes_.submit([&bucket = storage_.bucket_, upload = std::move(*upload_)] { (void)bucket.abort(upload); });
}

void S3ObjectWriter::return_spares() {
    storage_.spare_parts_ += parts_.size() - 1;
    parts_.resize(1);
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
    if (!permit_ && size_ + added > kSmallBytes) {
        permit_.emplace(co_await storage_.large_writers_->take());
        parts_.back().reserve(part_bytes);
    }
    for (const Bytes& piece : pieces) {
        for (ByteView rest = piece.view(); !rest.empty();) {
            // A full part waits for the next byte, so that the last part is never empty.
            if (parts_.back().size() == part_bytes) {
                if (parts_.size() < kPartsAtOnce && storage_.spare_parts_ > 0) {
                    --storage_.spare_parts_;
                    parts_.emplace_back().reserve(part_bytes);
                } else {
                    MR_CO_TRY_VOID(noted(co_await send_parts()));
                }
            }
            const ByteView taken = rest.first(std::min(rest.size(), part_bytes - parts_.back().size()));
            parts_.back().append(taken);
            size_ += taken.size();
            rest = rest.subspan(taken.size());
        }
    }
    co_return ok();
}

Task<Result<void>> S3ObjectWriter::send_parts() {
    Bucket& bucket = storage_.bucket_;
    if (!upload_) {
        MR_CO_TRY(upload_, co_await storage_.on(storage_.writes_, [&] { return bucket.begin_upload(name_); }));
    }
    std::vector<OneShot<Result<std::string>>> sent(parts_.size());
    for (std::size_t index = 0; index < parts_.size(); ++index) {
        spawn(storage_.runtime_.executor, [&, index, number = etags_.size() + index + 1]() -> Task<void> {
            sent[index].set(co_await storage_.on(
                storage_.writes_, [&] { return bucket.put_part(*upload_, number, parts_[index].view()); }));
        });
    }
    // Wait for all of them, even after a failure, because they use the buffers.
    Result<void> outcome = ok();
    for (auto& part : sent) {
        Result<std::string> etag = co_await part.wait();
        if (etag) etags_.push_back(std::move(*etag));
        if (!etag && outcome) outcome = std::move(etag).error();
    }
    return_spares();
    parts_.back().clear();
    co_return outcome;
}

Task<Result<void>> S3ObjectWriter::finish() {
    if (upload_ || parts_.size() > 1) MR_CO_TRY_VOID(noted(co_await send_parts()));
    MR_CO_TRY_VOID(noted(co_await storage_.on(storage_.writes_, [this]() -> Result<void> {
        MR_TRY_VOID(storage_.may_change());
        return upload_ ? storage_.bucket_.complete(*upload_, etags_)
                       : storage_.bucket_.create(name_, parts_.back().view(), &repeated_);
    })));
    upload_.reset();
    parts_.back() = ByteBuffer{};
    permit_.reset();
    co_return ok();
}

}  // namespace millrace::storage::s3
