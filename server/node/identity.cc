// SPDX-License-Identifier: Apache-2.0
#include "server/node/identity.h"

#include <algorithm>
#include <array>
#include <string_view>

#include "common/base/binary.h"
#include "common/base/crc32c.h"
#include "common/base/error_reasons.h"

namespace millrace::server {
namespace {

constexpr std::string_view kIdentityMagic{"mr-node", 8};  // with the zero byte
constexpr std::uint32_t kIdentityVersion = 1;
constexpr std::size_t kIdentityBytes = 8 + 4 + 16 + 4 + 4;
constexpr std::string_view kIdentityFile = "identity";
// The first files and directories that a standalone server makes.
constexpr std::array<std::string_view, 2> kStandaloneNames{"metadata", "segmentstore.format"};

}  // namespace

ByteBuffer encode_identity(const NodeIdentity& identity) {
    ByteBuffer bytes;
    LittleEndianWriter out{bytes};
    out.bytes(as_bytes(kIdentityMagic));
    out.u32(kIdentityVersion);
    out.bytes(identity.cluster);
    out.u32(identity.node);
    out.u32(crc32c(bytes.view()));
    return bytes;
}

Result<NodeIdentity> decode_identity(ByteView bytes) {
    LittleEndianReader in{bytes};
    const bool ours = as_text(in.bytes(kIdentityMagic.size())) == kIdentityMagic;
    const std::uint32_t version = in.u32();
    if (ours && version > kIdentityVersion) {
        return Error{ErrorCode::kUnsupported, std::string{kNewerVersionWrote} + "it (format " +
                                                  std::to_string(version) + ", this version knows " +
                                                  std::to_string(kIdentityVersion) + ")"};
    }
    NodeIdentity identity;
    const ByteView cluster = in.bytes(identity.cluster.size());
    identity.node = in.u32();
    const std::uint32_t checksum = in.u32();
    if (!ours || in.failed() || in.remaining() > 0 || checksum != crc32c(bytes.first(kIdentityBytes - 4))) {
        return Error{ErrorCode::kCorrupt, "it is damaged"};
    }
    std::copy(cluster.begin(), cluster.end(), identity.cluster.begin());
    return identity;
}

Task<Result<std::optional<NodeIdentity>>> read_identity(Disk& disk, std::string directory) {
    MR_CO_TRY(const std::vector<std::string> names, co_await disk.list(directory));
    for (const std::string_view name : kStandaloneNames) {
        if (std::find(names.begin(), names.end(), name) == names.end()) continue;
        co_return Error{
            ErrorCode::kFailedPrecondition,
            "the data directory '" + directory + "' belongs to 'millrace standalone'. A node needs one of its own"};
    }
    const std::string path = directory + "/" + std::string{kIdentityFile};
    auto file = co_await disk.open(path, {OpenMode::kReadOnly, false});
    if (!file && file.error().is(ErrorCode::kNotFound)) {
        // A node writes its identity before it makes its journal.
        if (std::find(names.begin(), names.end(), "journal") == names.end()) co_return std::optional<NodeIdentity>{};
        co_return Error{ErrorCode::kFailedPrecondition, "the data directory '" + directory +
                                                            "' has a journal but no file 'identity'. Put that file "
                                                            "back, or give the node an empty directory"};
    }
    if (!file) co_return std::move(file).error();
    ByteBuffer bytes;
    bytes.resize(kIdentityBytes + 1);  // one more, to notice a longer file
    MR_CO_TRY(const std::size_t count, co_await (*file)->read_at(0, bytes.mutable_view()));
    bytes.resize(count);
    Result<NodeIdentity> identity = decode_identity(bytes.view());
    if (!identity) co_return std::move(identity).error().while_doing("the node's identity in '" + path + "'");
    co_return std::optional{*identity};
}

Task<Result<void>> write_identity(Disk& disk, std::string directory, NodeIdentity identity) {
    const std::string path = directory + "/" + std::string{kIdentityFile};
    const std::string temporary = path + ".tmp";
    MR_CO_TRY(auto file, co_await disk.open(temporary, {OpenMode::kCreate, false}));
    MR_CO_TRY_VOID(co_await file->truncate(0));
    const ByteBuffer contents = encode_identity(identity);
    MR_CO_TRY_VOID(co_await file->write_and_sync(0, contents.view()));
    file.reset();
    MR_CO_TRY_VOID(co_await disk.rename(temporary, path));
    co_return co_await disk.sync_directory(directory);
}

Task<Result<void>> refuse_nodes_directory(Disk& disk, std::string directory) {
    MR_CO_TRY(const std::vector<std::string> names, co_await disk.list(directory));
    if (std::find(names.begin(), names.end(), kIdentityFile) == names.end()) co_return ok();
    co_return Error{
        ErrorCode::kFailedPrecondition,
        "the data directory '" + directory + "' belongs to a node of a cluster; start it with 'millrace node'"};
}

}  // namespace millrace::server
