// SPDX-License-Identifier: Apache-2.0
#include "server/recovery/object_saver.h"

#include <algorithm>
#include <utility>

#include "common/base/crc32c.h"
#include "common/base/text.h"
#include "common/runtime/at_once.h"
#include "segmentstore/inspect/object_check.h"
#include "segmentstore/storage/refusal.h"
#include "segmentstore/tiering/body_object.h"
#include "segmentstore/tiering/index_rebuilder.h"
#include "server/recovery/object_copy.h"

namespace millrace::recovery {

namespace {

// A source that was rolled back gives out the names after that point again. So if it has another object under a name
// of the previous backup, the newest names that the two share show it.
constexpr std::size_t kNewestCompared = 3;

// Whether the error concerns this object alone, and not the whole storage.
bool is_unreadable_object(const Error& error) {
    return tiering::is_loss(error) || storage::is_refusal(error) || error.is(ErrorCode::kIo);
}

// An object ends with a checksum of its contents, or of their checksums. Empty: it is unreadable.
Task<Result<std::string>> read_size_and_end(storage::ObjectStorage& storage, storage::ObjectName name) {
    constexpr std::uint64_t kEndBytes = 64;
    const Result<std::uint64_t> size = co_await storage.size(name);
    Result<Bytes> end = Bytes{};
    if (size) end = co_await storage.read(name, *size - std::min(*size, kEndBytes), kEndBytes);
    if (size && end) co_return std::to_string(*size) + ":" + to_hex(end->view());
    const Error& error = size ? end.error() : size.error();
    if (is_unreadable_object(error)) co_return std::string{};
    co_return error;
}

Task<Result<inspect::CheckedObject>> check_stored(storage::ObjectStorage& storage, storage::ObjectName name) {
    return inspect::check_object(storage, name, {.expands = false});
}

}  // namespace

Task<Result<std::vector<storage::ObjectName>>> ObjectSaver::objects_of(ContainerId id,
                                                                       const container::Snapshot& snapshot) {
    using container::ObjectTable;
    std::set<storage::ObjectName> names;
    for (std::vector<ObjectTable::Object> left = snapshot.objects; !left.empty();) {
        const ObjectTable::Object object = left.back();
        left.pop_back();
        const storage::ObjectName name = tiering::object_name(id, object.id);
        if (!object.in_use()) continue;
        names.insert(name);
        if (object.role != ObjectTable::Role::kIndex) continue;
        Result<tiering::IndexObject> index = co_await tiering::read_index(source_, name);
        if (!index && is_unreadable_object(index.error())) index = co_await tiering::read_index(target_, name);
        if (index) {
            left.insert(left.end(), index->members.begin(), index->members.end());
            continue;
        }
        if (!is_unreadable_object(index.error())) co_return index.error();
        distrust({name});
        MR_CO_TRY_VOID(co_await save(name));
        // Members are older than their index, and a restore can rebuild it from them.
        MR_CO_TRY(const std::vector<storage::ObjectName> listed, co_await source_.list(id));
        names.insert(listed.begin(), std::ranges::lower_bound(listed, name));
    }
    co_return std::vector(names.begin(), names.end());
}

Task<Result<void>> ObjectSaver::save_all(std::vector<storage::ObjectName> names,
                                         std::function<Task<void>()> after_each) {
    Result<void> is_whole = ok();
    std::size_t shared = 0;
    const auto save_one = [&](storage::ObjectName name) -> Task<Result<void>> {
        const Result<void> saved = co_await save(name, previous_.objects.contains(name) && ++shared > kNewestCompared);
        if (!saved && !saved.error().is(ErrorCode::kNotFound)) co_return saved;
        if (!saved) is_whole = saved;
        co_await after_each();
        co_return ok();
    };
    // Compaction soon replaces the newest objects, so they come first.
    std::ranges::reverse(names);
    MR_CO_TRY_VOID(co_await for_each_at_once(std::move(names), save_one, kCopiesAtOnce));
    co_return is_whole;
}

Task<Result<void>> ObjectSaver::save(storage::ObjectName name, bool may_trust) {
    if (saved_.contains(name)) co_return ok();
    const bool has_copy = present_.contains(name);
    if (has_copy) {
        MR_CO_TRY(const std::uint64_t size, co_await check_copy(name, may_trust));
        if (size > 0) {
            saved_[name] = size;
            co_return ok();
        }
    }
    // The other extents of a damaged object stay readable, but earlier backups may need those of a damaged copy.
    MR_CO_TRY(const CopiedObject copied, co_await copy_object(source_, target_, name, !has_copy));
    if (copied.bytes > 0) present_.insert(name);
    copied_bytes_ += copied.bytes;
    if (copied.source && (has_copy || previous_.objects.contains(name))) ++repaired_;
    if (!copied.source) {
        const Error& error = copied.source.error();
        const bool is_gone = error.is(ErrorCode::kNotFound);
        if (!is_unreadable_object(error) || (is_gone && missed_.insert(name).second)) co_return error;
        damage_.insert("the backup has no intact copy of object " + name.to_string() + ": " +
                       (is_gone ? "the storage has lost it" : error.detail()) + ". Run 'millrace storage verify'");
    }
    saved_[name] = copied.source ? copied.bytes : 0;
    co_return ok();
}

Task<Result<std::uint64_t>> ObjectSaver::check_copy(storage::ObjectName name, bool may_trust) {
    const auto listed = previous_.objects.find(name);
    const std::uint64_t trusted = listed == previous_.objects.end() ? 0 : listed->second;
    bool differs = false;
    if (!may_trust || trusted == 0) {
        MR_CO_TRY(const std::string original, co_await read_size_and_end(source_, name));
        MR_CO_TRY(const std::string copy, co_await read_size_and_end(target_, name));
        differs = !original.empty() && !copy.empty() && original != copy;
    }
    const bool is_due = (crc32c(as_bytes(name.to_string())) + previous_.number) % kRunsPerCheck == 0;
    if (trusted > 0 && !differs && !is_due && !verifies_all_) co_return trusted;
    const Result<inspect::CheckedObject> copy = co_await check_stored(target_, name);
    if (!copy && !is_unreadable_object(copy.error())) co_return copy.error();
    // A lifecycle rule may have archived the copy.
    if (!copy) co_return storage::is_refusal(copy.error()) ? trusted : 0;
    if (!differs) co_return copy->bytes;
    const Result<inspect::CheckedObject> original = co_await check_stored(source_, name);
    if (original) {
        co_return Error{ErrorCode::kFailedPrecondition,
                        "'" + target_.place() + "' has another object " + name.to_string() +
                            ", so the server was rolled back since an earlier backup. Name a new or empty place"};
    }
    if (!is_unreadable_object(original.error())) co_return original.error();
    if (original.error().is(ErrorCode::kCorrupt))
        damage_.insert(original.error().detail() + ". The backup has an intact copy. Run 'millrace storage verify'");
    co_return copy->bytes;
}

void ObjectSaver::distrust(const std::vector<storage::ObjectName>& names) {
    for (const storage::ObjectName& name : names) {
        if (previous_.objects.erase(name) > 0) saved_.erase(name);
    }
}

}  // namespace millrace::recovery
