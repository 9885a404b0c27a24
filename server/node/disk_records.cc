// SPDX-License-Identifier: Apache-2.0
#include "server/node/disk_records.h"

#include <algorithm>
#include <charconv>
#include <utility>
#include <vector>

#include "common/cluster/records.h"

namespace millrace::server {
namespace {

constexpr const char* kDisksPath = "/cluster/disks";

bool is_disk_conflict(const Error& error) {
    return error.is(ErrorCode::kVersionMismatch) || error.is(ErrorCode::kAlreadyExists) ||
           error.is(ErrorCode::kNotFound);
}

Task<Result<void>> make_disks_path(metadata::SettledStore& store) {
    const Result<metadata::ChangeId> made = co_await store.create(kDisksPath, "");
    if (made || made.error().is(ErrorCode::kAlreadyExists) || made.error().is(ErrorCode::kNotFound)) co_return ok();
    co_return made.error();
}

}  // namespace

std::string disk_path(std::uint32_t node) { return std::string{kDisksPath} + "/" + std::to_string(node); }

Task<Result<StoredDisk>> read_disk_record(metadata::SettledStore& store, std::uint32_t node) {
    const std::string path = disk_path(node);
    const Result<metadata::Node> found = co_await store.get(path, metadata::Freshness::kLatest);
    if (!found && found.error().is(ErrorCode::kNotFound)) co_return StoredDisk{};
    if (!found) co_return found.error();
    MR_CO_TRY(auto record, cluster::parse_record<records::DiskRecord>(found->value, path + " in ZooKeeper"));
    co_return StoredDisk{std::move(record), found->stat.version};
}

Task<Result<StoredDisk>> write_disk_record(metadata::SettledStore& store, std::uint32_t node, StoredDisk seen,
                                           records::DiskRecord next) {
    next.set_version(cluster::kRecordVersion);
    next.set_sequence(seen.record.sequence() + 1);
    const std::string path = disk_path(node);
    if (!seen.exists()) MR_CO_TRY_VOID(co_await make_disks_path(store));
    Result<metadata::ChangeId> written;
    if (seen.exists())
        written = co_await store.set(path, next.SerializeAsString(), seen.version);
    else
        written = co_await store.create(path, next.SerializeAsString());
    if (written)
        co_return StoredDisk{std::move(next), metadata::Version{seen.exists() ? seen.version.number() + 1 : 0}};
    if (!is_disk_conflict(written.error())) co_return written.error();
    co_return Error{ErrorCode::kVersionMismatch, path + " has changed"};
}

Task<Result<void>> confirm_disk_record(metadata::SettledStore& store, std::uint32_t node, StoredDisk seen) {
    const std::string path = disk_path(node);
    std::vector<metadata::Operation> operations;
    if (seen.exists()) {
        operations.emplace_back(metadata::Check{path, seen.version});
    } else {
        MR_CO_TRY_VOID(co_await make_disks_path(store));
        operations.emplace_back(metadata::Create{path, ""});
        operations.emplace_back(metadata::Remove{path});
    }
    const Result<metadata::ChangeId> checked = co_await store.multi(std::move(operations));
    // Without its parent the record cannot exist either.
    if (checked || (!seen.exists() && checked.error().is(ErrorCode::kNotFound))) co_return ok();
    if (!is_disk_conflict(checked.error())) co_return checked.error();
    co_return Error{ErrorCode::kUnavailable, "ZooKeeper has a newer " + path + " than it showed"};
}

Task<Result<std::uint32_t>> node_at_address(metadata::SettledStore& store, std::string address) {
    const auto names = co_await store.children(kDisksPath, metadata::Freshness::kLatest);
    if (!names && names.error().is(ErrorCode::kNotFound)) co_return 0u;
    if (!names) co_return names.error();
    std::uint32_t highest = 0;
    for (const std::string& name : *names) {
        std::uint32_t node = 0;
        std::from_chars(name.data(), name.data() + name.size(), node);
        if (node <= highest) continue;
        MR_CO_TRY(const StoredDisk disk, co_await read_disk_record(store, node));
        if (disk.record.address() == address) highest = node;
    }
    co_return highest;
}

}  // namespace millrace::server
