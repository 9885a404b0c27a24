// SPDX-License-Identifier: Apache-2.0
#include "segmentstore/storage/file/file_storage.h"

#include <algorithm>

#include "common/base/text.h"
#include "common/runtime/fresh_directory.h"
#include "segmentstore/storage/file/file_object_writer.h"

namespace millrace::storage {

namespace {

constexpr std::size_t kMarkBytesMax = 4096;
// The servers' ownership file (server/os/storage_lock.h).
constexpr std::string_view kOwnerName = "OWNER";
// The storage rechecks free space after ordinary objects have written at most this much.
constexpr std::uint64_t kBudgetMax = 256ull * 1024 * 1024;

std::string mark_path(const std::string& root) { return root + "/STORAGE"; }

Task<Result<StorageId>> read_mark(Disk& disk, std::string root) {
    const std::string path = mark_path(root);
    MR_CO_TRY(auto file, co_await disk.open(path, OpenOptions{}));
    ByteBuffer bytes;
    bytes.resize(kMarkBytesMax);
    MR_CO_TRY(const std::size_t count, co_await file->read_at(0, bytes.mutable_view()));
    Result<StorageId> id = decode_storage_mark(bytes.view().first(count));
    if (!id) co_return std::move(id).error().while_doing(path);
    co_return id;
}

Task<Result<void>> write_mark(Disk& disk, const std::string& root, const StorageId& id) {
    return disk.replace_file(mark_path(root), ".tmp", encode_storage_mark(id));
}

}  // namespace

Task<Result<StorageId>> FileStorage::format(Runtime runtime, std::string root) {
    MR_CO_TRY_VOID(co_await runtime.remote_disk.create_directories(root));
    MR_CO_TRY(const auto names, co_await runtime.remote_disk.list(root));
    const std::string unfinished = mark_path("") + ".tmp";
    for (const std::string& name : names) {
        if ("/" + name == unfinished || left_by_file_system(name)) continue;
        co_return Error{ErrorCode::kFailedPrecondition, "'" + root + "' cannot become a storage directory: it has '" +
                                                            name + "' in it, and must be empty"};
    }
    StorageId id;
    runtime.random.fill(id);
    MR_CO_TRY_VOID(co_await write_mark(runtime.remote_disk, root, id));
    co_return id;
}

Task<Result<void>> FileStorage::change_id(StorageId id) {
    MR_CO_TRY_VOID(co_await check_mark());
    Result<void> written = co_await write_mark(runtime_.remote_disk, root_, id);
    if (!written) co_return std::move(written).error().with_unknown_fate();
    id_ = id;
    co_return ok();
}

Task<Result<std::unique_ptr<FileStorage>>> FileStorage::open(Runtime runtime, std::string root, bool may_lack_mark) {
    Result<StorageId> id = co_await read_mark(runtime.remote_disk, root);
    if (may_lack_mark && is_lost_mark(id)) id = kUnmarked;
    if (!id) co_return std::move(id).error().while_doing("open the long-term storage in '" + root + "'");
    co_return std::unique_ptr<FileStorage>{new FileStorage{runtime, std::move(root), *id}};
}

Task<Result<bool>> FileStorage::used() {
    MR_CO_TRY(const auto names, co_await runtime_.remote_disk.list(root_));
    co_return std::any_of(names.begin(), names.end(), [&](const std::string& name) {
        const std::string path = root_ + "/" + name;
        return path != mark_path(root_) && path != mark_path(root_) + ".tmp" && name != kReserveName &&
               name != kOwnerName && !left_by_file_system(name);
    });
}

Task<void> FileStorage::keep_space(std::uint64_t reserve, std::uint64_t keep_free, std::uint64_t leave_free) {
    co_await reserve_.fit(reserve, leave_free);
    const Result<DiskSpace> space = co_await runtime_.remote_disk.space(root_);
    keep_free_ = space ? std::min(keep_free, space->total / 16) : keep_free;
    co_await check_free_space();
}

// Checks the mark first, so that it never fills an empty mount point.
Task<void> FileStorage::fill_reserve() {
    if (!reserve_.whole()) {
        if (!co_await check_mark()) co_return;
    }
    co_await reserve_.fill();
}

Task<void> FileStorage::check_free_space() {
    co_await fill_reserve();
    // Do not report an unreachable storage as full.
    const Result<DiskSpace> space = co_await runtime_.remote_disk.space(root_);
    free_ = space ? space->free : UINT64_MAX;
}

// A node writes each change of this text to ZooKeeper, which may share the disk. So it has no figure for the free
// space.
Error FileStorage::no_space() const {
    return {ErrorCode::kNoSpace,
            "the disk of '" + root_ + "' is full; free some space, or truncate and delete streams"};
}

std::string FileStorage::lack_of_space() const { return free_ < keep_free_ ? no_space().detail() : std::string{}; }

std::uint64_t FileStorage::room_to_reclaim() const {
    const std::uint64_t reserve = reserve_.bytes();
    if (reserve == 0) return kMaxObjectBytes;
    return reserve_left_by(Claim::kMakesRoom, reserve) - reserve_left_by(Claim::kReclaims, reserve);
}

Task<Result<void>> FileStorage::admit(Claim claim, std::uint64_t bytes) {
    // The space that compaction frees must return to its part of the reserve before a window takes it.
    if (claim == Claim::kMakesRoom && reserve_.held() < reserve_left_by(claim, reserve_.bytes()))
        co_await fill_reserve();
    if (claim != Claim::kOrdinary) {
        if (!co_await reserve_.is_tight(bytes)) co_return ok();
        (void)co_await make_space(ErrorCode::kNoSpace, claim, bytes);
        // A reserve that has reached its limit may have given only a part.
        if (reserve_.held() > reserve_left_by(claim, reserve_.bytes()) || claim == Claim::kProves) co_return ok();
        co_return no_space();
    }
    if (budget_ < bytes) {
        co_await check_free_space();
        if (free_ < keep_free_ + bytes) {
            short_until_ = runtime_.clock.now() + kShortAfterRefusal;
            co_return no_space();
        }
        budget_ = std::max(bytes, std::min(kBudgetMax, (free_ - keep_free_) / 2));
    }
    budget_ -= bytes;
    co_return ok();
}

Task<bool> FileStorage::make_space(ErrorCode error, Claim claim, std::uint64_t bytes) {
    if (error != ErrorCode::kNoSpace) co_return false;
    short_until_ = runtime_.clock.now() + kShortAfterRefusal;
    if (claim == Claim::kOrdinary) co_return false;
    co_return co_await reserve_.give(bytes, reserve_left_by(claim, reserve_.bytes()));
}

Task<Result<void>> FileStorage::check_mark() {
    const Result<StorageId> id = co_await read_mark(runtime_.remote_disk, root_);
    if (id ? *id == id_ : id_ == kUnmarked && is_lost_mark(id)) co_return ok();
    co_return Error{ErrorCode::kUnavailable, "'" + root_ + "' is not this store's long-term storage any more" +
                                                 (id ? ": another one is there" : ": " + id.error().to_string()) +
                                                 "; is it mounted?"};
}

Task<Error> FileStorage::explain(Error error) {
    if (error.is(ErrorCode::kClosed)) co_return error;
    Result<void> mark = co_await check_mark();
    if (!mark) co_return std::move(mark).error();
    co_return error;
}

std::string FileStorage::directory_of(ObjectName name) const {
    const std::string path = path_of(name);
    return path.substr(0, path.rfind('/'));
}

Task<Result<std::unique_ptr<ObjectWriter>>> FileStorage::create(ObjectName name, Claim claim) {
    return begin_object(name, claim, false);
}

Task<Result<std::unique_ptr<ObjectWriter>>> FileStorage::replace(ObjectName name) {
    return begin_object(name, Claim::kOrdinary, true);
}

Task<Result<std::unique_ptr<ObjectWriter>>> FileStorage::begin_object(ObjectName name, Claim claim, bool replaces) {
    const std::string directory = directory_of(name);
    // Check the mark first: if the mount is missing, creating directories would hide that.
    MR_CO_TRY_VOID(co_await check_mark());
    if (!directories_.contains(directory)) {
        Result<void> made = co_await runtime_.remote_disk.create_directories(directory);
        while (!made) {
            if (!co_await make_space(made.error().code(), claim, kNameBytes)) break;
            made = co_await runtime_.remote_disk.create_directories(directory);
        }
        MR_CO_TRY_VOID(made);
        directories_.insert(directory);
    }
    const std::string path = path_of(name);
    if (spoilt_.contains(name)) co_return Error{ErrorCode::kAlreadyExists, path + " has an unfinished file"};
    const auto taken = co_await runtime_.remote_disk.open(path, OpenOptions{});
    if (taken && !replaces) co_return Error{ErrorCode::kAlreadyExists, path + " exists already"};
    if (!taken && !taken.error().is(ErrorCode::kNotFound)) co_return taken.error();
    const OpenOptions anew{.mode = OpenMode::kCreate, .direct = true};
    auto file = co_await runtime_.remote_disk.open(FileObjectWriter::unfinished(path), anew);
    while (!file) {
        if (!co_await make_space(file.error().code(), claim, kNameBytes)) break;
        file = co_await runtime_.remote_disk.open(FileObjectWriter::unfinished(path), anew);
    }
    if (!file) {
        directories_.erase(directory);  // it may have been removed
        co_return std::move(file).error();
    }
    // Discard any data that an earlier attempt left under this name.
    if (Result<void> emptied = co_await (*file)->truncate(0); !emptied) {
        spoilt_.insert(name);
        co_return std::move(emptied).error();
    }
    co_return std::make_unique<FileObjectWriter>(*this, name, claim, std::move(*file), replaces);
}

// Unfinished files lie in <container>/<epoch> and in meta/<folder>.
Task<Result<void>> FileStorage::remove_unfinished() {
    MR_CO_TRY_VOID(co_await check_mark());
    Disk& disk = runtime_.remote_disk;
    MR_CO_TRY(const std::vector<std::string> tops, co_await disk.list(root_));
    for (const std::string& top : tops) {
        if (top != "meta" && (top.size() != 8 || !parse_hex_digits(top))) continue;
        MR_CO_TRY(const std::vector<std::string> folders, co_await disk.list(root_ + "/" + top));
        for (const std::string& folder : folders) {
            if (!check_document_name(folder)) continue;  // not ours, such as a file manager's .DS_Store
            const std::string directory = root_ + "/" + top + "/" + folder;
            MR_CO_TRY(std::vector<std::string> names, co_await disk.list(directory));
            std::erase_if(names, [](const std::string& name) { return !name.ends_with(".tmp"); });
            for (const std::string& name : names) MR_CO_TRY_VOID(co_await disk.remove(directory + "/" + name));
            if (!names.empty()) MR_CO_TRY_VOID(co_await disk.sync_directory(directory));
        }
    }
    co_return ok();
}

Task<Result<std::unique_ptr<File>>> FileStorage::open_object(ObjectName name) {
    auto file = co_await runtime_.remote_disk.open(path_of(name), {.mode = OpenMode::kReadOnly, .direct = true});
    if (!file) co_return co_await explain(std::move(file).error());
    co_return std::move(file);
}

Task<Result<Bytes>> FileStorage::read(ObjectName name, std::uint64_t offset, std::size_t length) {
    // Take the permit first, so that waiting reads hold no file or buffer.
    const Permits::Permit permit = co_await reads_.take();
    MR_CO_TRY(auto file, co_await open_object(name));
    const std::uint64_t begin = offset - offset % kDirectAlignment;
    const std::size_t lead = static_cast<std::size_t>(offset - begin);
    auto buffer = std::make_shared<AlignedBuffer>(lead + length);
    const Result<std::size_t> got = co_await file->read_at(begin, buffer->mutable_view());
    if (!got) co_return co_await explain(got.error());
    if (*got <= lead) co_return Bytes{};
    const ByteView view = buffer->view().subspan(lead, std::min(length, *got - lead));
    co_return Bytes{std::move(buffer), view};
}

Task<Result<std::uint64_t>> FileStorage::size(ObjectName name) {
    MR_CO_TRY(auto file, co_await open_object(name));
    co_return co_await file->size();
}

Task<Result<void>> FileStorage::remove(ObjectName name) {
    // Otherwise one removal could take the directory away before another has synced it.
    const Permits::Permit turn = co_await removing_.try_emplace(name.container, 1).first->second.take();
    MR_CO_TRY_VOID(co_await check_mark());
    const std::string path = path_of(name);
    // Also remove any unfinished file.
    for (const std::string& file : {path, FileObjectWriter::unfinished(path)}) {
        Result<void> removed = co_await runtime_.remote_disk.remove(file);
        if (!removed && !removed.error().is(ErrorCode::kNotFound)) co_return removed;
    }
    spoilt_.erase(name);
    // The caller forgets the object now; it must not come back after a power cut.
    const std::string directory = directory_of(name);
    Result<void> synced = co_await runtime_.remote_disk.sync_directory(directory);
    if (!synced && !synced.error().is(ErrorCode::kNotFound)) co_return synced;
    // Every takeover starts an epoch, so the directories of past epochs must go. Removing one fails unless it is empty.
    const auto next = directories_.upper_bound(directory);
    const bool has_later_epoch =
        next != directories_.end() && next->starts_with(directory.substr(0, directory.rfind('/') + 1));
    if (has_later_epoch) directories_.erase(directory);
    if (!directories_.contains(directory)) (void)co_await runtime_.remote_disk.remove(directory);
    co_await fill_reserve();
    co_return ok();
}

Task<Result<std::vector<ObjectName>>> FileStorage::list(ContainerId container) {
    MR_CO_TRY_VOID(co_await check_mark());
    std::vector<ObjectName> objects;
    const std::string first = ObjectName{container, OwnerEpoch{}, 0}.to_string();
    const std::string number = first.substr(0, first.find('/'));
    const auto epochs = co_await runtime_.remote_disk.list(root_ + "/" + number);
    if (!epochs && epochs.error().is(ErrorCode::kNotFound)) co_return objects;
    if (!epochs) co_return epochs.error();
    for (const std::string& epoch : *epochs) {
        if (!ObjectName::parse(number + "/" + epoch + first.substr(first.rfind('/')))) continue;  // not ours
        const auto names = co_await runtime_.remote_disk.list(root_ + "/" + number + "/" + epoch);
        if (!names && names.error().is(ErrorCode::kNotFound)) continue;  // its last object was removed meanwhile
        if (!names) co_return names.error();
        for (const std::string& name : *names) {
            // Skip unfinished objects and foreign files, whose names do not parse.
            const auto object = ObjectName::parse(number + "/" + epoch + "/" + name);
            if (object) objects.push_back(*object);
        }
    }
    std::sort(objects.begin(), objects.end());
    co_return objects;
}

}  // namespace millrace::storage
