// SPDX-License-Identifier: Apache-2.0
//
// Companion streams are created and deleted with their owner. "_RG<group>" holds the state of a reader group, and
// "_MARK<stream>" holds a stream's watermarks (docs/protocol/routing.md#names). Pure; any thread.
#pragma once

#include <optional>
#include <string>

#include "common/model/segment_name.h"

namespace millrace::controller::stream {

struct ReaderGroupName {
    std::string scope;
    std::string group;

    std::string to_string() const { return scope + "/" + group; }
    auto operator<=>(const ReaderGroupName&) const = default;
};

StreamName state_of(const ReaderGroupName& group);
// Returns the reader group whose state `stream` holds, if any.
std::optional<ReaderGroupName> group_of(const StreamName& stream);

// Returns the watermark stream of `stream`. Empty if `stream` is itself a companion, or if its name is too long for the
// prefix.
std::optional<StreamName> marks_of(const StreamName& stream);
// Returns the stream whose watermarks `stream` holds, if any.
std::optional<StreamName> marked_by(const StreamName& stream);

}  // namespace millrace::controller::stream
