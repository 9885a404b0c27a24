// SPDX-License-Identifier: Apache-2.0
//
// The files of a storage directory that are not objects: documents, and a cluster's claim.
#include <algorithm>

#include "common/base/text.h"
#include "segmentstore/storage/file/file_storage.h"

namespace millrace::storage {

namespace {

Task<Result<Bytes>> read_small_file(Disk& disk, std::string path) {
    MR_CO_TRY(const auto file, co_await disk.open(path, OpenOptions{}));
    MR_CO_TRY(const std::uint64_t size, co_await file->size());
    if (size > LongTermStorage::kMaxDocumentBytes) co_return Error{ErrorCode::kCorrupt, path + " is too large"};
    auto bytes = std::make_shared<ByteBuffer>();
    bytes->resize(size);
    MR_CO_TRY(const std::size_t count, co_await file->read_at(0, bytes->mutable_view()));
    const ByteView view = bytes->view().first(count);
    co_return Bytes{std::move(bytes), view};
}

Task<Result<void>> write_new_file(Disk& disk, std::string path, ByteView contents) {
    MR_CO_TRY(const auto file, co_await disk.open(path, {.mode = OpenMode::kCreateNew}));
    co_return co_await file->write_and_sync(0, contents);
}

Task<Result<void>> require_absent(Disk& disk, std::string path) {
    const auto file = co_await disk.open(path, OpenOptions{});
    if (file) co_return Error{ErrorCode::kAlreadyExists, path + " exists already"};
    if (!file.error().is(ErrorCode::kNotFound)) co_return file.error();
    co_return ok();
}

std::string folder_of(const std::string& path) { return path.substr(0, path.rfind('/')); }

}  // namespace

Task<Result<bool>> FileStorage::claim_for_cluster(std::string cluster) {
    Disk& disk = runtime_.remote_disk;
    const std::string path = root_ + "/CLUSTER";
    const std::string mine = cluster + "\n";
    MR_CO_TRY(const std::vector<std::string> names, co_await disk.list(root_));
    // Look for objects, documents, or a standalone server's OWNER file.
    const bool taken = std::any_of(names.begin(), names.end(), [](const std::string& name) {
        return name == "OWNER" || name == "meta" || (name.size() == 8 && parse_hex_digits(name));
    });
    if (taken) co_return false;
    MR_CO_TRY(const bool claimed, co_await used());
    if (claimed) {
        const Result<Bytes> found = co_await read_small_file(disk, path);
        co_return found&& as_text(found->view()) == mine;
    }
    MR_CO_TRY_VOID(co_await write_new_file(disk, path, as_bytes(mine)));
    MR_CO_TRY_VOID(co_await disk.sync_directory(root_));
    co_return true;
}

Task<Result<void>> FileStorage::create_document(std::string name, Bytes contents) {
    MR_CO_TRY_VOID(check_document_name(name));
    if (contents.size() > kMaxDocumentBytes)
        co_return Error{ErrorCode::kTooLarge, "document " + name + " is too large"};
    MR_CO_TRY_VOID(co_await check_mark());
    Disk& disk = runtime_.remote_disk;
    const std::string path = root_ + "/meta/" + name;
    // Each writer has a file of its own, so that two of them cannot mix their bytes.
    const std::string unfinished = path + "." + std::to_string(runtime_.random.next()) + ".tmp";
    MR_CO_TRY_VOID(co_await disk.create_directories(folder_of(path)));
    Result<void> written = co_await write_new_file(disk, unfinished, contents.view());
    if (written) written = co_await require_absent(disk, path);
    if (!written) {
        (void)co_await disk.remove(unfinished);
        co_return written;
    }
    written = co_await disk.rename(unfinished, path);
    if (written) written = co_await disk.sync_directory(folder_of(path));
    if (!written) co_return std::move(written).error().with_unknown_fate();
    co_return ok();
}

Task<Result<Bytes>> FileStorage::read_document(std::string name) {
    MR_CO_TRY_VOID(check_document_name(name));
    Result<Bytes> contents = co_await read_small_file(runtime_.remote_disk, root_ + "/meta/" + name);
    if (!contents) co_return co_await explain(std::move(contents).error());
    co_return contents;
}

Task<Result<std::vector<std::string>>> FileStorage::list_documents(std::string folder) {
    if (!folder.empty()) MR_CO_TRY_VOID(check_document_name(folder));
    MR_CO_TRY_VOID(co_await check_mark());
    auto names = co_await runtime_.remote_disk.list(root_ + (folder.empty() ? "/meta" : "/meta/" + folder));
    if (!names && names.error().is(ErrorCode::kNotFound)) co_return std::vector<std::string>{};
    if (names) std::erase_if(*names, [](const std::string& name) { return !check_document_name(name); });
    co_return names;
}

Task<Result<void>> FileStorage::remove_document(std::string name) {
    MR_CO_TRY_VOID(check_document_name(name));
    MR_CO_TRY_VOID(co_await check_mark());
    const std::string path = root_ + "/meta/" + name;
    Result<void> removed = co_await runtime_.remote_disk.remove(path);
    if (removed || removed.error().is(ErrorCode::kNotFound)) {
        removed = co_await runtime_.remote_disk.sync_directory(folder_of(path));
    }
    if (!removed && !removed.error().is(ErrorCode::kNotFound)) co_return removed;
    co_return ok();
}

}  // namespace millrace::storage
