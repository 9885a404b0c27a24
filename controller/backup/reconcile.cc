// SPDX-License-Identifier: Apache-2.0
#include "controller/backup/reconcile.h"

#include <algorithm>
#include <optional>
#include <set>
#include <utility>

#include "common/base/text.h"
#include "common/model/copy.h"
#include "common/runtime/mutant.h"
#include "controller/backup/reconciler.h"
#include "controller/backup/stream_history.h"
#include "controller/backup/topic_recovery.h"
#include "controller/schemas/nodes.h"
#include "controller/store/histories.h"
#include "controller/store/partitions.h"
#include "controller/store/paths.h"
#include "controller/store/records.h"
#include "controller/store/retired_names.h"
#include "controller/store/topics.h"
#include "controller/store/values.h"
#include "controller/stream/companions.h"

namespace millrace::controller::backup {

namespace {

constexpr std::string_view kTransactionMark = "#transaction.";

// Also for the partitions of tables. Empty for a name that no controller would give.
std::optional<ParsedSegmentName> parse_owned_name(std::string name, bool is_table) {
    if (is_table) {
        const std::size_t suffix = name.rfind(std::string{kTableSuffix} + "/");
        if (suffix == std::string::npos) return std::nullopt;
        name.erase(suffix, kTableSuffix.size());
    }
    Result<ParsedSegmentName> parsed = parse_segment_name(name);
    if (!parsed || segment_name(parsed->stream, parsed->segment) != name) return std::nullopt;
    if (parsed->segment.epoch().number() > stream::kMaxEpoch || parsed->segment.number() > kSegmentNumberMax)
        return std::nullopt;
    return std::move(*parsed);
}

class Reconciliation : Reconciler {
public:
    using Reconciler::Reconciler;

    Result<Reconciled> run() {
        sort_segments();
        sort_nodes();
        for (const auto& [name, found] : streams_) MR_TRY_VOID(recover_stream(name, found));
        for (const StreamName& group : groups_) {
            if (!is_whole()) {
                note("group", group,
                     "its position may lie beyond the recovered events. Reset it before writers start, to a time "
                     "before its oldest unread event");
            } else if (has_new_epochs_) {
                note("group", group,
                     "its position is valid, unless it reads a stream that has new epochs. Then reset it to a time "
                     "before its oldest unread event");
            }
        }
        MR_TRY_VOID(recover_tables());
        MR_TRY_VOID(recover_bookmarks());
        for (const StreamName& group : groups_) MR_TRY_VOID(recover_workers({group.scope, group.stream}));
        return std::move(result_);
    }

private:
    void sort_segments() {
        std::map<std::string, std::set<std::string>> transactions;  // ids, by stream
        for (auto at = segments_.begin(); at != segments_.end();) {
            const auto& [name, state] = *at;
            if (const std::size_t mark = name.find(kTransactionMark); mark != std::string::npos) {
                transactions[name.substr(0, name.rfind('/', mark))].insert(name.substr(mark));
                at = segments_.erase(at);
                continue;
            }
            const bool is_table = state.table_key_bytes >= 0;
            if (const auto owned = parse_owned_name(name, is_table)) {
                (is_table ? tables_ : streams_)[owned->stream].insert(owned->segment);
            }
            ++at;
        }
        for (const auto& [stream, ids] : transactions) {
            result_.findings.push_back(
                {"stream " + stream,
                 "the events of " + counted(ids.size(), "unfinished transaction") + " are lost, in whole or in part"});
        }
    }

