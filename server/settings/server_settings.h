// SPDX-License-Identifier: Apache-2.0
//
// The server's settings, from flags, the environment or a file. docs/settings.md lists them. The room that uses a
// setting declares its default and bounds as a Tunable; this file adds the name and the description.
#pragma once

#include <optional>

#include "common/config/settings_set.h"
#include "common/http/http_server.h"
#include "common/keyvalue/keyvalue.h"
#include "common/telemetry/log.h"
#include "controller/scaling/options.h"
#include "controller/server/controller.h"
#include "segmentstore/store/segment_store.h"
#include "server/os/machine.h"
#include "server/settings/kafka_settings.h"
#include "server/settings/memory_shares.h"
#include "server/settings/security_settings.h"

namespace millrace::server {

struct ServerSettings : config::SettingsSet {
    ServerSettings() : ServerSettings{false} {}

    // A node has no default for its long-term storage.
    const bool needs_storage;

    using ByteSize = config::ByteSize;
    using Duration = config::Duration;
    using Number = config::Setting<std::uint64_t>;
    using Bytes = config::Setting<ByteSize>;
    using Time = config::Setting<Duration>;
    using Text = config::Setting<std::string>;
    using Store = segmentstore::SegmentStoreOptions;
    using Journal = log::JournalOptions;
    using Control = controller::ControllerOptions;
    using Scaling = controller::scaling::Options;
    using Http = telemetry::HttpServerOptions;
    static constexpr Duration kSecond = std::chrono::seconds{1};
    static constexpr ByteSize kMiB{1 << 20};
    static constexpr std::uint64_t kPortMax = 65'535;
    static constexpr std::uint64_t kLoopsMax = 256;

    config::Section place{*this, "Place"};
    config::Setting<config::Path> config_file{
        *this, "config", {}, "Config file with one 'name = value' per line", {.placeholder = "FILE"}};
    config::Setting<config::Path> data_dir{*this,
                                           "data-dir",
                                           {},
                                           "Directory for the server's data; created if it does not exist",
                                           {.required = true, .placeholder = "DIR"}};

    config::Section network{*this, "Network"};
    Text bind{*this,
              "bind",
              "127.0.0.1",
              "Address that all ports listen on; 0.0.0.0 means all IPv4 addresses, [::] all IPv4 and IPv6 addresses. "
              "Beyond loopback, also state the setting security",
              {.placeholder = "ADDRESS", .allow_empty = false}};
    Text advertise{*this,
                   "advertise",
                   "",
                   "Host name or address that the server advertises to clients; defaults to bind. With IPv6, use a "
                   "name: the Rust and Python clients do not accept an IPv6 address here",
                   {.placeholder = "HOST"}};
    Number controller_port{*this,
                           "controller-port",
                           9090,
                           "Controller port (gRPC), where clients manage and look up streams; 0 picks a free port",
                           {.max = kPortMax, .placeholder = "PORT"}};
    Number segmentstore_port{*this,
                             "segmentstore-port",
                             12345,
                             "Data port, where clients write and read events; 0 picks a free port",
                             {.max = kPortMax, .placeholder = "PORT"}};
    Number http_port{*this,
                     "http-port",
                     10080,
                     "HTTP port for the console, REST, /health and /metrics; 0 picks a free port. Unless you give this "
                     "setting, port 10090 serves the same pages, because browsers block 10080",
                     {.max = kPortMax, .placeholder = "PORT"}};
    config::Setting<config::Choice> http_api{
        *this,
        "http-api",
        config::Choice{"on"},
        "Whether the HTTP port serves the REST API and the console, which can read and delete streams; with off it "
        "serves only health and metrics",
        {.words = {"on", "off"}}};
    Number connections_max =
        number_setting("connections-max", Store::kConnectionsMax,
                       "Maximum number of connections on the data port; the server refuses any more");
    Bytes send_queue = bytes_setting(
        "send-queue-bytes", Store::kSendQueueBytes,
        "Limit on one connection's unsent replies; above it, the server pauses that connection's requests");
    Time first_frame =
        time_setting("first-frame-timeout-seconds", Store::kFirstFrameLimit,
                     "How long the server waits for the first frame of a new connection on the data port");
    Time incomplete = time_setting("incomplete-frame-timeout-seconds", Store::kIncompleteLimit,
                                   "How long a client may leave a frame or a block of events incomplete");
    Time stall = time_setting("write-stall-timeout-seconds", Store::kStallLimit,
                              "How long a client may go without reading any of its pending replies");
    Number event_loops{*this,
                       "event-loops",
                       0,
                       "Number of event loops that serve the data port, each with a thread; 0 means one less than the "
                       "cores that the server may use, and at least 1",
                       {.max = kLoopsMax}};
    Number main_loop_load{*this,
                          "main-loop-load-percent",
                          75,
                          "While the data port needs less than this share of one core, one thread runs all event "
                          "loops, which gives the lowest latency; with 0, each loop always uses its own thread",
                          {.max = 95}};
    Number main_loop_connections{*this,
                                 "main-loop-connections",
                                 8,
                                 "Number of connections that the main event loop takes before the other loops get any; "
                                 "its connections have the lowest latency",
                                 {.max = 1'000'000}};

