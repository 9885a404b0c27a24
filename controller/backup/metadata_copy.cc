// SPDX-License-Identifier: Apache-2.0
#include "controller/backup/metadata_copy.h"

#include <utility>

#include "common/base/binary.h"
#include "common/base/crc32c.h"
#include "common/metadata/tree_rules.h"
#include "controller/store/paths.h"

namespace millrace::controller::backup {

namespace {

constexpr std::string_view kCopyMagic = "mr-mcopy";
constexpr std::uint32_t kCopyVersion = 1;
constexpr std::size_t kCopyHeadBytes = 8 + 4 + 8;
constexpr std::size_t kCopyChecksumBytes = 4;

// Returns the bytes between the head and the checksum.
Result<ByteView> checked_body(ByteView bytes) {
    LittleEndianReader in{bytes};
    if (as_text(in.bytes(kCopyMagic.size())) != kCopyMagic || bytes.size() < kCopyHeadBytes + kCopyChecksumBytes) {
        return Error{ErrorCode::kCorrupt, "it does not start with the header of a metadata copy"};
    }
    const ByteView covered = bytes.first(bytes.size() - kCopyChecksumBytes);
    if (LittleEndianReader{bytes.last(kCopyChecksumBytes)}.u32() != crc32c(covered)) {
        return Error{ErrorCode::kCorrupt, "its checksum does not match its contents"};
    }
    if (const std::uint32_t version = in.u32(); version != kCopyVersion) {
        return Error{ErrorCode::kUnsupported, "it has format " + std::to_string(version) +
                                                  "; this version of Millrace knows " + std::to_string(kCopyVersion)};
    }
    return covered.subspan(kCopyHeadBytes);
}

}  // namespace

Task<Result<Tree>> read_nodes_to_copy(metadata::SettledStore& store) {
    Tree nodes;
    // The counter of tables comes first. A recovery takes a table for deleted if the counter covers it and the copy
    // lacks its record.
    for (const std::string_view path : {store::kRoot, store::kTables}) {
        Result<metadata::Node> node = co_await store.get(std::string{path}, metadata::Freshness::kLatest);
        if (node) nodes[std::string{path}].value = std::move(node->value);
        if (!node && !node.error().is(ErrorCode::kNotFound)) co_return node.error();
    }
    MR_CO_TRY_VOID(co_await read_tree(store, std::string{store::kScopes}, nodes));
    // The notes of deleted streams come last, so a note is never older than a record of the same stream.
    MR_CO_TRY_VOID(co_await read_tree(store, std::string{store::kRetired}, nodes));
    std::erase_if(nodes, [](const auto& node) { return node.second.value.empty(); });
    co_return nodes;
}

ByteBuffer encode_copy(const MetadataCopy& copy) {
    ByteBuffer bytes;
    LittleEndianWriter out{bytes};
    const auto put_text = [&out](const std::string& text) {
        out.u32(static_cast<std::uint32_t>(text.size()));
        out.bytes(as_bytes(text));
    };
    out.bytes(as_bytes(kCopyMagic));
    out.u32(kCopyVersion);
    out.i64(copy.taken_ms);
    put_text(copy.settings);
    for (const auto& [path, node] : copy.nodes) {
        put_text(path);
        put_text(node.value);
        out.u8(node.rewritten ? 1 : 0);
    }
    out.u32(crc32c(bytes.view()));
    return bytes;
}

Result<MetadataCopy> decode_copy(ByteView bytes) {
    MR_TRY(const ByteView body, checked_body(bytes));
    MetadataCopy copy;
    copy.taken_ms = LittleEndianReader{bytes.first(kCopyHeadBytes).last(8)}.i64();
    LittleEndianReader in{body};
    const auto take_text = [&in] { return std::string{as_text(in.bytes(in.u32()))}; };
    copy.settings = take_text();
    while (in.remaining() > 0) {
        std::string path = take_text();
        std::string value = take_text();
        const std::uint8_t rewritten = in.u8();
        const bool in_order = copy.nodes.empty() || copy.nodes.rbegin()->first < path;
        if (rewritten > 1 || !in_order || !metadata::check_user_path(path) || value.size() > metadata::kMaxValueBytes) {
            in.fail();
        }
        copy.nodes.emplace_hint(copy.nodes.end(), std::move(path), TreeNode{std::move(value), rewritten == 1});
    }
    if (in.failed()) {
        return Error{ErrorCode::kCorrupt,
                     "it is malformed within its first " + std::to_string(copy.nodes.size()) + " nodes"};
    }
    return copy;
}

bool has_same_metadata(ByteView stored, ByteView fresh) {
    const Result<ByteView> body = checked_body(stored);
    return body && as_text(*body) == as_text(checked_body(fresh).value());
}

}  // namespace millrace::controller::backup
