// SPDX-License-Identifier: Apache-2.0
#include "segmentstore/storage/open/open_storage.h"

#include "segmentstore/storage/file/file_storage.h"
#include "segmentstore/storage/s3/s3_storage.h"

namespace millrace::storage {

namespace {

constexpr std::string_view kFileScheme = "file:";

Error with_mark_remedy(const Error& error) {
    return is_lost_mark(error) ? Error{error.code(), error.detail() + ". " + kMarkRemedy} : error;
}

}  // namespace

Result<void> check_place(std::string_view place) {
    if (place.starts_with(kFileScheme) && place.size() > kFileScheme.size()) return ok();
    if (!place.starts_with(s3::Place::kScheme)) {
        return Error{ErrorCode::kInvalidArgument, "it should be file:DIR or s3://BUCKET/PREFIX"};
    }
    MR_TRY_VOID(s3::Place::parse(place));
    return ok();
}

std::string directory_of_place(std::string_view place) {
    if (place.starts_with(s3::Place::kScheme)) return {};
    return std::string{place.starts_with(kFileScheme) ? place.substr(kFileScheme.size()) : place};
}

Task<Result<std::unique_ptr<LongTermStorage>>> open_storage(Runtime runtime, std::string place, IfMissing if_missing) {
    const bool may_lack_mark = if_missing == IfMissing::kOpenUnmarked;
    if (place.starts_with(s3::Place::kScheme)) {
        MR_CO_TRY(s3::Place parsed, s3::Place::parse(place));
        auto storage = co_await s3::S3Storage::open(runtime, std::move(parsed), if_missing == IfMissing::kFormat, {},
                                                    may_lack_mark);
        if (!storage) co_return with_mark_remedy(storage.error());
        co_return std::unique_ptr<LongTermStorage>{std::move(*storage)};
    }
    const std::string root = directory_of_place(place);
    auto storage = co_await FileStorage::open(runtime, root, may_lack_mark);
    if (!storage && storage.error().is(ErrorCode::kNotFound) && if_missing == IfMissing::kFormat) {
        MR_CO_TRY_VOID(co_await FileStorage::format(runtime, root));
        storage = co_await FileStorage::open(runtime, root);
    }
    if (!storage) co_return with_mark_remedy(storage.error());
    co_return std::unique_ptr<LongTermStorage>{std::move(*storage)};
}

Task<Result<void>> check_empty_prefix(Runtime runtime, std::string place) {
    MR_CO_TRY(s3::Place parsed, s3::Place::parse(place));
    MR_CO_TRY(const auto storage, co_await s3::S3Storage::open(runtime, std::move(parsed), false, {}, true));
    co_return co_await storage->check_empty();
}

void limit_uploads(LongTermStorage& storage, std::uint64_t bytes) {
    if (auto* const bucket = dynamic_cast<s3::S3Storage*>(&storage)) bucket->limit_uploads(bytes);
}

}  // namespace millrace::storage