    void sort_nodes() {
        // A copy can be older than the first controller. The next one upgrades the first format.
        records::FormatRecord format;
        format.set_version(1);
        result_.nodes[std::string{store::kRoot}].value = format.SerializeAsString();
        for (const auto& [path, node] : copy_) {
            const Listed listed = classify(path);
            if (listed.kind == Listed::Kind::kStream) streams_.try_emplace(listed.name);
            if (listed.kind == Listed::Kind::kTable) tables_.try_emplace(listed.name);
            if (listed.kind == Listed::Kind::kReaderGroup) {
                streams_.try_emplace(stream::state_of({listed.name.scope, listed.name.stream}));
            }
            if (listed.kind == Listed::Kind::kScope && node.rewritten) {
                deleted_scopes_.insert(listed.name.scope);
            } else if (listed.kind == Listed::Kind::kScope || path == store::kRoot ||
                       path.starts_with(store::kRetired) || path.starts_with(store::kUsers)) {
                result_.nodes[path].value = node.value;
            } else if (const std::string scope = schemas::scope_of_node(path);
                       !scope.empty() && !deleted_scopes_.contains(scope)) {
                result_.nodes[path].value = node.value;
            }
        }
        // A recovery writes one record for each deleted stream. The next controller moves them into their buckets.
        std::string& root = result_.nodes[std::string{store::kRoot}].value;
        if (format.ParseFromString(root) && format.tidy()) {
            format.clear_tidy();
            root = format.SerializeAsString();
        }
    }

    // Segments with lower numbers belong to streams that users have deleted. The number that a bucket's older names
    // share does not count, because it may have risen after a stream was created.
    Result<std::uint32_t> retired_number(const StreamName& name) {
        const store::DeepPath path = store::retired_path(name);
        MR_TRY(const auto noted, record_at<records::RetiredStreamRecord>(path.node));
        const std::uint32_t number = noted ? noted->next_number() : 0;
        const auto bucket = result_.nodes.find(path.outer);
        if (bucket == result_.nodes.end()) return number;
        const auto names = store::RetiredNames::parse(path.outer, bucket->second.value);
        if (names) return std::max(number, names->own_next_number(name).value_or(0));
        if (names.error().is(ErrorCode::kUnsupported)) return names.error();
        result_.findings.push_back({"metadata", names.error().detail()});
        result_.nodes.erase(bucket);
        return number;
    }