    SecuritySettings security{*this};
    KafkaSettings kafka{*this};

    config::Section storage{*this, "Storage"};
    Number containers =
        number_setting("containers", kContainerCount,
                       "Number of containers, the partitions of the store that work in parallel; fixed when the data "
                       "directory is created");
    Bytes journal_file = bytes_setting("journal-file-bytes", Journal::kFileBytes, "Size of each journal file");
    Bytes journal_total =
        bytes_setting("journal-total-bytes-max", Journal::kTotalBytesMax,
                      "Maximum total size of the journal; the server throttles writers when data waiting for "
                      "long-term storage fills three quarters of it. With 0, only the disk limits the size");
    Text storage_place{*this,
                       "storage",
                       "",
                       "Long-term storage: s3://BUCKET/PREFIX or file:DIR. A node requires it, and all nodes of a "
                       "cluster must reach the same one",
                       {.required = needs_storage, .placeholder = "PLACE"}};
    config::Setting<config::Path> storage_dir{
        *this,
        "storage-dir",
        {},
        "Dedicated directory for long-term storage, like storage = file:DIR; defaults to 'storage' in data-dir",
        {.placeholder = "DIR"}};
    Bytes tiering_window =
        bytes_setting("tiering-window-bytes", Store::kTieringWindowBytes,
                      "Amount of data that a container collects in the journal before moving it to long-term storage");
    Time tiering_age =
        time_setting("tiering-age-max-seconds", Store::kTieringAgeMax,
                     "Longest time that data waits in the journal before it is moved to long-term storage");
    config::Setting<config::Choice> storage_compression{
        *this,
        "storage-compression",
        config::Choice{"on"},
        "Whether events are compressed in long-term storage. With on, older plain objects are rewritten too, unless "
        "the "
        "bucket keeps old versions; with all, they are rewritten there as well",
        {.words = {"on", "off", "all"}}};
    Time erase_after = time_setting("erase-after-seconds", Store::kEraseAfter,
                                    "Longest time that deleted events and old table values stay in any file");
    Time scrub_every = time_setting("scrub-period-seconds", Store::kScrubEvery,
                                    "Time in which the server reads all of long-term storage to find damage; 0: never");
    Bytes scrub_rate = bytes_setting("scrub-bytes-per-second", Store::kScrubRate,
                                     "Highest rate at which each container reads long-term storage to find damage");
    Bytes compaction_rate =
        bytes_setting("compaction-bytes-per-second", Store::kCompactionRate,
                      "Rate at which each event loop rewrites long-term storage to free dead bytes");
    Time compaction_grace = time_setting("compaction-grace-seconds", Store::kCompactionGrace,
                                         "How long objects stay after compaction has replaced them, for running "
                                         "backups; at most 1/16 of erase-after-seconds");
    Bytes journal_batch = bytes_setting("journal-batch-bytes-max", Journal::kBatchBytesMax,
                                        "Maximum amount of data that the journal writes per sync");
    Time journal_sync_interval = time_setting(
        "journal-sync-interval-seconds", Journal::kSyncInterval,
        "Shortest time between two small syncs of the journal. A value such as 1ms saves CPU time and disk "
        "operations, and delays each acknowledgement by up to twice as long");
    Bytes journal_keep_free =
        bytes_setting("journal-keep-free-bytes", Journal::kKeepFreeBytes,
                      "Disk space to leave free when creating a journal file; capped at an eighth of the file system");

