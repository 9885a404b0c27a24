// SPDX-License-Identifier: Apache-2.0
#include "server/node/disk_state.h"

#include <algorithm>
#include <string_view>

#include "common/base/binary.h"
#include "common/base/crc32c.h"
#include "common/base/error_reasons.h"

namespace millrace::server {
namespace {

constexpr std::string_view kDiskMagic{"mr-disk", 8};  // with the zero byte
constexpr std::uint32_t kDiskVersion = 1;
constexpr std::size_t kCheckedBytes = 8 + 4 + 4 * 8;
// A torn write damages one block at most.
constexpr std::size_t kSlotBytes = kDirectAlignment;
constexpr const char* kDiskFile = "/disk";

}  // namespace

ByteBuffer encode_disk_state(const DiskState& state) {
    ByteBuffer bytes;
    LittleEndianWriter out{bytes};
    out.bytes(as_bytes(kDiskMagic));
    out.u32(kDiskVersion);
    for (const std::uint64_t field : {state.saves, state.incarnation, state.proposed, state.sequence}) out.u64(field);
    out.u32(crc32c(bytes.view()));
    return bytes;
}

Result<DiskState> decode_disk_state(ByteView bytes) {
    LittleEndianReader in{bytes};
    const bool ours = as_text(in.bytes(kDiskMagic.size())) == kDiskMagic;
    const std::uint32_t version = in.u32();
    const DiskState state{in.u64(), in.u64(), in.u64(), in.u64()};
    const std::uint32_t checksum = in.u32();
    if (!ours || in.failed() || checksum != crc32c(bytes.first(kCheckedBytes))) {
        return Error{ErrorCode::kCorrupt, "it is damaged"};
    }
    if (version == kDiskVersion) return state;
    return Error{ErrorCode::kUnsupported,
                 std::string{kNewerVersionWrote} + "it (format " + std::to_string(version) + ")"};
}

Task<Result<DiskState>> DiskStateFile::load() {
    const std::string path = directory_ + kDiskFile;
    auto file = co_await disk_.open(path, {OpenMode::kReadOnly, false});
    if (!file && file.error().is(ErrorCode::kNotFound)) co_return DiskState{};
    if (!file) co_return std::move(file).error();
    DiskState newest;
    for (const std::size_t offset : {std::size_t{0}, kSlotBytes}) {
        ByteBuffer bytes(kSlotBytes);
        MR_CO_TRY(const std::size_t count, co_await (*file)->read_at(offset, bytes.mutable_view()));
        Result<DiskState> slot = decode_disk_state(bytes.view().first(count));
        if (slot && slot->saves > newest.saves) newest = *slot;
        if (!slot && slot.error().is(ErrorCode::kUnsupported)) {
            co_return std::move(slot).error().while_doing("'" + path + "'");
        }
    }
    saves_ = newest.saves;
    co_return newest;
}

Task<Result<void>> DiskStateFile::save(DiskState state) {
    state.saves = saves_ + 1;
    MR_CO_TRY(const auto file, co_await disk_.open(directory_ + kDiskFile, {OpenMode::kCreate, false}));
    if (saves_ == 0) {
        MR_CO_TRY_VOID(co_await file->zero_fill(2 * kSlotBytes));
        MR_CO_TRY_VOID(co_await disk_.sync_directory(directory_));
    }
    const ByteBuffer bytes = encode_disk_state(state);
    MR_CO_TRY_VOID(co_await file->write_and_sync(state.saves % 2 * kSlotBytes, bytes.view()));
    // Count it only now, so that after a failure the next save spares the slot that is still intact.
    saves_ = state.saves;
    co_return ok();
}

}  // namespace millrace::server