    Result<void> recover_stream(const StreamName& name, std::set<SegmentId> found) {
        MR_TRY(const auto record, record_at<records::StreamRecord>(store::stream_path(name).node));
        MR_TRY(std::uint32_t alive_from, retired_number(name));
        std::optional<StreamHistory> history;
        std::string why_rebuilt = "it was created after the copy of the metadata";
        // A mirror gives a stream the numbers of its source, which a deleted stream of that name may have had too.
        const bool is_retired = record && record->next_number() <= alive_from && record->copied_from().empty();
        const auto retired = alive_from;
        if (record) drop_predecessor(name, *record, retired, found);
        const bool is_mirrored = !mirrored(name, found).empty();
        bool is_unknown_copy =
            is_mirrored && (!record || record->copied_from().empty() || is_mirrored_again(name, *record, found));
        if (is_unknown_copy && is_whole()) {
            // Whole logs have no segment of an earlier stream.
            if (record) why_rebuilt = "it was deleted and mirrored after the copy of the metadata";
            has_new_epochs_ = has_new_epochs_ || record || retired > 0;
            alive_from = 0;
        } else if (record && (record->has_remove() || record->topic().deleting() ||
                              deleted_scopes_.contains(name.scope) || is_retired)) {
            alive_from = std::max(alive_from, record->next_number());
        } else if (record) {
            Result<StreamHistory> read = StreamHistory::read(copy_, name, *record);
            if (!read && read.error().is(ErrorCode::kUnsupported)) return read.error();
            if (!read) {
                why_rebuilt = "its metadata is unusable (" + read.error().detail() + ")";
            } else if (const auto first = first_number_of_successor(name, *read, found)) {
                why_rebuilt = "it was deleted and created again after the copy of the metadata";
                // A mirror's successor also has numbers that the saved stream had used.
                is_unknown_copy = is_mirrored;
                alive_from = is_mirrored && is_whole() ? 0 : *first;
                has_new_epochs_ = has_new_epochs_ || is_mirrored;
            } else if (was_deleted(name, *record, *read, found)) {
                alive_from = read->record().next_number();
                for (const SegmentId id : found) {
                    alive_from = std::max(alive_from, static_cast<std::uint32_t>(id.number()) + 1);
                }
                const auto group = stream::group_of(name);
                if (group) note("group", {group->scope, group->group}, deleted_text());
                if (!group && !stream::marked_by(name)) note("stream", name, deleted_text());
            } else {
                history = std::move(*read);
                alive_from = static_cast<std::uint32_t>(history->first_number());
            }
        }
        if (is_unknown_copy && !is_whole()) doubt_mirrored(name, found, history, alive_from);
        if (history && history->record().has_copy()) follow_finish(name, history->record(), found, retired);
        std::set<SegmentId> unknown;
        for (const SegmentId id : found) {
            if (std::cmp_greater_equal(id.number(), alive_from) && (!history || id.epoch() > history->epoch()) &&
                !(history && is_unlisted(name, *history, id))) {
                unknown.insert(id);
            }
        }
        if (!history) note_unfinished(name, unknown);
        MR_TRY(const bool wanted, recover_companion(name, history, unknown));
        // Segments of epochs up to this one may be missing. Those of later ones are found or added.
        const StreamEpoch copied_epoch = history ? history->epoch() : StreamEpoch{-1};
        // A position in a later epoch means nothing once the recovery has renumbered those. A topic keeps its ids.
        std::optional<records::EpochRecord> last_valid;
        if (history) last_valid = history->record().current();
        if (!wanted) {
            history.reset();
            unknown.clear();
        } else if (recover_topic(name, history, unknown, why_rebuilt)) {
            if (last_valid) last_valid = history->record().current();
            unknown.clear();
        } else if (history && !unknown.empty()) {
            note("stream", name,
                 std::string{"it was scaled after the copy of the metadata. Its later epochs "} +
                     (is_whole() ? "" : "may lack segments, and ") + "have new numbers and key ranges");
            // The source may get the same numbers, and a mirror would then skip the rest of the earlier segments.
            if (history->record().has_copy() && !history->record().copy().finishing()) {
                history->record().clear_copy();
                note("stream", name,
                     "no mirror can go on with these epochs, so this copy now takes writers, and any retention policy "
                     "applies. Unless it has events that its source lacks, delete it, and mirror it again");
            }
        } else if (!unknown.empty()) {
            history = StreamHistory::blank(guess_config(name, unknown), now_ms_);
            if (!stream::group_of(name)) {
                note("stream", name,
                     why_rebuilt + ". It is rebuilt from the " + counted(unknown.size(), "segment") +
                         (is_whole() ? " that it had" : " in the storage, and may have had more") +
                         ". Its retention policy and tags are lost; check its scaling policy");
            }
        } else if (!history && record && alive_from < record->next_number()) {
            note("stream", name, "it is lost: " + why_rebuilt + ", and the storage has none of its segments");
        }

        const std::map<SegmentId, std::int64_t> readable =
            history ? history->readable() : std::map<SegmentId, std::int64_t>{};
        records::RetiredStreamRecord used;
        used.set_next_number(std::max(alive_from, record ? record->next_number() : 0));
        for (const SegmentId id : found) {
            used.set_next_number(std::max(used.next_number(), static_cast<std::uint32_t>(id.number()) + 1));
            if (!readable.contains(id) && !unknown.contains(id)) segments_.erase(segment_name(name, id));
        }
        // A scale creates its successors before it seals anything, so only a seal leaves no segment open.
        const bool was_sealed = is_whole() && are_sealed(name, found);
        // Only a stream's first epoch has known key ranges.
        const bool has_new_epochs = std::ranges::any_of(unknown, [](SegmentId id) { return id.epoch().number() > 0; });
        has_new_epochs_ = has_new_epochs_ || has_new_epochs;
        if (!unknown.empty()) MR_TRY_VOID(adopt_segments(name, *history, unknown));
        if (history) {
            if (was_sealed) history->seal();
            if (is_mirrored && history->record().copied_from().empty())
                history->record().set_copied_from(kUnknownSource);
            if (history->record().has_topic()) follow_settings(history->record(), partitions_of(name, found));
            keep_stream(name, *history, copied_epoch, last_valid);
            judge_writers(name, *history, is_whole() && !has_new_epochs);
        } else {
            result_.nodes[store::retired_path(name).node].value = store::stored(used);
        }
        return ok();
    }

    // Leaves out the segments that are gone, and those that belong to no topic.
    FoundPartitions partitions_of(const StreamName& name, const std::set<SegmentId>& ids) const {
        FoundPartitions partitions;
        for (const SegmentId id : ids) {
            const auto segment = segments_.find(segment_name(name, id));
            if (segment != segments_.end() && segment->second.policy.partition)
                partitions.emplace(id, *segment->second.policy.partition);
        }
        return partitions;
    }