    Time retention_period = time_setting(
        "retention-period-seconds", Control::kRetentionPeriod,
        "Interval between retention checks; events may outlive their stream's retention policy by this long");

    config::Section streams{*this, "Scaling and watermarks"};
    config::Setting<config::Choice> scaling{*this,
                                            "scaling",
                                            config::Choice{"fast"},
                                            "How streams with a scaling policy follow their load: in seconds, in 10 to "
                                            "20 minutes as in Pravega, or not at all",
                                            {.words = {"fast", "slow", "off"}}};
    Time scaling_window =
        time_setting("scaling-window-seconds", Scaling::kWindow,
                     "With fast scaling, how long a segment must exceed its target before it splits; merges wait "
                     "four times as long");
    Number scaling_segments_max = number_setting("scaling-segments-max", Scaling::kSegmentsMax,
                                                 "Maximum number of segments that automatic scaling gives one stream");
    Number epochs_before_head =
        number_setting("epochs-before-head", Control::kEpochsBeforeHead,
                       "How many truncated epochs a stream remembers, so that a reader that is this far behind still "
                       "finds the head");
    Time watermark_period = time_setting("watermark-period-seconds", Control::kWatermarkPeriod,
                                         "Interval between the watermarks of a stream whose writers note their time");

    config::Section transactions{*this, "Transactions"};
    Time transaction_lease_max =
        time_setting("transaction-lease-max-seconds", Control::kTransactionLeaseMax,
                     "Longest lease that a client may ask for: how long a transaction lives without a ping");

    config::Section memory{*this, "Memory"};
    Bytes memory_bytes{*this,
                       "memory-bytes",
                       {0},
                       "Memory for the whole server, which it divides among the pools that have no setting of their "
                       "own; with 0, they keep their defaults as far as the Linux container's limit allows",
                       {.max = ByteSize{1ull << 40}}};
    Bytes cache = bytes_setting("cache-bytes", Store::kCacheBytes, "Size of the in-memory cache of events for readers");
    Bytes admitted =
        bytes_setting("admitted-bytes-max", Store::kAdmittedBytesMax,
                      "Limit on events accepted but not yet on disk; above it, the server throttles writers");
    Bytes received = bytes_setting("receive-memory-bytes", Store::kReceivedBytesMax,
                                   "Total memory for receive buffers, in addition to 16 KiB per connection");
    Bytes unsent = bytes_setting("unsent-memory-bytes", Store::kUnsentBytesMax,
                                 "Limit on unsent data across all connections; above it, reads wait");
    Bytes table_memory{*this,
                       "table-memory-bytes",
                       {128 << 20},
                       "Memory for the rows of tables; unused while there are no tables",
                       {.min = ByteSize{4 << 20}, .max = ByteSize{64ull << 30}}};
    Bytes keyvalue_cache{*this,
                         "keyvalue-cache-bytes",
                         {8 << 20},
                         "Size of the cache for metadata read from disk",
                         {.min = kMiB, .max = ByteSize{64ull << 30}}};
    Bytes keyvalue_buffers{*this,
                           "keyvalue-write-buffers-bytes",
                           {8 << 20},
                           "Memory for metadata writes that are logged but not yet flushed to the metadata files",
                           {.min = kMiB, .max = ByteSize{16ull << 30}}};

