// SPDX-License-Identifier: Apache-2.0
#include "segmentstore/store/store_format.h"

#include <algorithm>

#include "common/base/binary.h"
#include "common/base/crc32c.h"
#include "common/base/error_reasons.h"
#include "common/runtime/fresh_directory.h"
#include "segmentstore/storage/history/history_folder.h"
#include "segmentstore/store/store_moved.h"

namespace millrace::segmentstore {

namespace {

constexpr std::string_view kFormatMagic = "mr-store";
constexpr std::size_t kFormatBytes = 8 + 4 + 4 + 16 + 16 + 4;
// The format version that did not yet record the journal.
constexpr std::uint32_t kFormatWithoutJournal = 2;
// The format of a directory that was imported into a cluster. Earlier programs refuse it as a newer one.
constexpr std::uint32_t kFormatMoved = 4;
constexpr const char* kFormatName = "segmentstore.format";

// Empty when there is no such file.
Task<Result<ByteBuffer>> read_whole(Disk& disk, std::string path) {
    auto file = co_await disk.open(path, {OpenMode::kReadOnly, false});
    if (!file && file.error().is(ErrorCode::kNotFound)) co_return ByteBuffer{};
    if (!file) co_return std::move(file).error();
    ByteBuffer bytes;
    bytes.resize(kFormatBytes + 1);  // one more, to notice a longer file
    MR_CO_TRY(const std::size_t count, co_await file.value()->read_at(0, bytes.mutable_view()));
    bytes.resize(count);
    co_return bytes;
}

ByteBuffer encode_as(std::uint32_t version, const StoreFormat& format) {
    ByteBuffer bytes;
    LittleEndianWriter out{bytes};
    out.bytes(as_bytes(kFormatMagic));
    out.u32(version);
    out.u32(format.containers);
    out.bytes(format.storage);
    out.bytes(format.journal.value_or(log::StoreUuid{}));
    out.u32(crc32c(bytes.view()));
    return bytes;
}

// The cluster's id takes the place of the journal's.
std::optional<MovedStore> decode_moved(ByteView bytes) {
    LittleEndianReader in{bytes};
    in.bytes(kFormatMagic.size() + 4);
    const std::uint32_t containers = in.u32();
    MovedStore moved;
    std::ranges::copy(in.bytes(moved.storage.size()), moved.storage.begin());
    std::ranges::copy(in.bytes(moved.cluster.size()), moved.cluster.begin());
    if (!std::ranges::equal(encode_as(kFormatMoved, {containers, moved.storage, moved.cluster}), bytes)) return {};
    return moved;
}

}  // namespace

ByteBuffer encode_store_format(const StoreFormat& format) {
    return encode_as(std::max(format.version, kFormatWithoutJournal + 1), format);
}

Result<StoreFormat> decode_store_format(ByteView bytes) {
    LittleEndianReader in{bytes};
    const ByteView magic = in.bytes(kFormatMagic.size());
    const std::uint32_t version = in.u32();
    StoreFormat format;
    format.version = version;
    format.containers = in.u32();
    const ByteView storage = in.bytes(format.storage.size());
    log::StoreUuid journal{};
    const ByteView journal_bytes = in.bytes(version == kFormatWithoutJournal ? 0 : journal.size());
    const std::size_t checked = bytes.size() - in.remaining();
    const std::uint32_t checksum = in.u32();
    if (as_text(magic) != kFormatMagic) {
        return Error{ErrorCode::kCorrupt, "it is not a format file of a segment store"};
    }
    if (decode_moved(bytes)) {
        return Error{ErrorCode::kUnsupported,
                     "'millrace cluster import' has moved this directory's data into a cluster. Use that cluster"};
    }
    if (version > kStoreFormat) {
        return Error{ErrorCode::kUnsupported, std::string{kNewerVersionWrote} + "it (format " +
                                                  std::to_string(version) + ", this version knows up to " +
                                                  std::to_string(kStoreFormat) + ")"};
    }
    if (in.failed() || in.remaining() > 0 || checksum != crc32c(bytes.first(checked)) ||
        version < kFormatWithoutJournal || version == kFormatMoved || format.containers == 0) {
        return Error{ErrorCode::kCorrupt, "its checksum does not match its contents"};
    }
    std::copy(storage.begin(), storage.end(), format.storage.begin());
    std::copy(journal_bytes.begin(), journal_bytes.end(), journal.begin());
    if (journal != log::StoreUuid{}) format.journal = journal;
    return format;
}

namespace {

// Creates the storage for an unformatted directory, or opens the one that an interrupted start created.
Task<Result<std::unique_ptr<storage::LongTermStorage>>> new_storage(Runtime runtime, std::string root) {
    MR_CO_TRY(auto storage, co_await storage::open_storage(runtime, root, storage::IfMissing::kFormat));
    MR_CO_TRY(const bool used, co_await storage->used());
    if (used) {
        storage::HistoryFolder history{*storage};
        const std::string user = co_await history.last_writer();
        co_return Error{ErrorCode::kFailedPrecondition,
                        "'" + root + "' is the long-term storage of another store: give each its own " +
                            (storage::directory_of_place(root).empty() ? "prefix" : "directory") +
                            (user.empty() ? "" : "; " + user + " has used it last")};
    }
    co_return std::move(storage);
}

}  // namespace

Task<Result<StoreFormat>> read_store_format(Runtime runtime, std::string directory) {
    const std::string path = directory + "/" + kFormatName;
    MR_CO_TRY(const ByteBuffer bytes, co_await read_whole(runtime.disk, path));
    if (bytes.empty()) co_return Error{ErrorCode::kNotFound, "'" + path + "' is missing or empty"};
    auto format = decode_store_format(bytes.view());
    if (!format) co_return std::move(format).error().while_doing("format file '" + path + "'");
    co_return std::move(format);
}

Task<Result<void>> write_store_format(Runtime runtime, std::string directory, StoreFormat format) {
    return runtime.disk.replace_file(std::move(directory) + "/" + kFormatName, ".new", encode_store_format(format));
}

Task<Result<std::optional<MovedStore>>> read_store_moved(Runtime runtime, std::string directory) {
    MR_CO_TRY(const ByteBuffer bytes, co_await read_whole(runtime.disk, directory + "/" + kFormatName));
    co_return decode_moved(bytes.view());
}

Task<Result<void>> mark_store_moved(Runtime runtime, std::string directory, MovedStore moved) {
    MR_CO_TRY(const StoreFormat format, co_await read_store_format(runtime, directory));
    const std::string path = directory + "/" + kFormatName;
    MR_CO_TRY_VOID(co_await runtime.disk.replace_file(path + ".before-import", ".new", encode_store_format(format)));
    co_return co_await runtime.disk.replace_file(
        path, ".new", encode_as(kFormatMoved, {format.containers, moved.storage, moved.cluster}));
}

Task<Result<OpenedStore>> open_store(Runtime runtime, std::string directory, std::string storage_root,
                                     std::uint32_t containers) {
    const std::string path = directory + "/" + kFormatName;
    MR_CO_TRY(const ByteBuffer bytes, co_await read_whole(runtime.disk, path));
    if (!bytes.empty()) {
        auto format = decode_store_format(bytes.view());
        if (!format) co_return std::move(format).error().while_doing("format file '" + path + "'");
        if (format->containers != containers) {
            co_return Error{ErrorCode::kFailedPrecondition,
                            "'" + directory + "' was formatted with " + std::to_string(format->containers) +
                                " containers, which cannot change; it was opened with " + std::to_string(containers)};
        }
        auto opened = co_await storage::open_storage(runtime, storage_root);
        if (!opened && opened.error().is(ErrorCode::kNotFound)) {
            co_return Error{ErrorCode::kNotFound,
                            opened.error().detail() + ". If the storage is elsewhere, name it with --storage"};
        }
        MR_CO_TRY(auto storage, std::move(opened));
        if (storage->id() != format->storage) {
            co_return Error{
                ErrorCode::kFailedPrecondition,
                "'" + storage_root + "' is the long-term storage of another store, not of '" + directory + "'"};
        }
        MR_CO_TRY_VOID(co_await storage->claim_for_server(directory, false));
        co_return OpenedStore{*format, std::move(storage)};
    }
    auto journal = co_await runtime.disk.list(directory + "/journal");
    if (!journal && !journal.error().is(ErrorCode::kNotFound)) co_return std::move(journal).error();
    if (journal && !is_fresh(*journal)) {
        co_return Error{ErrorCode::kCorrupt, "'" + directory + "' has a journal but no '" + kFormatName +
                                                 "': restore that file, or use another directory"};
    }
    MR_CO_TRY(auto storage, co_await new_storage(runtime, storage_root));
    MR_CO_TRY_VOID(co_await storage->claim_for_server(directory, true));
    const StoreFormat format{containers, storage->id(), std::nullopt};
    MR_CO_TRY_VOID(co_await write_store_format(runtime, directory, format));
    co_return OpenedStore{format, std::move(storage)};
}

}  // namespace millrace::segmentstore