    // Whether this is a segment that a sealed stream got for a partition. It is empty, and no epoch lists it.
    bool is_unlisted(const StreamName& name, const StreamHistory& history, SegmentId id) const {
        const SegmentState& segment = segments_.at(segment_name(name, id));
        return history.record().state() == records::StreamRecord::SEALED && id.epoch() == next(history.epoch()) &&
               segment.policy.partition && segment.policy.partition->first_segment == id && segment.length == 0;
    }

    // A store takes a topic's barrier for a plain segment. It is empty, and the last one of its epoch.
    bool may_be_barrier(const StreamName& name, SegmentId id, const std::set<SegmentId>& found) const {
        const SegmentState& segment = segments_.at(segment_name(name, id));
        const auto later = found.upper_bound(id);
        return !segment.policy.partition && segment.length == 0 && id.epoch() > StreamEpoch{0} &&
               (later == found.end() || later->epoch() > id.epoch());
    }

    // Adds the segments `ids` to the history if they are those of one topic, and otherwise returns false. Without a
    // history, it also removes the segments of older streams and topics from `ids`.
    bool recover_topic(const StreamName& name, std::optional<StreamHistory>& history, std::set<SegmentId>& ids,
                       const std::string& why) {
        const FoundPartitions all = partitions_of(name, ids);
        if (all.empty() && !(history && history->record().has_topic())) return false;
        std::set<SegmentId> barriers;
        for (const SegmentId id : ids) {
            if (may_be_barrier(name, id, ids)) barriers.insert(id);
        }
        std::erase_if(ids, [&barriers](SegmentId id) { return barriers.contains(id); });
        if (all.empty()) return false;
        const SegmentId newest = std::ranges::max(ids, {}, &SegmentId::number);
        const auto topic_of = [&all](SegmentId id) { return all.contains(id) ? all.at(id).topic_id : 0; };
        // The stream may have become the topic, and then its plain segments are the prelude.
        const bool was_plain = all.contains(newest) &&
                               std::ranges::all_of(all,
                                                   [&](const auto& one) {
                                                       return topic_of(one.first) != topic_of(newest) ||
                                                              one.second.first_segment.epoch() > StreamEpoch{0};
                                                   }) &&
                               !MR_MUTANT("recover.drops_prelude");
        if (!history) {
            std::erase_if(ids, [&](SegmentId id) {
                return topic_of(id) != topic_of(newest) && !(was_plain && topic_of(id) == 0);
            });
            if (!all.contains(newest)) return false;
        }
        const FoundPartitions found = partitions_of(name, ids);
        StreamHistory topic = history ? *history : StreamHistory::blank(guess_config(name, ids), now_ms_);
        if (!history && topic.record().config().scale_type() != 0) topic.record().mutable_config()->set_min_segments(1);
        Result<void> done = Error{ErrorCode::kCorrupt, "the copy of the metadata lacks the keys of its older segments"};
        if (found.size() == ids.size())
            done = follow_partitions(topic.record(), found, std::max(static_cast<std::uint32_t>(logs_.size()), 1u));
        if (done) done = topic.extend_topic(name, found, barriers, now_ms_);
        if (!done) {
            if (history) history->record().clear_topic();
            note("stream", name,
                 "it is no longer a topic: " + done.error().detail() +
                     ". 'millrace stream update --partitions' makes it one again, with new offsets");
            return false;
        }
        std::set<std::int32_t> partitions;
        for (const auto& [id, partition] : found) partitions.insert(partition.index);
        if (!history) {
            note("stream", name,
                 why + ". This topic is rebuilt from " + std::to_string(partitions.size()) + " of its " +
                     counted(static_cast<std::size_t>(topic.record().topic().partitions_size()), "partition") +
                     ". Its tags and some of its settings are lost; check retention.bytes");
        } else if (!history->record().has_topic()) {
            note("stream", name, "it became a topic after the copy of the metadata. Check its settings");
        } else if (!is_whole()) {
            note("stream", name, "it was scaled after the copy of the metadata. Its later epochs may lack segments");
        }
        has_new_epochs_ = has_new_epochs_ || (!is_whole() && topic.epoch() > StreamEpoch{0});
        history = std::move(topic);
        return true;
    }

