// SPDX-License-Identifier: Apache-2.0
//
// The controller's calls for reader groups.
// Thread rule: executor-confined. Lifetime: the controller client outlives every call.
#pragma once

#include "client/control/controller_client.h"
#include "client/group/state.h"
#include "millrace/reader_group.h"

namespace millrace::client::group {

Error no_such_group(const GroupName& group);

// A ReaderGroupConfiguration.
std::string serialized_config(const GroupName& group, const Config& config);

// Returns the stored configuration, whose id shows whether this call created the group. A group `for_others` gets no
// owner.
Task<Result<Config>> create_group(ControllerClient& controller, GroupName group, Config config,
                                  bool for_others = false);
Task<Result<Config>> fetch_config(ControllerClient& controller, GroupName group);
// Returns 0 if the server has no tickets.
Task<Result<std::uint64_t>> take_ticket(ControllerClient& controller);
// Increments the generation. Returns false if the stored id or generation differs from that of `config`.
// kFailedPrecondition: since the `ticket`, a reader has opened its bookmark, or the group was reset.
Task<Result<bool>> update_config(ControllerClient& controller, GroupName group, Config config,
                                 std::uint64_t ticket = 0);
Task<Result<void>> delete_group(ControllerClient& controller, GroupName group, Config config);
// kFailedPrecondition: the controller refuses the cut.
Task<Result<void>> update_subscriber(ControllerClient& controller, GroupName group, Config config, StreamName stream,
                                     Cut cut);

}  // namespace millrace::client::group
