// SPDX-License-Identifier: Apache-2.0
//
// The base of the parts of reconcile(): reconcile.cc has the rules for streams and groups, reconcile_tables.cc those
// for key-value tables, reconcile_bookmarks.cc those for bookmarks, and reconcile_copies.cc those for mirrored streams.
#pragma once

#include <algorithm>
#include <optional>
#include <set>
#include <string_view>
#include <utility>

#include "controller/backup/reconcile.h"
#include "controller/backup/stream_history.h"
#include "controller/store/paths.h"
#include "controller/store/records.h"
#include "controller/store/values.h"
#include "proto/records/tables.pb.h"

namespace millrace::controller::backup {

inline constexpr std::string_view kTableSuffix = "_kvtable";
// Marks a recovered stream that may have the segment numbers of another site. No stream or topic has this name.
inline constexpr const char* kUnknownSource = "an unknown source";

class Reconciler {
public:
    Reconciler(const Tree& copy, SegmentStates& segments, Random& random, std::int64_t now_ms,
               std::span<const LogCoverage> logs)
        : copy_{copy}, segments_{segments}, random_{random}, now_ms_{now_ms}, logs_{logs} {}

protected:
    void note(const char* kind, const StreamName& name, std::string text) {
        result_.findings.push_back({kind + (" " + name.to_string()), std::move(text)});
    }

    LogCoverage least_coverage() const { return logs_.empty() ? LogCoverage::kNone : std::ranges::min(logs_); }
    bool is_whole() const { return least_coverage() == LogCoverage::kWhole; }
    // Whether the segment's container is as new as the disks, and so most likely newer than the copy.
    bool is_replayed(const std::string& segment) const {
        if (logs_.empty()) return false;
        return logs_[container_of(segment, static_cast<std::uint32_t>(logs_.size())).number()] != LogCoverage::kNone;
    }

    // Empty: the copy lacks the record, or it cannot be read.
    template <class Record>
    Result<std::optional<Record>> record_at(const std::string& path) {
        const auto node = copy_.find(path);
        if (node == copy_.end()) return std::optional<Record>{};
        Result<Record> record = store::parsed<Record>(path, node->second.value);
        if (record) return std::optional{std::move(*record)};
        if (record.error().is(ErrorCode::kUnsupported)) return record.error();
        result_.findings.push_back({"metadata", record.error().detail()});
        return std::optional<Record>{};
    }

    std::string deleted_text() const {
        return std::string{"it was deleted after the copy of the metadata"} +
               (is_whole() ? "" : ", unless the directories lack its creation");
    }

    void keep_scope(const std::string& scope) {
        const auto [node, is_new] = result_.nodes.try_emplace(store::scope_path(scope).node);
        if (!is_new) return;
        records::ScopeRecord record;
        record.set_created_ms(now_ms_);
        record.set_nonce(random_.next());
        node->second.value = store::stored(record);
    }

    Result<void> recover_tables();
    Result<void> recover_bookmarks();
    Result<void> recover_workers(const stream::ReaderGroupName& group);

    // `retired`: deleted streams of this name have used the segment numbers below it.
    std::vector<SegmentId> mirrored(const StreamName& name, const std::set<SegmentId>& ids) const;
    void drop_predecessor(const StreamName& name, const records::StreamRecord& record, std::uint32_t retired,
                          std::set<SegmentId>& found);
    bool is_mirrored_again(const StreamName& name, const records::StreamRecord& record,
                           const std::set<SegmentId>& found) const;
    void note_unfinished(const StreamName& name, const std::set<SegmentId>& ids);
    void doubt_mirrored(const StreamName& name, const std::set<SegmentId>& found,
                        const std::optional<StreamHistory>& history, std::uint32_t alive_from);
    void follow_finish(const StreamName& name, records::StreamRecord& record, const std::set<SegmentId>& found,
                       std::uint32_t retired);

    const Tree& copy_;
    SegmentStates& segments_;
    Random& random_;
    const std::int64_t now_ms_;
    const std::span<const LogCoverage> logs_;
    // Every table that the copy or a segment names, with the partitions that the storage has for it.
    std::map<StreamName, std::set<SegmentId>> tables_;
    std::set<std::string> deleted_scopes_;
    bool has_new_epochs_ = false;  // in any stream
    Reconciled result_;

private:
    bool was_deleted(const StreamName& name, const records::KeyValueTableRecord& record,
                     const std::set<SegmentId>& found) const;
    bool rebuild_table(const StreamName& name, const std::vector<std::int32_t>& numbers);
    void keep_table(const StreamName& name, records::KeyValueTableRecord record);
};

}  // namespace millrace::controller::backup