    // False if none of the segments exists.
    bool are_sealed(const StreamName& name, const std::set<SegmentId>& ids) const {
        bool any = false;
        for (const SegmentId id : ids) {
            const auto segment = segments_.find(segment_name(name, id));
            if (segment == segments_.end()) continue;
            if (!segment->second.sealed) return false;
            any = true;
        }
        return any;
    }

    // Only a deletion removes a current segment that has no successor. Without whole logs, a missing segment may also
    // mean that its log ends early, and then the stream's other segments must stay.
    bool was_deleted(const StreamName& name, const records::StreamRecord& copied, const StreamHistory& history,
                     const std::set<SegmentId>& found) const {
        if (copied.state() == records::StreamRecord::CREATING || MR_MUTANT("recover.deleted_stream_returns"))
            return false;
        const auto is_gone = [&](const auto& segment) {
            const SegmentId id = store::to_segment(segment).id;
            return !found.contains(id) && is_replayed(segment_name(name, id));
        };
        if (std::ranges::none_of(copied.current().segments(), is_gone)) return false;
        const auto is_own = [&history](SegmentId id) { return id.number() >= history.first_number(); };
        const auto is_later = [&history](SegmentId id) { return id.epoch() > history.epoch(); };
        return std::ranges::none_of(found, is_own) ||
               (is_whole() && !copied.has_scale() && are_sealed(name, found) && std::ranges::none_of(found, is_later));
    }

    // The mark in a writer's home segment vouches for the parts of its requests in all other segments. That stays true
    // only if no segment has lost more than the home, and the keys keep their segments.
    void judge_writers(const StreamName& name, const StreamHistory& history, bool is_exact) {
        std::vector<SegmentState*> own;
        for (const auto& [id, start] : history.readable()) own.push_back(&segments_.at(segment_name(name, id)));
        const bool is_one_moment = is_exact || own.size() == 1 || MR_MUTANT("recover.homes_vouch_for_lost_parts");
        if (is_one_moment && std::ranges::none_of(own, &SegmentState::is_cut)) return;
        for (SegmentState* const segment : own) segment->voids_writers = true;
    }

    // A segment's epoch does not decide its container, so a new name needs no move.
    Result<void> adopt_segments(const StreamName& name, StreamHistory& history, const std::set<SegmentId>& unknown) {
        auto renamed = history.extend(unknown, now_ms_);
        if (!renamed) return std::move(renamed).error().while_doing("stream " + name.to_string());
        SegmentStates adopted;
        for (const auto& [old_id, new_id] : *renamed) {
            auto segment = segments_.extract(segment_name(name, old_id));
            segment.mapped().stored_as = std::exchange(segment.key(), segment_name(name, new_id));
            adopted.insert(std::move(segment));
        }
        segments_.merge(adopted);
        return ok();
    }

    // Returns the lowest number among the segments that belong to a later stream of the same name. Such a segment has a
    // number that the saved stream had not used yet, although that stream was sealed, another topic, or past the epoch
    // of the segment or of its partition.
    std::optional<std::uint32_t> first_number_of_successor(const StreamName& name, const StreamHistory& history,
                                                           const std::set<SegmentId>& found) const {
        const records::StreamRecord& record = history.record();
        const auto is_foreign = [&](SegmentId id) {
            const std::optional<PartitionSpec>& partition = segments_.at(segment_name(name, id)).policy.partition;
            if (record.has_topic() && id.epoch() > history.epoch() && may_be_barrier(name, id, found)) return false;
            if (record.has_topic() && (!partition || partition->topic_id != record.topic().id())) return true;
            if (record.state() == records::StreamRecord::SEALED) return !is_unlisted(name, history, id);
            return (partition && !record.has_topic() ? partition->first_segment : id).epoch() <= history.epoch();
        };
        std::optional<std::uint32_t> first;
        for (const SegmentId id : found) {
            const auto number = static_cast<std::uint32_t>(id.number());
            if (number >= record.next_number() && is_foreign(id)) {
                first = std::min(number, first.value_or(number));
            }
        }
        return first;
    }

