// SPDX-License-Identifier: Apache-2.0
//
// The server's settings, from flags, the environment or a file. docs/settings.md lists them.
#pragma once

#include "cli/security/security_settings.h"
#include "common/config/settings_set.h"
#include "common/keyvalue/keyvalue.h"
#include "common/telemetry/http_server.h"
#include "common/telemetry/log.h"
#include "controller/scaling/options.h"
#include "segmentstore/server/segment_store.h"

namespace millrace::cli {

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
    static constexpr Duration kMillisecond = std::chrono::milliseconds{1};
    static constexpr Duration kSecond = std::chrono::seconds{1};
    static constexpr ByteSize kKiB{1 << 10};
    static constexpr ByteSize kMiB{1 << 20};
    static constexpr ByteSize kGiB{1 << 30};
    static constexpr std::uint64_t kPortMax = 65'535;
    static constexpr std::uint64_t kContainersMax = 1024;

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
              "Beyond loopback, also turn security on",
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
                     "HTTP port for /health and /metrics; 0 picks a free port",
                     {.max = kPortMax, .placeholder = "PORT"}};
    Number connections_max{*this,
                           "connections-max",
                           10'000,
                           "Maximum number of connections on the data port; the server refuses any more",
                           {.min = 1, .max = 1'000'000}};
    Bytes send_queue{*this,
                     "send-queue-bytes",
                     {4 << 20},
                     "Limit on one connection's unsent replies; above it, the server pauses that connection's requests",
                     {.min = ByteSize{64 << 10}, .max = ByteSize{256 << 20}}};
    Time first_frame{*this,
                     "first-frame-timeout-seconds",
                     60 * kSecond,
                     "How long the server waits for the first frame of a new connection on the data port",
                     {.min = kSecond, .max = 3600 * kSecond}};
    Time incomplete{*this,
                    "incomplete-frame-timeout-seconds",
                    60 * kSecond,
                    "How long a client may leave a frame or a block of events incomplete",
                    {.min = kSecond, .max = 3600 * kSecond}};
    Time stall{*this,
               "write-stall-timeout-seconds",
               60 * kSecond,
               "How long a client may go without reading any of its pending replies",
               {.min = kSecond, .max = 3600 * kSecond}};

    SecuritySettings security{*this};

    config::Section storage{*this, "Storage"};
    Number containers{*this,
                      "containers",
                      16,
                      "Number of containers, the partitions of the store that work in parallel; fixed when the data "
                      "directory is created",
                      {.min = 1, .max = kContainersMax}};
    Bytes journal_file{
        *this, "journal-file-bytes", {64 << 20}, "Size of each journal file", {.min = ByteSize{4 << 20}, .max = kGiB}};
    Bytes journal_total{*this,
                        "journal-total-bytes-max",
                        {0},
                        "Maximum total size of the journal; the server throttles writers when data waiting for "
                        "long-term storage fills three quarters of it. With 0, only the disk limits the size"};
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
    Bytes tiering_window{
        *this,
        "tiering-window-bytes",
        {64 << 20},
        "Amount of data that a container collects in the journal before moving it to long-term storage",
        {.min = ByteSize{64 << 10}, .max = kGiB}};
    Time tiering_age{*this,
                     "tiering-age-max-seconds",
                     300 * kSecond,
                     "Longest time that data waits in the journal before it is moved to long-term storage",
                     {.min = kSecond, .max = 86'400 * kSecond}};
    Bytes journal_batch{*this,
                        "journal-batch-bytes-max",
                        {2 << 20},
                        "Maximum amount of data that the journal writes per sync",
                        {.min = ByteSize{64 << 10}, .max = ByteSize{64 << 20}}};
    Bytes journal_keep_free{
        *this,
        "journal-keep-free-bytes",
        {64 << 20},
        "Disk space to leave free when creating a journal file; capped at an eighth of the file system"};

    Time retention_period{
        *this,
        "retention-period-seconds",
        60 * kSecond,
        "Interval between retention checks; events may outlive their stream's retention policy by this long",
        {.min = kSecond, .max = 86'400 * kSecond}};

    config::Section streams{*this, "Scaling and watermarks"};
    config::Setting<config::Choice> scaling{*this,
                                            "scaling",
                                            config::Choice{"fast"},
                                            "How streams with a scaling policy follow their load: in seconds, in 10 to "
                                            "20 minutes as in Pravega, or not at all",
                                            {.words = {"fast", "slow", "off"}}};
    Time scaling_window{*this,
                        "scaling-window-seconds",
                        3 * kSecond,
                        "With fast scaling, how long a segment must exceed its target before it splits; merges wait "
                        "four times as long",
                        {.min = kSecond, .max = 300 * kSecond}};
    Number scaling_segments_max{*this,
                                "scaling-segments-max",
                                1000,
                                "Automatic scaling splits no stream into more segments than this",
                                {.min = 1, .max = 10'000}};
    Time watermark_period{*this,
                          "watermark-period-seconds",
                          10 * kSecond,
                          "Interval between the watermarks of a stream whose writers note their time",
                          {.min = kSecond, .max = 3600 * kSecond}};

    config::Section transactions{*this, "Transactions"};
    Time transaction_lease_max{*this,
                               "transaction-lease-max-seconds",
                               600 * kSecond,
                               "Longest lease that a client may ask for: how long a transaction lives without a ping",
                               {.min = 10 * kSecond, .max = 7 * 24 * 3600 * kSecond}};

    config::Section memory{*this, "Memory"};
    Bytes cache{*this,
                "cache-bytes",
                {256 << 20},
                "Size of the in-memory cache of events for readers",
                {.min = ByteSize{8 << 20}, .max = ByteSize{64ull << 30}}};
    Bytes admitted{*this,
                   "admitted-bytes-max",
                   {64 << 20},
                   "Limit on events accepted but not yet on disk; above it, the server throttles writers",
                   {.min = ByteSize{32 << 20}, .max = ByteSize{16ull << 30}}};
    Bytes received{*this,
                   "receive-memory-bytes",
                   {512 << 20},
                   "Total memory for receive buffers, in addition to 16 KiB per connection",
                   {.min = ByteSize{64 << 20}, .max = ByteSize{64ull << 30}}};
    Bytes unsent{*this,
                 "unsent-memory-bytes",
                 {256 << 20},
                 "Limit on unsent data across all connections; above it, reads wait",
                 {.min = ByteSize{16 << 20}, .max = ByteSize{64ull << 30}}};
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
    Number http_connections{
        *this, "http-connections-max", 64, "Maximum number of connections on the HTTP port", {.min = 1, .max = 10'000}};
    Time http_request{*this,
                      "http-request-timeout-seconds",
                      10 * kSecond,
                      "Time limit from accepting an HTTP connection to the end of the response",
                      {.min = 100 * kMillisecond, .max = 600 * kSecond}};
    Time stop_grace{*this,
                    "stop-grace-seconds",
                    5 * kSecond,
                    "How long a shutdown waits for running controller calls to finish",
                    {.max = 3600 * kSecond}};

    // REQUIRES: loaded.
    bool binds_all_addresses() const;
    std::string advertised() const { return advertise->empty() ? *bind : *advertise; }
    // A directory or s3://BUCKET/PREFIX, for open_storage(). Empty if neither setting names one.
    std::string storage_root() const;
    log_line::Level level() const;
    segmentstore::SegmentStoreOptions segment_store() const;
    controller::scaling::Options scaling_options() const;
    keyvalue::EngineOptions engine() const;
    // The settings that limit memory use under load. All other memory use is small.
    std::vector<const Bytes*> memory_bounds() const {
        std::vector<const Bytes*> bounds{&cache, &admitted, &received, &unsent, &keyvalue_cache, &keyvalue_buffers};
        std::erase_if(bounds, [this](const Bytes* bound) { return find(bound->name()) == nullptr; });
        return bounds;
    }
    telemetry::HttpServerOptions http() const;

protected:
    explicit ServerSettings(bool requires_storage) : needs_storage{requires_storage} {}
    Result<void> validate() const override;
};

}  // namespace millrace::cli
