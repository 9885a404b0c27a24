// SPDX-License-Identifier: Apache-2.0
//
// Conversions that all protobuf records of this room share. Pure; any thread.
#pragma once

#include <algorithm>
#include <string>

#include "common/base/error_reasons.h"
#include "common/cluster/state.h"
#include "proto/records/cluster.pb.h"

namespace millrace::cluster {

inline constexpr std::uint32_t kRecordVersion = 1;

inline void set_address(records::Address* address, const Endpoint& endpoint) {
    address->set_host(endpoint.host);
    address->set_port(endpoint.port);
}

inline Endpoint to_endpoint(const records::Address& address) {
    return {address.host(), static_cast<std::uint16_t>(address.port())};
}

inline Result<NodeState> to_state(records::NodeState state) {
    if (records::NodeState_IsValid(state)) return static_cast<NodeState>(state);
    return Error{ErrorCode::kCorrupt, "a node has the unknown state " + std::to_string(state)};
}

void set_report(records::NodeReport* record, const NodeReport& report);
NodeReport to_report(const records::NodeReport& record);

// A kind that this version does not know counts as kBoth. Only a cluster of a higher level can have one.
LogKind to_log_kind(records::LogKind kind);
Settings to_settings(const records::ClusterSettings& record);

template <class Record>
ByChore<std::uint64_t> chores_of(const Record& record) {
    ByChore<std::uint64_t> requests;
    std::copy_n(record.chores().begin(), std::min<std::size_t>(record.chores().size(), kChores.size()),
                requests.all.begin());
    return requests;
}

template <class Record>
void set_chores(Record& record, const ByChore<std::uint64_t>& requests) {
    record.mutable_chores()->Assign(requests.all.begin(), requests.all.end());
}

// `what` names the record in errors.
template <class Record>
Result<Record> parse_record(const std::string& bytes, const std::string& what) {
    Record record;
    if (!record.ParseFromString(bytes) || record.version() == 0)
        return Error{ErrorCode::kCorrupt, what + " is damaged"};
    if (record.version() == kRecordVersion) return record;
    return Error{ErrorCode::kUnsupported,
                 kNewerVersionWrote + what + " (layout " + std::to_string(record.version()) + ")"};
}

}  // namespace millrace::cluster