    records::ConfigRecord guess_config(const StreamName& name, const std::set<SegmentId>& found) const {
        const auto state_of = [&](SegmentId id) -> const SegmentState& { return segments_.at(segment_name(name, id)); };
        const segments::CreateOptions& policy = state_of(*found.rbegin()).policy;
        const auto open = std::ranges::count_if(found, [&](SegmentId id) { return !state_of(id).sealed; });
        records::ConfigRecord config;
        config.set_scale_type(is_copy(policy) ? 0 : static_cast<std::uint32_t>(policy.scale_type));
        config.set_target_rate(policy.target_rate);
        config.set_scale_factor(config.scale_type() == 0 ? 0 : 2);
        config.set_min_segments(static_cast<std::int32_t>(std::clamp<std::int64_t>(open, 1, stream::kMaxSegments)));
        config.set_rollover_bytes(policy.rollover_bytes);
        return config;
    }

    // Returns whether the stream should stay. Every stream does that is neither a group's state nor watermarks.
    Result<bool> recover_companion(const StreamName& name, const std::optional<StreamHistory>& history,
                                   const std::set<SegmentId>& unknown) {
        bool has_bytes = false;
        if (history) {
            for (const auto& [id, start] : history->readable()) {
                const auto segment = segments_.find(segment_name(name, id));
                has_bytes |= segment != segments_.end() && segment->second.length > segment->second.start;
            }
        }
        if (const auto owner = stream::marked_by(name)) {
            if (has_bytes || !unknown.empty()) {
                note("stream", *owner, "its watermarks are removed, because they may point at lost events");
            }
            return false;
        }
        const auto group = stream::group_of(name);
        if (!group) return true;
        const StreamName group_name{group->scope, group->group};
        MR_TRY(const auto record, record_at<records::ReaderGroupRecord>(store::reader_group_path(*group).node));
        const auto has_state = [&](SegmentId id) {
            const std::string segment = segment_name(name, id);
            return is_replayed(segment) && segments_.at(segment).length > segments_.at(segment).start;
        };
        // A controller adopts the state when a client creates the group.
        if (!history && std::ranges::any_of(unknown, has_state)) {
            note("group", group_name,
                 "it was created after the copy of the metadata. Create it again with the same settings, and it "
                 "continues at its position");
            groups_.push_back(group_name);
            return true;
        }
        if (!has_bytes) {
            if (history || !unknown.empty()) {
                note("group", group_name,
                     std::string{"it is lost, because "} +
                         (history ? "its state was never tiered" : "it was created after the copy of the metadata") +
                         ". Create it again");
            }
            return false;
        }
        groups_.push_back(group_name);
        if (!record) return true;
        result_.nodes[store::reader_group_path(*group).node].value = store::stored(*record);
        if (store::is_subscriber(*record)) result_.nodes.try_emplace(store::subscriber_path(*group).node);
        return true;
    }

    void follow_truncations(const StreamName& name, StreamHistory& history) {
        std::map<SegmentId, std::int64_t> starts = history.readable();
        std::set<SegmentId> filled;
        for (auto& [id, start] : starts) {
            const SegmentState& segment = segments_.at(segment_name(name, id));
            start = std::max(start, segment.first_position());
            if (segment.length > start) filled.insert(id);
        }
        history.raise_head(starts, filled);
        const std::map<SegmentId, std::int64_t> readable = history.readable();
        bool has_gap = false;
        for (const auto& [id, start] : starts) {
            const auto kept = readable.find(id);
            if (kept == readable.end()) segments_.erase(segment_name(name, id));
            // A topic's cut may lie beyond its head without any loss, and a reader from the head begins behind it.
            if (kept != readable.end() && kept->second != start &&
                !segments_.at(segment_name(name, id)).policy.partition)
                has_gap = true;
        }
        if (has_gap) {
            note("stream", name, "a truncation is recovered only in part, so readers will get a truncation error");
        }
    }

    void describe_partitions(const StreamName& name, const StreamHistory& history) {
        const records::TopicRecord& topic = history.record().topic();
        const store::PartitionIndex index{topic};
        const auto place = [&](SegmentId id) { return container_of(segment_name(name, id), topic.containers()); };
        for (const auto& [id, start] : history.readable()) {
            const std::optional<PartitionSpec> spec = index.spec_of({id, history.keys_of(id)});
            // An empty segment that only begins the history may lie elsewhere.
            if (spec && place(id) == place(spec->first_segment))
                segments_.at(segment_name(name, id)).policy.partition = spec;
        }
    }

