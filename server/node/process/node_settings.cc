// SPDX-License-Identifier: Apache-2.0
#include "server/node/process/node_settings.h"

#include "common/cluster/zones.h"
#include "server/os/secret_files.h"
#include "server/settings/secret_names.h"

namespace millrace::server {
namespace {

// A file must hold four of the largest entries of a ledger.
constexpr std::uint64_t kJournalFileBytesMin = 8 * 1024 * 1024;
// Writers are throttled with 512 MiB left, because what they have sent by then must still fit.
constexpr std::uint64_t kJournalTotalBytesMin = 1024 * 1024 * 1024;

}  // namespace

NodeSettings::NodeSettings(NodeRoles roles)
    : ServerSettings{true},
      is_controller{roles != NodeRoles::kSegmentStore},
      is_store{roles != NodeRoles::kController} {
    const auto leave_all_out = [this](std::initializer_list<const config::SettingBase*> settings) {
        for (const config::SettingBase* setting : settings) leave_out(*setting);
    };
    leave_all_out({&journal_batch, &journal_sync_interval, &storage_dir, &keyvalue_cache, &keyvalue_buffers});
    if (is_store) return;
    leave_all_out({&metadata_copy, &event_loops, &main_loop_load, &main_loop_connections, &erase_after,
                   &compaction_rate, &compaction_grace, &scrub_every, &scrub_rate, &bookie_gather, &storage_compression,
                   &log_compression});
    leave_all_out(
        {&data_dir,      &replace_node,      &trust_disk,  &storage_place, &advertise_inside, &segmentstore_port,
         &send_queue,    &first_frame,       &incomplete,  &stall,         &tiering_window,   &tiering_age,
         &cache,         &admitted,          &received,    &unsent,        &table_memory,     &journal_file,
         &journal_total, &journal_keep_free, &ledger_port, &bookkeeper_tls});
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
    if (const Result<void> named = cluster::check_zone(*zone); !named) return wrong(zone, named.error().detail());
    if (kafka.listening_port() && !(is_store && is_controller))
        return wrong(kafka.port, "the Kafka port needs a controller and a segment store; run 'millrace node'");
    if (const auto* const rival = kafka.setting_with_port(*ledger_port))
        return conflict(ledger_port, *rival, "the ports should differ");
    if (is_store) {
        for (const Number* port : {&controller_port, &segmentstore_port, &http_port}) {
            const bool is_used = is_controller || port != &controller_port;
            if (is_used && *ledger_port != 0 && **port == *ledger_port)
                return conflict(*port, ledger_port, "the ports should differ");
        }
        if (journal_file->bytes < kJournalFileBytesMin)
            return wrong(journal_file, "a node needs files of at least 8 MiB");
        if (journal_total->bytes != 0 && journal_total->bytes < kJournalTotalBytesMin)
            return wrong(journal_total, "a node needs at least 1 GiB, or 0 for no limit");
    }
    if (*replace_node != 0 && *node_id != 0 && *replace_node != *node_id) {
        return conflict(replace_node, node_id, "a replacement keeps the number of the node that it replaces");
    }
    if (bookkeeper_tls->word == "on" && !security.uses_tls())
        return wrong(bookkeeper_tls, "needs --security on or --tls on");
    if (*acks > *copies) return conflict(acks, copies, "an event cannot be on more bookies than it is sent to");
    return ok();
}

Result<metadata::ZooKeeperOptions> NodeSettings::zookeeper_options() const {
    std::string password;
    std::string file = zookeeper_password_file->text;
    const std::string directory = secrets::directory_of(security.secrets_dir->text, data_dir->text);
    const std::string usual = secrets::path_in(directory, secrets::kZooKeeperPassword);
    const bool is_found = file.empty() && !directory.empty() && secrets::exists(usual);
    if (is_found) file = usual;
    if (!file.empty()) {
        Result<std::string> read = secrets::read_password(file);
        if (!read) return std::move(read).error().while_doing(zookeeper_password_file.flag());
        password = std::move(*read);
    }
    return metadata::ZooKeeperOptions{
        .address = metadata::ZooKeeperAddress::parse(*zookeeper).value(),
        .ledgers = *ledgers,
        .session_timeout = std::chrono::duration_cast<std::chrono::milliseconds>(*session),
        .password = std::move(password),
        .spares_open_cluster = is_found};
}

}  // namespace millrace::server
