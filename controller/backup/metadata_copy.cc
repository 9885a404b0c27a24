// SPDX-License-Identifier: Apache-2.0
#include "controller/backup/metadata_copy.h"

#include <algorithm>
#include <utility>

#include "common/base/binary.h"
#include "common/base/crc32c.h"
#include "common/base/error_reasons.h"
#include "common/metadata/tree_rules.h"
#include "common/runtime/at_once.h"
#include "common/runtime/mutant.h"
#include "controller/store/paths.h"

namespace millrace::controller::backup {

namespace {

constexpr std::string_view kCopyMagic = "mr-mcopy";
constexpr std::uint32_t kCopyVersion = 1;
constexpr std::uint32_t kVersionInParts = 2;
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
    if (const std::uint32_t version = in.u32(); version != kCopyVersion && version != kVersionInParts) {
        return Error{ErrorCode::kUnsupported,
                     "it has format " + std::to_string(version) + kVersionKnows + std::to_string(kVersionInParts)};
    }
    return covered.subspan(kCopyHeadBytes);
}

bool is_below(const std::string& path, std::string_view root) {
    return path.starts_with(root) && (path.size() == root.size() || path[root.size()] == '/');
}

// Whether the node is a scope, a bucket, or the record of a stream, a group, a table or users.
// A stream's history lies deeper.
bool is_record(const std::string& path) {
    return is_below(path, store::kUsers) || (is_below(path, store::kScopes) && std::ranges::count(path, '/') <= 6);
}

// Returns false if anything may have changed.
Task<bool> collect_changes(store::ChangeFeed& changes, std::set<std::string>& pending) {
    const store::ChangedPaths paths = co_await changes.poll();
    if (!paths) co_return false;
    for (const std::string& path : *paths) {
        const bool is_copied = path == store::kRoot || path == store::kTables || is_below(path, store::kScopes) ||
                               is_below(path, store::kRetired) || is_below(path, store::kUsers);
        if (is_copied) pending.insert(path);
    }
    co_return true;
}

Task<Result<void>> read_paths(metadata::SettledStore& store, std::vector<std::string> paths, Tree& into) {
    if (paths.empty()) co_return ok();
    // Later reads of the session are at least as fresh as this one.
    MR_CO_TRY_VOID(co_await store.stat(std::string{store::kRoot}, metadata::Freshness::kLatest));
    co_return co_await for_each_at_once(std::move(paths), [&](std::string path) -> Task<Result<void>> {
        Result<metadata::Node> node = co_await store.get(path);
        if (!node && !node.error().is(ErrorCode::kNotFound)) co_return node.error();
        into[path] = node ? TreeNode{std::move(node->value), node->stat.version != metadata::Version{0}} : TreeNode{};
        co_return ok();
    });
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
    MR_CO_TRY_VOID(co_await read_tree(store, std::string{store::kUsers}, nodes));
    // The notes of deleted streams come last, so a note is never older than a record of the same stream.
    MR_CO_TRY_VOID(co_await read_tree(store, std::string{store::kRetired}, nodes));
    std::erase_if(nodes, [](const auto& node) { return node.second.value.empty(); });
    co_return nodes;
}

// This keeps the order of a full reading: the counter of tables, records, their histories, deleted names. A node of one
// step may depend on a write that follows the last poll, so a poll precedes each step.
Task<Result<std::optional<Tree>>> read_changed_nodes(metadata::SettledStore& store, store::ChangeFeed& changes,
                                                     std::set<std::string>& pending) {
    Tree nodes;
    const auto take = [&pending](const auto& is_wanted) {
        std::vector<std::string> paths;
        std::ranges::copy_if(pending, std::back_inserter(paths), is_wanted);
        std::erase_if(pending, is_wanted);
        return paths;
    };
    const auto is_counter = [](const std::string& path) { return path == store::kRoot || path == store::kTables; };
    const auto is_history = [](const std::string& path) { return is_below(path, store::kScopes) && !is_record(path); };
    const auto is_retired = [](const std::string& path) { return is_below(path, store::kRetired); };
    if (!co_await collect_changes(changes, pending)) co_return std::nullopt;
    if (pending.empty()) co_return std::optional{std::move(nodes)};
    MR_CO_TRY_VOID(co_await read_paths(store, take(is_counter), nodes));
    if (!co_await collect_changes(changes, pending)) co_return std::nullopt;
    MR_CO_TRY_VOID(co_await read_paths(store, take(is_record), nodes));
    const std::set<std::string> before_records = pending;
    if (!MR_MUTANT("copy.history_of_an_earlier_poll")) {
        if (!co_await collect_changes(changes, pending)) co_return std::nullopt;
    }
    const std::vector<std::string> history = take(is_history);
    MR_CO_TRY_VOID(co_await read_paths(store, history, nodes));
    // The record of a stream may still need an epoch that was dropped after it was read.
    for (const std::string& path : history) {
        if (!nodes.at(path).value.empty() || before_records.contains(path)) continue;
        nodes.erase(path);
        pending.insert(path);
    }
    MR_CO_TRY_VOID(co_await read_paths(store, take(is_retired), nodes));
    co_return std::optional{std::move(nodes)};
}

ByteBuffer encode_copy(const MetadataCopy& copy) {
    ByteBuffer bytes;
    LittleEndianWriter out{bytes};
    const auto put_text = [&out](const std::string& text) {
        out.u32(static_cast<std::uint32_t>(text.size()));
        out.bytes(as_bytes(text));
    };
    out.bytes(as_bytes(kCopyMagic));
    out.u32(copy.in_parts ? kVersionInParts : kCopyVersion);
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
    copy.in_parts = LittleEndianReader{bytes.subspan(kCopyMagic.size())}.u32() == kVersionInParts;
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

bool has_same_nodes(const Tree& a, const Tree& b) {
    const auto stored = [](const auto& node) { return std::tie(node.first, node.second.value, node.second.rewritten); };
    return std::ranges::equal(a, b, {}, stored, stored);
}

}  // namespace millrace::controller::backup
