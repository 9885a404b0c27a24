// SPDX-License-Identifier: Apache-2.0
#include "segmentstore/storage/history/history_file.h"

namespace millrace::storage {

namespace {

class HistoryFile final : public HistoryKeeper {
public:
    HistoryFile(Disk& disk, std::string directory) : disk_{disk}, path_{std::move(directory) + "/storage-history"} {}

    bool is_shared() const override { return false; }

    Task<Result<StoredHistory>> read() override {
        auto file = co_await disk_.open(path_, OpenOptions{});
        if (!file && file.error().is(ErrorCode::kNotFound)) co_return StoredHistory{};
        if (!file) co_return std::move(file).error();
        ByteBuffer bytes;
        bytes.resize(kBytesMax);
        MR_CO_TRY(const std::size_t count, co_await (*file)->read_at(0, bytes.mutable_view()));
        Result<HistoryRecord> record = decode_history_record(bytes.view().first(count));
        if (record) co_return StoredHistory{std::move(*record), 0};
        const Error& error = record.error();
        const char* const remedy = ". Remove this file, and the folder meta/history in long-term storage";
        co_return Error{error.code(), "cannot use '" + path_ + "': " + error.detail() +
                                          (error.is(ErrorCode::kCorrupt) ? remedy : "")};
    }

    Task<Result<std::int64_t>> write(StoredHistory stored) override {
        MR_CO_TRY_VOID(co_await disk_.replace_file(path_, ".new", encode_history_record(stored.record)));
        co_return std::int64_t{0};
    }

private:
    // Full lists take 10 KiB.
    static constexpr std::size_t kBytesMax = 32 * 1024;

    Disk& disk_;
    const std::string path_;
};

}  // namespace

std::unique_ptr<HistoryKeeper> keep_history_in_file(Disk& disk, std::string directory) {
    return std::make_unique<HistoryFile>(disk, std::move(directory));
}

}  // namespace millrace::storage
