// SPDX-License-Identifier: Apache-2.0
//
// Finds the objects that a request names. Values and pure functions; any thread.
#pragma once

#include <optional>
#include <string>
#include <vector>

#include "common/base/result.h"
#include "common/model/segment_name.h"
#include "controller/service/protocol.h"
#include "controller/stream/companions.h"
#include "proto/controller/methods.h"

namespace millrace::controller::access {

namespace pb = service::pb;

// The streams of a reader group's configuration.
struct GroupStreams {
    std::vector<StreamName> streams;
    bool subscribes = false;  // the group holds back their retention
};

// Every name in it is safe to put into a resource, a token or a log line.
struct Subject {
    std::string scope;  // empty if the call concerns no single scope
    std::string name;   // of a stream, table or reader group; empty if the call concerns none
    std::string topic;  // as a request for a topic spells it
    pb::StreamInfo::AccessOperation operation = pb::StreamInfo::UNSPECIFIED;
    bool one_fixed_segment = false;  // of a stream's configuration
    GroupStreams group;
    bool wants_no_owner = false;      // for the group that the call creates
    std::vector<StreamName> written;  // the streams of the transactions of a bookmark
    bool of_reader = false;           // the bookmark belongs to a reader or a key range of the group `name`
    std::optional<stream::ReaderGroupName> subscriber;
    std::optional<StreamName> table;      // that of the workers of the group `name`
    std::vector<std::string> referenced;  // the streams of a schema's references; "" stands for the scope
    std::string change;                   // describes a change of the cluster
    bool routine = false;                 // not worth a log line

    std::string described() const { return !change.empty() ? change : name.empty() ? scope : scope + "/" + name; }
};

// Parses `body` as the row's request. Errors: kInvalidArgument; kPermissionDenied if only a node may send this body.
Result<Subject> subject_of(const proto::ControllerMethod& row, const std::string& body);

// Completes the words "cannot ..." of a refusal.
std::string purpose_of(const proto::ControllerMethod& row, const Subject& subject);

// Errors: kInvalidArgument.
Result<GroupStreams> streams_of(const pb::ReaderGroupConfiguration& config);

}  // namespace millrace::controller::access
