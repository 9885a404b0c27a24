// SPDX-License-Identifier: Apache-2.0
//
// The part of reconcile() that recovers key-value tables.
#include "common/base/text.h"
#include "controller/backup/reconciler.h"
#include "controller/backup/stream_history.h"
#include "controller/tables/table_store.h"

namespace millrace::controller::backup {

namespace {

std::string partition_name(const StreamName& table, std::int32_t number) {
    return segment_name({table.scope, table.stream + std::string{kTableSuffix}}, SegmentId::of(number, StreamEpoch{0}));
}

}  // namespace

Result<void> Reconciler::recover_tables() {
    const std::string counter{store::kTables};
    MR_TRY(const auto copied, record_at<records::TableNumbersRecord>(counter));
    const std::int32_t last_copied = copied ? copied->last_number() : 0;
    std::int32_t last = last_copied;
    for (const auto& [name, found] : tables_) {
        MR_TRY(auto record, record_at<records::KeyValueTableRecord>(store::table_path(name).node));
        bool stays = record && !record->deleting() && !deleted_scopes_.contains(name.scope) &&
                     tables::check_config(*record) && record->first_number() <= kSegmentNumberMax;
        if (stays && was_deleted(name, *record, found)) {
            note("table", name, deleted_text());
            last = std::max(last, record->first_number() + record->partitions() - 1);
            for (std::int32_t i = 0; i < record->partitions(); ++i) {
                segments_.erase(partition_name(name, record->first_number() + i));
            }
            stays = false;
        }
        const std::int32_t first = stays ? record->first_number() : 0;
        const std::int32_t end = stays ? first + record->partitions() : 0;
        // The record may be newer than the counter.
        last = std::max(last, end - 1);
        std::vector<std::int32_t> newer;
        for (const SegmentId id : found) {
            last = std::max(last, id.number());
            // Number 0 belongs to a client that keeps a table without a controller.
            if (id.number() == 0 || (id.number() >= first && id.number() < end)) continue;
            if (id.number() > last_copied && segments_.contains(partition_name(name, id.number()))) {
                newer.push_back(id.number());
            } else {
                segments_.erase(partition_name(name, id.number()));
            }
        }
        if (!newer.empty() && (stays || !rebuild_table(name, newer))) {
            note("table", name,
                 "a table of this name was created after the copy of the metadata, and is lost. Its " +
                     counted(newer.size(), "partition") + " will stay in the storage, unused");
        }
        if (stays) keep_table(name, std::move(*record));
    }
    records::TableNumbersRecord numbers;
    numbers.set_last_number(last);
    result_.nodes[counter].value = store::stored(numbers);
    return ok();
}

// As with a stream, the partitions that remain count unless the logs are whole.
bool Reconciler::was_deleted(const StreamName& name, const records::KeyValueTableRecord& record,
                             const std::set<SegmentId>& found) const {
    std::int32_t present = 0;
    bool is_gone = false;
    for (std::int32_t number = record.first_number(); number < record.first_number() + record.partitions(); ++number) {
        const bool is_found = found.contains(SegmentId::of(number, StreamEpoch{0}));
        present += is_found ? 1 : 0;
        is_gone = is_gone || (!is_found && is_replayed(partition_name(name, number)));
    }
    return is_gone && !record.creating() && (present == 0 || is_whole());
}

// A key's partition depends on their number, so the recovery must have seen all containers.
bool Reconciler::rebuild_table(const StreamName& name, const std::vector<std::int32_t>& numbers) {
    records::KeyValueTableRecord record;
    record.set_first_number(numbers.front());
    record.set_partitions(numbers.back() - numbers.front() + 1);
    record.set_primary_key_bytes(segments_.at(partition_name(name, numbers.front())).table_key_bytes);
    if (least_coverage() == LogCoverage::kNone || record.partitions() != std::ssize(numbers) ||
        !tables::check_config(record)) {
        return false;
    }
    note("table", name,
         "it was created after the copy of the metadata. It is rebuilt with " + counted(numbers.size(), "partition") +
             " and primary keys of " + counted(static_cast<std::size_t>(record.primary_key_bytes()), "byte") +
             ". If it had secondary keys or more partitions, a lookup misses keys: copy its entries to a new table");
    keep_table(name, std::move(record));
    return true;
}

void Reconciler::keep_table(const StreamName& name, records::KeyValueTableRecord record) {
    std::size_t missing = 0;
    for (std::int32_t i = 0; i < record.partitions(); ++i) {
        const SegmentState empty{.table_key_bytes = record.primary_key_bytes() + record.secondary_key_bytes(),
                                 .is_new = true};
        missing += segments_.try_emplace(partition_name(name, record.first_number() + i), empty).second ? 1 : 0;
    }
    if (missing > 0) {
        note("table", name,
             "the storage lacks " + counted(missing, "partition") +
                 " (never tiered, or deleted after the copy of the metadata); empty ones take their place");
    }
    keep_scope(name.scope);
    record.set_creating(false);
    const std::string path = store::table_path(name).node;
    result_.nodes.try_emplace(path + "/" + std::to_string(record.first_number()));
    result_.nodes[path].value = store::stored(std::move(record));
    // A deletion expects the bucket that the table's creation has made.
    result_.nodes.try_emplace(store::table_intent_path(name).bucket);
}

}  // namespace millrace::controller::backup
