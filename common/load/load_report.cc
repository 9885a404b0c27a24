// SPDX-License-Identifier: Apache-2.0
#include "common/load/load_report.h"

#include <algorithm>
#include <array>
#include <utility>

#include "common/cluster/records.h"
#include "common/model/routing_hash.h"

namespace millrace::cluster {
namespace {

bool may_hold_groups(const Member& member) { return member.controller && member.state != NodeState::kLeaving; }

// The controller with the highest claim holds the group. All nodes must compute the same numbers.
std::uint64_t claim_on(std::uint32_t group, NodeId node) {
    // This is the last step of MurmurHash3, which is cheap enough for all groups and nodes.
    std::uint64_t hash = std::uint64_t{node} << 32 | group;
    hash = (hash ^ hash >> 33) * 0xff51afd7ed558ccd;
    hash = (hash ^ hash >> 33) * 0xc4ceb9fe1a85ec53;
    return hash ^ hash >> 33;
}

constexpr std::uint32_t kGroupsPerWord = 64;
using GroupWords = std::array<std::uint64_t, kNameGroups / kGroupsPerWord>;

void set_groups(records::LoadReport& record, const NameGroups& groups) {
    GroupWords words{};
    for (std::uint32_t group = 0; group < kNameGroups; ++group)
        words[group / kGroupsPerWord] |= std::uint64_t{groups[group]} << group % kGroupsPerWord;
    record.mutable_fine_groups()->Assign(words.begin(), words.end());
}

Result<NameGroups> groups_of(const records::LoadReport& record) {
    GroupWords words{};
    if (record.fine_groups_size() != std::ssize(words))
        return Error{ErrorCode::kCorrupt, "the load report has a wrong number of groups"};
    std::ranges::copy(record.fine_groups(), words.begin());
    NameGroups groups;
    for (auto word = words.rbegin(); word != words.rend(); ++word)
        groups = groups << kGroupsPerWord | NameGroups{*word};
    return groups;
}

}  // namespace

std::uint32_t name_group_of(const StreamName& stream) {
    return static_cast<std::uint32_t>(murmur3_x64_128(as_bytes(stream.to_string()), 0) % kNameGroups);
}

const Member* holder_of(const ClusterState& state, std::uint32_t group) {
    const Member* holder = nullptr;
    std::uint64_t highest = 0;
    for (const auto& [id, member] : state.members) {
        if (!may_hold_groups(member)) continue;
        const std::uint64_t hash = claim_on(group, id);
        if (hash < highest) continue;
        highest = hash;
        holder = &member;
    }
    return holder;
}

std::vector<NodeId> holders_of(const ClusterState& state) {
    std::vector<NodeId> holders;
    std::vector<std::uint64_t> highest(kNameGroups);
    for (const auto& [id, member] : state.members) {
        if (!may_hold_groups(member)) continue;
        holders.resize(kNameGroups);
        for (std::uint32_t group = 0; group < kNameGroups; ++group) {
            const std::uint64_t hash = claim_on(group, id);
            if (hash < highest[group]) continue;
            highest[group] = hash;
            holders[group] = id;
        }
    }
    return holders;
}

Endpoint controller_inside(const Member& member) {
    return {member.data ? member.data_inside.host : member.controller->host, member.controller->port};
}

std::map<NodeId, LoadReport> divide(LoadReport report, const ClusterState& state) {
    const std::vector<NodeId> holders = holders_of(state);
    if (holders.empty()) return {};
    std::map<NodeId, LoadReport> parts;
    const LoadReport empty{report.interval, {}, report.containers, {}, report.sequence, report.pace};
    const auto part_for = [&](NodeId node) -> LoadReport& { return parts.try_emplace(node, empty).first->second; };
    for (std::uint32_t group = 0; group < kNameGroups; ++group) part_for(holders[group]).groups[group] = true;
    for (auto& [name, stream] : report.streams)
        part_for(holders[name_group_of(name)]).streams.emplace(name, std::move(stream));
    part_for(state.leader()).work = std::move(report.work);
    return parts;
}

std::string idle_reply() {
    records::LoadReply record;
    record.set_version(kRecordVersion);
    record.set_idle(true);
    return record.SerializeAsString();
}

bool is_idle_reply(const std::string& reply) {
    const auto record = parse_record<records::LoadReply>(reply, "the reply to a load report");
    return record && record->idle();
}

bool ReportThinner::pass(LoadReport& report) {
    const bool says_nothing_new = report.streams.empty() && report.groups == groups_ &&
                                  report.containers == containers_ &&
                                  std::ranges::all_of(report.work, [](std::uint64_t work) { return work == 0; });
    if (is_idle_ && says_nothing_new && skipped_ < kSkippedMax) {
        ++skipped_;
        ++all_skipped_;
        skipped_time_ += report.interval;
        return false;
    }
    // The idle time would dilute the first rates of a new load.
    if (says_nothing_new) report.interval += skipped_time_;
    // A skipped report is no gap, but a lost one still is.
    report.sequence -= all_skipped_;
    skipped_ = 0;
    skipped_time_ = {};
    groups_ = report.groups;
    containers_ = report.containers;
    return true;
}

std::string encode(const LoadReport& report) {
    records::LoadReport record;
    record.set_version(kRecordVersion);
    record.set_interval_ms(static_cast<std::uint32_t>(report.interval.count()));
    set_groups(record, report.groups);
    if (report.pace != 1) record.set_pace(report.pace);
    record.mutable_work()->Assign(report.work.begin(), report.work.end());
    record.set_sequence(report.sequence);
    for (const ContainerId container : report.containers) record.add_containers(container.number());
    for (const auto& [name, stream] : report.streams) {
        records::LoadReport::Stream& row = *record.add_streams();
        row.set_name(name.to_string());
        row.set_reshaped(stream.reshaped);
        for (const LoadReport::Segment& segment : stream.segments) {
            row.add_segments(segment.id.value);
            row.add_events(segment.events);
            row.add_bytes(segment.bytes);
        }
    }
    return record.SerializeAsString();
}

Result<LoadReport> decode_load_report(const std::string& bytes) {
    MR_TRY(const auto record, parse_record<records::LoadReport>(bytes, "the load report"));
    if (record.containers_size() > static_cast<int>(kHashSlots)) {
        return Error{ErrorCode::kCorrupt, "the load report names more containers than a cluster can have"};
    }
    if (!record.work().empty() && record.work_size() != record.containers_size()) {
        return Error{ErrorCode::kCorrupt, "the work in the load report does not match its containers"};
    }
    MR_TRY(const NameGroups groups, groups_of(record));
    LoadReport report{std::chrono::milliseconds{record.interval_ms()}, groups, {}, {}, record.sequence()};
    report.pace = std::clamp<std::uint32_t>(record.pace(), 1, kPaceMax);
    report.work.assign(record.work().begin(), record.work().end());
    for (const std::uint32_t container : record.containers()) report.containers.emplace_back(container);
    for (const records::LoadReport::Stream& row : record.streams()) {
        MR_TRY(const StreamName name, StreamName::parse(row.name()));
        if (row.events_size() != row.segments_size() || row.bytes_size() != row.segments_size()) {
            return Error{ErrorCode::kCorrupt,
                         "the counts of '" + row.name() + "' in the load report do not match its segments"};
        }
        LoadReport::Stream& stream = report.streams[name];
        stream.reshaped = row.reshaped();
        for (int i = 0; i < row.segments_size(); ++i) {
            stream.segments.push_back({SegmentId{row.segments(i)}, row.events(i), row.bytes(i)});
        }
    }
    return report;
}

}  // namespace millrace::cluster