    config::Section operation{*this, "Operation"};
    config::Setting<config::Choice> log_level{*this,
                                              "log-level",
                                              config::Choice{"info"},
                                              "Lowest level of the messages logged to stderr",
                                              {.words = {"debug", "info", "warn", "error"}}};
    config::Setting<config::Choice> log_format{*this,
                                               "log-format",
                                               config::Choice{"text"},
                                               "Form of the log's lines: key=value pairs, or JSON objects",
                                               {.words = {"text", "json"}}};
    config::Setting<config::Path> audit_dir{*this,
                                            "audit-dir",
                                            {},
                                            "Directory for an audit log that drops no change; without it, a server "
                                            "with security keeps a rotating one in data-dir",
                                            {.placeholder = "DIR"}};
    Bytes audit_bytes{*this,
                      "audit-bytes-max",
                      {1ull << 30},
                      "Maximum size of the audit log's changes; at it, the server drops the oldest, or with audit-dir "
                      "refuses changes",
                      {.min = kMiB}};
    Time sample_period{*this,
                       "sample-period-seconds",
                       10 * kSecond,
                       "Interval between measurements of the groups' lag and the total throughput; 0 turns them off",
                       {.max = 3600 * kSecond}};
    Number http_connections = number_setting("http-connections-max", Http::kConnectionsMax,
                                             "Maximum number of connections on each HTTP port");
    Time http_request =
        time_setting("http-request-timeout-seconds", Http::kRequestTime,
                     "Time limit for an HTTP request's wait, for its work, and for a pause in its upload");
    Time http_idle =
        time_setting("http-idle-seconds", Http::kIdleTime,
                     "How long an HTTP connection stays open between requests; keep it above a load balancer's limit");
    Bytes http_memory{*this,
                      "http-memory-bytes",
                      {512 << 20},
                      "Memory for the bodies, events and replies of HTTP requests",
                      {.min = ByteSize{128 << 20}, .max = ByteSize{64ull << 30}}};
    Number http_followers{*this,
                          "http-followers-max",
                          10'000,
                          "Maximum number of HTTP clients that follow streams; at most half of the limit on open files",
                          {.max = 1'000'000}};
    Text http_origins{*this,
                      "http-origins",
                      "",
                      "Origins of the web pages that may write and read events, separated by commas, such as "
                      "https://shop.example.com",
                      {.placeholder = "ORIGINS"}};
    Text http_hosts{*this,
                    "http-hosts",
                    "",
                    "Further host names under which browsers may use a server without security, separated by commas",
                    {.placeholder = "NAMES"}};
    Time stop_grace = time_setting("stop-grace-seconds", Control::kStopGrace,
                                   "How long a shutdown waits for running controller calls to finish");

    // REQUIRES: loaded.
    bool binds_all_addresses() const;
    std::string advertised() const { return advertise->empty() ? *bind : *advertise; }
    // A directory or s3://BUCKET/PREFIX, for open_storage(). Empty if neither setting names one.
    std::string storage_root() const;
    log_line::Level level() const;
    segmentstore::SegmentStoreOptions segment_store() const;
    controller::scaling::Options scaling_options() const;
    keyvalue::EngineOptions engine() const;
    // The size of each pool. The first call reads the limit of the control group. REQUIRES: loaded.
    const MemoryShares& memory_shares() const;
    telemetry::HttpServerOptions http() const;
    // As browsers spell them.
    std::vector<std::string> origins() const;
    // The advertised name and http-hosts, in lower case.
    std::vector<std::string> hosts() const;

protected:
    explicit ServerSettings(bool requires_storage) : needs_storage{requires_storage} {}
    Result<void> validate() const override;

    // These declare a setting whose default and bounds come from a room.
    Number number_setting(std::string name, const TunableNumber& tunable, std::string about);
    Bytes bytes_setting(std::string name, const TunableNumber& tunable, std::string about);
    Time time_setting(std::string name, const TunableTime& tunable, std::string about);

private:
    mutable std::optional<MemoryShares> memory_shares_;
};

}  // namespace millrace::server