    void end_history(const StreamName& name, records::StreamRecord& record, const records::EpochRecord& last,
                     std::uint64_t nonce) {
        store::HistoryEnd end;
        for (const stream::Segment& one : store::to_segments(last.segments())) {
            const auto segment = segments_.find(segment_name(name, one.id));
            end[one.id] = segment == segments_.end() ? 0 : segment->second.length;
        }
        store::end_history(record, end, nonce);
    }

    // `last_valid` is empty for a rebuilt stream, whose earlier histories are unknown.
    void keep_stream(const StreamName& name, StreamHistory& history, StreamEpoch copied_epoch,
                     const std::optional<records::EpochRecord>& last_valid) {
        const bool is_guessed = history.epoch() > copied_epoch;
        const records::StreamRecord& record = history.record();
        const records::ConfigRecord& config = record.config();
        RecoveredStream recovered{name, is_guessed ? 0 : kCompleteForGood, 0, {}};
        for (const auto& segment : record.current().segments()) recovered.end[store::to_segment(segment).id] = 0;
        std::size_t missing = 0;
        std::size_t unsealed = 0;
        for (const auto& [id, start] : history.readable()) {
            const auto [at, is_new] = segments_.try_emplace(segment_name(name, id));
            SegmentState& segment = at->second;
            const bool is_current = recovered.end.contains(id);
            const bool sealed = !is_current || record.state() == records::StreamRecord::SEALED;
            missing += is_new && id.epoch() <= copied_epoch ? 1 : 0;
            unsealed += segment.sealed && !sealed ? 1 : 0;
            segment.is_new = is_new;
            segment.sealed = sealed;
            segment.start = std::max(segment.start, start);
            segment.length = std::max(segment.length, start);
            segment.policy = {static_cast<std::int8_t>(config.scale_type()), config.target_rate(),
                              config.rollover_bytes()};
            if (record.has_copy()) segment.policy.scale_type = kCopyScaleType;
            if (is_current) recovered.end[id] = segment.length;
            recovered.complete_ms = std::min(recovered.complete_ms, segment.complete_ms);
            recovered.bytes += segment.length - std::max(start, segment.first_position());
        }
        if (record.has_topic()) describe_partitions(name, history);
        if (missing > 0 && !is_whole()) {
            note("stream", name,
                 "the storage lacks " + counted(missing, "segment") +
                     " (never tiered, or deleted after the copy of the metadata); empty ones take their place");
        }
        if (unsealed > 0) {
            // The events that followed in their successors are lost, and nothing tells when the seal happened.
            recovered.complete_ms = 0;
            note("stream", name,
                 "a seal or scale after the copy of the metadata is undone, in " + counted(unsealed, "segment"));
        }
        if (is_whole()) recovered.complete_ms = std::max(recovered.complete_ms, kCompleteToTheEnd);
        const std::uint64_t nonce = random_.next();
        if (last_valid) end_history(name, history.record(), *last_valid, nonce);
        follow_truncations(name, history);
        history.list_prelude([&](const stream::Segment& one) {
            const SegmentState& segment = segments_.at(segment_name(name, one.id));
            return store::OldSegment{one, segment.start, segment.length, now_ms_};
        });
        keep_scope(name.scope);
        result_.nodes.erase(store::retired_path(name).node);
        // With a new nonce, the ids of earlier transactions are unknown. Their recorded outcomes may no longer be true.
        history.write(name, nonce, result_.nodes);
        result_.streams.push_back(std::move(recovered));
    }

    // Every name that the copy or a segment has, with the segments that the storage has for it.
    std::map<StreamName, std::set<SegmentId>> streams_;
    std::vector<StreamName> groups_;  // those that stay
};

}  // namespace

Result<Reconciled> reconcile(const Tree& copy, SegmentStates& segments, Random& random, std::int64_t now_ms,
                             std::span<const LogCoverage> logs) {
    return Reconciliation{copy, segments, random, now_ms, logs}.run();
}

}  // namespace millrace::controller::backup
