# SPDX-License-Identifier: Apache-2.0
#
# node_process: a node of a cluster as a process, with its settings, its real disk and the real ZooKeeper.
millrace_library(node_process
  SOURCES node_disk.cc node_server.cc node_settings.cc
  USES cluster controller frontend http metadata_zookeeper recovery node node_kafka os process security settings
    storage_open telemetry
  UNOPTIMIZED .)
