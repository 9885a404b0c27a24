// SPDX-License-Identifier: Apache-2.0
#include "cli/node_settings.h"

namespace millrace::cli {

NodeSettings::NodeSettings(NodeRoles roles)
    : ServerSettings{true},
      is_controller{roles != NodeRoles::kSegmentStore},
      is_store{roles != NodeRoles::kController} {
    const auto leave_all_out = [this](std::initializer_list<const config::SettingBase*> settings) {
        for (const config::SettingBase* setting : settings) leave_out(*setting);
    };
    leave_all_out({&journal_file, &journal_total, &journal_batch, &journal_keep_free, &storage_dir, &keyvalue_cache,
                   &keyvalue_buffers});
    if (is_store) return;
    leave_all_out({&data_dir, &storage_place, &advertise_inside, &segmentstore_port, &send_queue, &first_frame,
                   &incomplete, &stall, &tiering_window, &tiering_age, &cache, &admitted, &received, &unsent,
                   &table_memory});
}

Result<void> NodeSettings::validate() const {
    MR_TRY_VOID(ServerSettings::validate());
    const auto wrong = [](const config::SettingBase& setting, const std::string& why) {
        return Error{ErrorCode::kInvalidArgument, setting.culprit() + ": " + why};
    };
    // This setting may be missing when the command only prints the settings.
    if (zookeeper.given()) {
        const auto address = metadata::ZooKeeperAddress::parse(*zookeeper);
        if (!address) return wrong(zookeeper, address.error().detail());
    }
    if (*acks > *copies) return conflict(acks, copies, "an event cannot be on more bookies than it is sent to");
    return ok();
}

metadata::ZooKeeperOptions NodeSettings::zookeeper_options() const {
    return {.address = metadata::ZooKeeperAddress::parse(*zookeeper).value(),
            .ledgers = *ledgers,
            .session_timeout = std::chrono::duration_cast<std::chrono::milliseconds>(*session)};
}

}  // namespace millrace::cli
