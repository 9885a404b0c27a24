// SPDX-License-Identifier: Apache-2.0
#include "server/settings/server_settings.h"

#include <vector>

#include "common/base/text.h"
#include "common/keyvalue/rocksdb/rocksdb_engine.h"
#include "common/telemetry/log.h"
#include "segmentstore/port/data_port.h"
#include "segmentstore/storage/open/open_storage.h"
#include "server/os/machine.h"

namespace millrace::server {

ServerSettings::Number ServerSettings::number_setting(std::string name, const TunableNumber& tunable,
                                                      std::string about) {
    return {*this, std::move(name), tunable.initial, std::move(about), {.min = tunable.min, .max = tunable.max}};
}

ServerSettings::Bytes ServerSettings::bytes_setting(std::string name, const TunableNumber& tunable, std::string about) {
    config::SettingRules<ByteSize> rules;
    if (tunable.min) rules.min = ByteSize{*tunable.min};
    if (tunable.max) rules.max = ByteSize{*tunable.max};
    return {*this, std::move(name), ByteSize{tunable.initial}, std::move(about), rules};
}

ServerSettings::Time ServerSettings::time_setting(std::string name, const TunableTime& tunable, std::string about) {
    return {*this, std::move(name), tunable.initial, std::move(about), {.min = tunable.min, .max = tunable.max}};
}

// In any spelling: also "0", "[::]" and "0:0:0:0:0:0:0:0".
bool ServerSettings::binds_all_addresses() const {
    std::string address = *bind;
    if (address.starts_with('[') && address.ends_with(']')) address = address.substr(1, address.size() - 2);
    return is_wildcard_address(address);
}

Result<void> ServerSettings::validate() const {
    if (advertise->empty() && binds_all_addresses()) {
        return Error{ErrorCode::kInvalidArgument,
                     bind.culprit() + " needs --advertise HOST, the name or address that clients connect to"};
    }
    MR_TRY_VOID(security.validate());
    MR_TRY_VOID(kafka.validate());
    for (const std::string& origin : origins()) {
        const std::size_t host = origin.starts_with("https://") ? 8 : origin.starts_with("http://") ? 7 : origin.size();
        if (host == origin.size() || origin.find_first_of("/*?#@", host) != origin.npos) {
            return Error{ErrorCode::kInvalidArgument, http_origins.culprit() + ": '" + origin +
                                                          "' is no origin; write https://HOST or http://HOST:PORT"};
        }
    }
    if (http_hosts->find_first_of("/*:") != std::string::npos) {
        return Error{
            ErrorCode::kInvalidArgument,
            http_hosts.culprit() + ": write whole names without a scheme or a port, such as streams.example.com"};
    }
    std::vector<const Number*> ports{&controller_port, &segmentstore_port, &http_port};
    std::erase_if(ports, [this](const Number* port) { return find(port->name()) == nullptr; });
    for (std::size_t i = 0; i < ports.size(); ++i) {
        if (const auto* const rival = kafka.setting_with_port(**ports[i]))
            return conflict(*ports[i], *rival, "the ports should differ");
        for (std::size_t j = 0; j < i; ++j) {
            if (**ports[i] != 0 && **ports[i] == **ports[j]) {
                return conflict(*ports[j], *ports[i], "the ports should differ");
            }
        }
    }
    if (!storage_place->empty() || (needs_storage && storage_place.given())) {
        if (auto place = storage::check_place(*storage_place); !place) {
            return std::move(place).error().while_doing(storage_place.culprit());
        }
        if (!storage_dir->text.empty()) return conflict(storage_place, storage_dir, "give only one of them");
    }
    if (storage_dir->text.starts_with("s3://")) {
        return Error{ErrorCode::kInvalidArgument, storage_dir.culprit() + ": name a bucket with --storage instead"};
    }
    // Startup creates a file regardless of the limit, and appends need a spare file beside the active one.
    if (journal_total->bytes != 0 && journal_total->bytes < 2 * journal_file->bytes) {
        return conflict(journal_total, journal_file, "the journal should have room for two files");
    }
    if (*journal_batch > *admitted) {
        return conflict(journal_batch, admitted, "a journal batch cannot be larger than the limit on admitted bytes");
    }
    if (*journal_batch > ByteSize{journal_file->bytes / 2}) {
        return conflict(journal_batch, journal_file, "a journal batch should fill at most half of a file");
    }
    if (const std::uint64_t least = least_memory(*this); memory_bytes->bytes != 0 && memory_bytes->bytes < least) {
        return Error{ErrorCode::kInvalidArgument, memory_bytes.culprit() + ": this server needs at least " +
                                                      std::to_string(least >> 20) + "MiB" +
                                                      (http_api->word == "on" ? ", or less with --http-api off" : "")};
    }
    return ok();
}

std::string ServerSettings::storage_root() const {
    const std::string place = storage_place->empty() ? "file:" + storage_dir->text : *storage_place;
    if (!place.starts_with("file:")) return place;
    // Messages show the plain path, unless it could be mistaken for a place.
    const std::string directory = storage::directory_of_place(place);
    return directory.find(':') == std::string::npos ? directory : place;
}

log_line::Level ServerSettings::level() const {
    using Level = log_line::Level;
    if (log_level->word == "debug") return Level::kDebug;
    if (log_level->word == "warn") return Level::kWarn;
    if (log_level->word == "error") return Level::kError;
    return Level::kInfo;
}

segmentstore::SegmentStoreOptions ServerSettings::segment_store() const {
    segmentstore::SegmentStoreOptions options;
    options.data_directory = data_dir->text;
    options.ports = {segmentstore::data_port({.host = *bind, .port = static_cast<std::uint16_t>(*segmentstore_port)})};
    options.containers = static_cast<std::uint32_t>(*containers);
    options.cache_bytes = memory_shares().cache;
    options.journal.file_bytes = journal_file->bytes;
    options.journal.total_bytes_max = journal_total->bytes;
    options.storage_directory = storage_root();
    options.tiering_window_bytes = tiering_window->bytes;
    options.tiering_age_max = *tiering_age;
    if (storage_compression->word != "on")
        options.compression =
            storage_compression->word == "all" ? tiering::Compression::kAll : tiering::Compression::kOff;
    options.erase_after = *erase_after;
    options.compaction_rate = compaction_rate->bytes;
    options.compaction_grace = *compaction_grace;
    options.scrub_every = *scrub_every;
    options.scrub_rate = scrub_rate->bytes;
    options.journal.batch_bytes_max = journal_batch->bytes;
    options.journal.sync_interval = *journal_sync_interval;
    options.journal.keep_free_bytes = journal_keep_free->bytes;
    options.connections_max = *connections_max;
    options.admitted_bytes_max = memory_shares().admitted;
    options.received_bytes_max = memory_shares().received;
    options.unsent_bytes_max = memory_shares().unsent;
    options.send_queue_bytes = send_queue->bytes;
    options.first_frame_limit = *first_frame;
    options.incomplete_limit = *incomplete;
    options.stall_limit = *stall;
    const std::size_t quarter = memory_shares().tables / 4;
    options.table_hot_bytes = quarter;
    options.table_engine = keyvalue::make_rocksdb_engine({.cache_bytes = quarter, .write_buffers_bytes = 2 * quarter});
    return options;
}

controller::scaling::Options ServerSettings::scaling_options() const {
    using enum controller::scaling::Mode;
    const std::string& mode = scaling->word;
    return {mode == "fast" ? kFast : mode == "slow" ? kSlow : kOff, *scaling_window, *scaling_segments_max};
}

keyvalue::EngineOptions ServerSettings::engine() const {
    keyvalue::EngineOptions options;
    options.cache_bytes = memory_shares().keyvalue_cache;
    options.write_buffers_bytes = memory_shares().keyvalue_buffers;
    return options;
}

telemetry::HttpServerOptions ServerSettings::http() const {
    telemetry::HttpServerOptions options;
    options.connections_max = *http_connections;
    options.request_time = *http_request;
    options.idle_time = *http_idle;
    return options;
}

std::vector<std::string> ServerSettings::origins() const {
    std::vector<std::string> all;
    for (const std::string_view given : split(*http_origins, ", ")) {
        std::string origin = lower_case(given);
        if (origin.ends_with('/')) origin.pop_back();
        if (origin.ends_with(origin.starts_with("https:") ? ":443" : ":80")) origin.resize(origin.rfind(':'));
        all.push_back(std::move(origin));
    }
    return all;
}

std::vector<std::string> ServerSettings::hosts() const {
    std::vector<std::string> all{lower_case(advertised())};
    for (const std::string_view given : split(*http_hosts, ", ")) all.push_back(lower_case(given));
    return all;
}

const MemoryShares& ServerSettings::memory_shares() const {
    if (!memory_shares_) memory_shares_ = divide_memory(*this, memory_limit());
    return *memory_shares_;
}

}  // namespace millrace::server
