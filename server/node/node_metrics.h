// SPDX-License-Identifier: Apache-2.0
//
// Metrics for one node's view of the cluster.
#pragma once

#include "common/telemetry/metrics.h"

namespace millrace::server {

struct NodeMetrics {
    telemetry::Gauge& nodes =
        telemetry::gauge("millrace_cluster_nodes_count", "Nodes that are registered in ZooKeeper");
    telemetry::Gauge& leader = telemetry::gauge("millrace_cluster_leader_count", "1 on the leader, 0 on other nodes");
    telemetry::Gauge& served =
        telemetry::gauge("millrace_cluster_served_containers_count", "Containers that this node serves");
    telemetry::Gauge& unserved =
        telemetry::gauge("millrace_cluster_unserved_containers_count", "Containers that no node serves");
    telemetry::Gauge& under_replicated = telemetry::gauge("millrace_cluster_under_replicated_containers_count",
                                                          "Containers of this node whose logs have too few replicas");
    telemetry::Gauge& unspread =
        telemetry::gauge("millrace_cluster_unspread_containers_count",
                         "Containers of this node whose logs have too many replicas in one zone");
    telemetry::Gauge& logs_on_built_in =
        telemetry::gauge("millrace_cluster_logs_on_built_in_count",
                         "Containers of this node whose logs have ledgers on built-in bookies");
    telemetry::Gauge& logs_on_bookkeeper =
        telemetry::gauge("millrace_cluster_logs_on_bookkeeper_count",
                         "Containers of this node whose logs have ledgers on Apache bookies");
    telemetry::Counter& evictions =
        telemetry::counter("millrace_cluster_evictions_total", "Nodes that this node has evicted");
    telemetry::Counter& suspicions = telemetry::counter(
        "millrace_cluster_suspicions_total", "Times that a watched node stopped answering this node's heartbeats");
};

// These exist from the start of the process on, while it may still wait for ZooKeeper.
struct NodeProcessMetrics {
    telemetry::Gauge& zookeeper_connected =
        telemetry::gauge("millrace_cluster_zookeeper_connected_state", "1 while this node is connected to ZooKeeper");
    telemetry::Gauge& metadata_copy_age = telemetry::gauge(
        "millrace_cluster_metadata_copy_age_seconds",
        "Time since the metadata's copy in long-term storage was last up to date, on the node that saves it");
};

}  // namespace millrace::server
