// SPDX-License-Identifier: Apache-2.0
#include "segmentstore/tables/changelog.h"

#include <algorithm>
#include <set>

#include "common/base/crc32c.h"
#include "segmentstore/tables/changelog_names.h"

namespace millrace::tables {

namespace {

static_assert(container::is_internal_name(kChangelog) && container::is_internal_name(kFilePrefix));

constexpr std::int64_t kReadPieceBytes = 1024 * 1024;
// The pieces are small, because client appends wait behind each one.
constexpr std::size_t kCopyPieceBytes = 256 * 1024;
constexpr std::chrono::seconds kRoomTimeout{30};

Error archive_closed() { return {ErrorCode::kClosed, "the container stopped"}; }
Error log_is_full() { return {ErrorCode::kNoSpace, "the log has no room"}; }
bool is_loss(const Error& error) { return error.is(ErrorCode::kNotFound) || error.is(ErrorCode::kCorrupt); }

}  // namespace

bool Archive::exists_in(const container::Container& container) { return container.find(kChangelog) != nullptr; }

std::int64_t Archive::end() const {
    const auto changelog = container_.find(kChangelog);
    return changelog ? changelog->admitted.length : 0;
}

std::int64_t Archive::begin() const {
    const auto changelog = container_.find(kChangelog);
    return changelog ? changelog->admitted.start_offset : 0;
}

std::int64_t Archive::attribute(container::AttributeId id) const { return container_.attribute(kChangelog, id).value; }

void Archive::set_attribute(container::AttributeId id, std::int64_t value) {
    (void)container_.set_attribute(kChangelog, id, value, attribute(id));
}

Task<Result<void>> Archive::load() {
    const auto changelog = container_.find(kChangelog);
    if (!changelog) co_return ok();
    if (container_.full() && !container_.committed(changelog->admitted.newest)) co_return log_is_full();
    MR_CO_TRY_VOID(co_await wait_committed(changelog->admitted.newest));
    manifest_number_ = container_.attribute(kChangelog, manifest_attribute()).value;
    if (manifest_number_ == container::kNoAttributeValue) co_return ok();
    const Result<void> loaded = co_await read_manifest();
    if (loaded) co_return loaded;
    // An older version leaves the attribute unset or stale. No local store then matches this progress.
    const auto packed = static_cast<std::uint64_t>(attribute(progress_attribute()));
    const auto ahead = static_cast<std::uint32_t>((packed >> 32) - static_cast<std::uint64_t>(begin()));
    manifest_.progress = {begin() + ahead, static_cast<std::uint32_t>(packed)};
    co_return loaded;
}

Task<bool> Archive::is_repaired() {
    const Result<Bytes> piece = co_await read(loss_->segment, loss_->offset, container_.info(loss_->segment).length);
    co_return piece.ok();
}

Task<Result<Archive::Remainder>> Archive::find_remainder() {
    // A table's id is the number of the operation that created it, and so is the number of a file.
    std::vector<Remainder> candidates{{begin() == 0 ? 0 : static_cast<TableId>(manifest_number_), begin()}};
    if (attribute(resume_attribute()) >= begin())
        candidates.push_back(
            {static_cast<TableId>(attribute(lost_through_attribute())), attribute(resume_attribute())});
    for (const Remainder& candidate : candidates) {
        std::int64_t offset = candidate.offset;
        while (offset < end()) {
            const Result<Bytes> piece = co_await read_changes(offset, end());
            if (!piece && !is_loss(piece.error())) co_return piece.error();
            if (!piece) break;
            offset += std::ssize(*piece);
        }
        if (offset == end()) co_return candidate;
    }
    // The lost bytes hide where the next change begins, so only future tables can use the changelog.
    MR_CO_TRY_VOID(co_await wait_for_room(0));
    const Remainder future{container_.admitted().number(), end()};
    set_attribute(lost_through_attribute(), static_cast<std::int64_t>(future.lost_through));
    set_attribute(resume_attribute(), future.offset);
    co_return future;
}

Task<Result<void>> Archive::read_manifest() {
    const std::string name = file_segment(static_cast<std::uint64_t>(manifest_number_));
    const std::int64_t size = container_.info(name).length;
    ByteBuffer bytes;
    while (std::ssize(bytes) < size) {
        MR_CO_TRY(const Bytes piece, co_await read(name, std::ssize(bytes), size));
        bytes.append(piece);
    }
    MR_CO_TRY(manifest_, decode_manifest(bytes));
    co_return ok();
}

Task<Result<Bytes>> Archive::read_changes(std::int64_t begin, std::int64_t end) { return read(kChangelog, begin, end); }

Task<Result<Bytes>> Archive::read(std::string segment, std::int64_t begin, std::int64_t end) {
    container::ReadCursor cursor = container_.open_read(segment, begin);
    const auto length = static_cast<std::size_t>(std::min(end - begin, kReadPieceBytes));
    container::ReadOutcome outcome = co_await container_.read_back(cursor, length);
    if (cancelled_ || container_.stopped()) co_return archive_closed();
    if (outcome.error && is_loss(*outcome.error) && !loss_) loss_ = Loss{segment, begin, *outcome.error};
    if (outcome.error) co_return std::move(*outcome.error);
    if (outcome.status != container::ReadStatus::kData) {
        co_return Error{ErrorCode::kCorrupt, "segment '" + segment + "' lacks offset " + std::to_string(begin)};
    }
    if (outcome.data.empty()) co_return Error{ErrorCode::kUnavailable, "the log is out of reach"};
    co_return std::move(outcome.data);
}

Archive::Appender Archive::open_appender(const std::string& segment) {
    (void)container_.create_internal(segment);
    container::SetupOutcome setup = container_.setup_append(segment, WriterId{});
    return {std::move(setup.handle), std::max<std::int64_t>(setup.last_event_number, 0)};
}

container::Lsn Archive::append(Appender& appender, const Bytes& bytes) {
    const auto events = container::EventNumbers::of_one_append(++appender.appends, 0);
    const container::AppendOutcome outcome = container_.append(appender.handle, events, {&bytes, 1});
    MR_CHECK(outcome.status == container::Status::kOk);
    return outcome.depends_on.lsn;
}

container::Lsn Archive::append_change(ByteBuffer& change) {
    if (!changelog_.handle) changelog_ = open_appender(kChangelog);
    // The caller reuses a small buffer, but each container would waste a large one.
    constexpr std::size_t kReusedBytesMax = 64 * 1024;
    return append(changelog_,
                  change.size() <= kReusedBytesMax ? Bytes{nullptr, change.view()} : Bytes{std::exchange(change, {})});
}

Task<Result<void>> Archive::restore(std::string directory) {
    if (manifest_.files.empty()) co_return ok();
    MR_CO_TRY(const auto restore, co_await shared_.engine.restore(shared_.runtime, std::move(directory)));
    for (const Manifest::File& file : manifest_.files) MR_CO_TRY_VOID(co_await restore_file(*restore, file));
    co_return co_await restore->finish();
}

Task<Result<void>> Archive::restore_file(keyvalue::Restore& restore, Manifest::File file) {
    if (file.size == 0) co_return co_await restore.write(file.name, {});
    const std::string segment = file_segment(file.number);
    const Progress whole{static_cast<std::int64_t>(file.size), file.crc};
    Progress copied;
    while (copied.offset < whole.offset) {
        MR_CO_TRY(Bytes piece, co_await read(segment, copied.offset, whole.offset));
        copied.advance(piece);
        shared_.metrics.restored_bytes.add(piece.size());
        MR_CO_TRY_VOID(co_await restore.write(file.name, std::move(piece)));
    }
    if (copied != whole) co_return Error{ErrorCode::kCorrupt, "segment '" + segment + "' fails its checksum"};
    co_return ok();
}

Task<Result<std::uint64_t>> Archive::checkpoint(keyvalue::PinnedFiles& pin, Progress progress) {
    Manifest next{progress, {}};
    std::uint64_t copied = 0;
    for (std::size_t index = 0; index < pin.files().size(); ++index) {
        const keyvalue::PinnedFiles::File& file = pin.files()[index];
        const auto kept = std::ranges::find_if(manifest_.files, [&file](const Manifest::File& old) {
            return old.crc == file.crc32c && old.size == file.size && old.name == file.name;
        });
        if (file.shareable && !loss_ && kept != manifest_.files.end()) {
            next.files.push_back(*kept);
            continue;
        }
        MR_CO_TRY(const std::uint64_t number, co_await copy_file(pin, index));
        next.files.push_back({number, file.size, file.crc32c, file.name});
        copied += file.size;
    }
    MR_CO_TRY_VOID(co_await wait_for_room(0));
    const std::uint64_t number = container_.admitted().number();
    Appender appender = open_appender(file_segment(number));
    append(appender, Bytes{encode_manifest(next)});
    if (manifest_number_ != container::kNoAttributeValue)
        set_attribute(previous_manifest_attribute(), manifest_number_);
    const container::AttributeOutcome switched =
        container_.set_attribute(kChangelog, manifest_attribute(), static_cast<std::int64_t>(number), manifest_number_);
    MR_CHECK(switched.status == container::Status::kOk);
    manifest_number_ = switched.value;
    manifest_ = std::move(next);
    loss_.reset();
    const std::uint64_t packed = static_cast<std::uint64_t>(progress.offset) << 32 | progress.crc;
    set_attribute(progress_attribute(), static_cast<std::int64_t>(packed));
    MR_CO_TRY_VOID(co_await wait_committed(switched.depends_on.lsn));
    co_return copied;
}

Task<Result<std::uint64_t>> Archive::copy_file(keyvalue::PinnedFiles& pin, std::size_t index) {
    const keyvalue::PinnedFiles::File& file = pin.files()[index];
    MR_CO_TRY_VOID(co_await wait_for_room(file.size));
    const std::uint64_t number = container_.admitted().number();
    Appender appender = open_appender(file_segment(number));
    std::uint32_t crc = 0;
    for (std::uint64_t at = 0; at < file.size; at += kCopyPieceBytes) {
        MR_CO_TRY(const Bytes piece, co_await pin.read(index, at, kCopyPieceBytes));
        crc = crc32c(piece, crc);
        MR_CO_TRY_VOID(co_await wait_for_room(file.size));
        MR_CO_TRY_VOID(co_await wait_committed(append(appender, piece)));
        shared_.metrics.checkpoint_bytes.add(piece.size());
    }
    // A damaged local file must never replace the good checkpoint.
    if (crc != file.crc32c) co_return Error{ErrorCode::kCorrupt, "the local file " + file.name + " fails its checksum"};
    co_return number;
}

void Archive::remove_garbage() {
    if (!exists_in(container_) || loss_) return;
    // If the container refuses these steps, the next call repeats them. The previous manifest goes first, because a
    // recovery takes it as proof that its files and its changes are still there.
    const std::int64_t previous = container_.attribute(kChangelog, previous_manifest_attribute()).value;
    if (previous != container::kNoAttributeValue && previous != manifest_number_)
        (void)container_.remove(file_segment(static_cast<std::uint64_t>(previous)));
    (void)container_.truncate(kChangelog, manifest_.progress.offset);
    std::set<std::string> needed{file_segment(static_cast<std::uint64_t>(manifest_number_))};
    for (const Manifest::File& file : manifest_.files) needed.insert(file_segment(file.number));
    for (const auto& segment : container_.segments()) {
        if (segment->name.starts_with(kFilePrefix) && !needed.contains(segment->name))
            (void)container_.remove(segment->name);
    }
}

Task<Result<void>> Archive::wait_for_room(std::uint64_t file_bytes) {
    Clock& clock = shared_.runtime.clock;
    container::AdmissionCredits& credits = shared_.credits;
    for (const MonotonicTime limit = clock.now() + kRoomTimeout; clock.now() < limit;) {
        if (cancelled_ || container_.stopped()) co_return archive_closed();
        // Small files may use the reserve: a checkpoint is the step that frees the space of deleted tables.
        const bool has_room = !credits.log_short() || (file_bytes <= kCopyPieceBytes && credits.available_to_free());
        if (has_room && !container_.refusal()) co_return ok();
        co_await credits.changed().wait_until(clock, clock.now() + std::chrono::seconds{1});
    }
    co_return log_is_full();
}

Task<Result<void>> Archive::wait_committed(container::Lsn lsn) {
    if (!co_await container_.wait_settled(lsn) || container_.stopped()) co_return archive_closed();
    co_return ok();
}

}  // namespace millrace::tables
