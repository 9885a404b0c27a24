// SPDX-License-Identifier: Apache-2.0
//
// The settings of a node of a cluster: those of a standalone server, except for the ones about metadata and long-term
// storage on its own disk.
#pragma once

#include <string>

#include "common/metadata/zookeeper/zookeeper_metadata_store.h"
#include "server/node/cluster_node.h"
#include "server/node/join.h"
#include "server/settings/server_settings.h"

namespace millrace::server {

enum class NodeRoles : std::uint8_t { kBoth, kController, kSegmentStore };

struct NodeSettings : ServerSettings {
    explicit NodeSettings(NodeRoles roles = NodeRoles::kBoth);

    const bool is_controller;
    const bool is_store;

    config::Section cluster{*this, "Cluster"};
    Text zookeeper{*this,
                   "zookeeper",
                   "",
                   "The servers of ZooKeeper and the cluster's path there: HOST:PORT[,HOST:PORT...]/PATH",
                   {.required = true, .placeholder = "ADDRESS", .allow_empty = false}};
    config::Setting<config::Path> zookeeper_password_file{
        *this,
        "zookeeper-password-file",
        {},
        "File with a password that protects the cluster's nodes in ZooKeeper from its first start; defaults to "
        "'zookeeper.password' in secrets-dir, if that exists",
        {.placeholder = "FILE"}};
    Number node_id{*this,
                   "node-id",
                   0,
                   "This node's number, unique in the cluster; 0: the cluster chooses one",
                   {.max = 1'000'000}};
    Number replace_node{*this,
                        "replace-node",
                        0,
                        "Number of a node whose disk is lost, to replace from an empty data directory; 0: none",
                        {.max = 1'000'000, .placeholder = "ID"}};
    Number trust_disk{*this, "trust-disk", 0,
                      "Accept the loss of recent events after the data directory was restored from an older copy; give "
                      "the number that 'millrace cluster status' shows as '(doubt N)'"};
    Text advertise_inside{*this,
                          "advertise-inside",
                          "",
                          "The name or address at which other nodes reach this one; defaults to advertise",
                          {.placeholder = "HOST"}};
    Text zone{*this,
              "zone",
              "",
              "The zone or rack of this node; the cluster keeps the replicas of an event in different zones",
              {.placeholder = "NAME"}};
    config::Setting<config::Choice> log_compression{
        *this,
        "log-compression",
        config::Choice{"auto"},
        "Whether the node compresses what it sends to the bookies, which costs CPU time; auto: if it has a zone",
        {.words = {"auto", "on", "off"}}};
    config::Setting<config::Choice> log{
        *this,
        "log",
        config::Choice{"built-in"},
        "Which bookies a new cluster keeps its logs on: those inside the nodes, Apache BookKeeper's, or both. "
        "'millrace cluster set log' changes it later",
        {.words = {"built-in", "bookkeeper", "both"}}};
    Number ledger_port{*this,
                       "ledger-port",
                       3181,
                       "Port of the built-in bookie, which only other nodes use; 0 picks a free port",
                       {.max = kPortMax, .placeholder = "PORT"}};
    Time bookie_gather = time_setting(
        "bookie-gather-seconds", bookie::BookieOptions::kGatherMax,
        "Longest time that a steady trickle of events waits to share a sync of the built-in bookie; 2500us saves most "
        "disk operations and some CPU time, but adds up to that time to the latency");
    Text ledgers{*this,
                 "ledgers",
                 metadata::ZooKeeperOptions{}.ledgers,
                 "Where BookKeeper keeps its ledgers in the same ZooKeeper",
                 {.placeholder = "PATH", .allow_empty = false}};
    config::Setting<config::Choice> bookkeeper_tls{
        *this,
        "bookkeeper-tls",
        config::Choice{"off"},
        "Whether connections to Apache's bookies use TLS; tls-ca must have signed their certificates",
        {.words = {"off", "on"}}};
    Time session = time_setting("zookeeper-session-seconds", controller::FailoverTimes::kSessionTimeout,
                                "How long a node may be silent before others take its containers over");
    Time rebalance_after = time_setting(
        "rebalance-after-seconds", controller::FailoverTimes::kRebalanceAfter,
        "How long a node that returns must stay up before it gets containers again; 0: only when another node is lost");
    Time leave = time_setting("leave-seconds", ClusterNodeOptions::kLeaveTime,
                              "How long a node that is asked to stop may take to hand its containers over");
    Time metadata_copy{*this,
                       "metadata-copy-seconds",
                       300 * kSecond,
                       "How often the cluster saves its metadata in long-term storage, if it has changed",
                       {.min = kSecond, .max = 86'400 * kSecond}};
    Number copies = number_setting("copies", ClusterRequest::kCopies,
                                   "Bookies that get each event, if enough are available; fixed at cluster creation");
    Number acks =
        number_setting("acks", ClusterRequest::kAcks,
                       "Bookies that must have an event before it is acknowledged; fixed at cluster creation");

    // Reads the password file, and returns its errors. REQUIRES: loaded.
    Result<metadata::ZooKeeperOptions> zookeeper_options() const;
    std::string advertised_inside() const { return advertise_inside->empty() ? advertised() : *advertise_inside; }
    // The setting that gives the node its number; its value is 0 if the user has chosen none.
    const Number& chosen_id() const { return *replace_node != 0 ? replace_node : node_id; }

protected:
    Result<void> validate() const override;
};

}  // namespace millrace::server
