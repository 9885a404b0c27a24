// SPDX-License-Identifier: Apache-2.0
#include "common/load/load_report.h"

#include <array>
#include <utility>

#include "common/cluster/records.h"
#include "common/model/routing_hash.h"

namespace millrace::cluster {

std::uint32_t name_group_of(const StreamName& stream) {
    return static_cast<std::uint32_t>(murmur3_x64_128(as_bytes(stream.to_string()), 0) % kNameGroups);
}

const Member* holder_of(const ClusterState& state, std::uint32_t group) {
    const Member* holder = nullptr;
    std::uint64_t highest = 0;
    for (const auto& [id, member] : state.members) {
        if (!member.controller || member.state == NodeState::kLeaving) continue;
        const std::uint64_t hash = murmur3_x64_128(as_bytes(std::to_string(id) + " " + std::to_string(group)), 0);
        if (hash < highest) continue;
        highest = hash;
        holder = &member;
    }
    return holder;
}

Endpoint controller_inside(const Member& member) {
    return {member.data ? member.data_inside.host : member.controller->host, member.controller->port};
}

std::map<NodeId, LoadReport> divide(LoadReport report, const ClusterState& state) {
    std::map<NodeId, LoadReport> parts;
    std::array<LoadReport*, kNameGroups> by_group{};
    const LoadReport empty{report.interval, 0, report.containers, {}, report.sequence};
    for (std::uint32_t group = 0; group < kNameGroups; ++group) {
        const Member* const holder = holder_of(state, group);
        if (holder == nullptr) return {};
        by_group[group] = &parts.try_emplace(holder->id, empty).first->second;
        by_group[group]->groups |= std::uint64_t{1} << group;
    }
    for (auto& [name, stream] : report.streams) by_group[name_group_of(name)]->streams.emplace(name, std::move(stream));
    return parts;
}

std::string encode(const LoadReport& report) {
    records::LoadReport record;
    record.set_version(kRecordVersion);
    record.set_interval_ms(static_cast<std::uint32_t>(report.interval.count()));
    record.set_groups(report.groups);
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
    LoadReport report{std::chrono::milliseconds{record.interval_ms()}, record.groups(), {}, {}, record.sequence()};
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
