# SPDX-License-Identifier: Apache-2.0
#
# controller_store: the controller's records in the metadata store.
millrace_library(controller_store
  SOURCES bookmark_store.cc
    buckets.cc change_log.cc cuts.cc histories.cc history.cc large_streams.cc partitions.cc paths.cc prelude.cc
    reader_groups.cc records.cc removals.cc
    retention_records.cc retired_names.cc stream_store.cc subscribers.cc successor_index.cc tickets.cc topic_limits.cc topics.cc
    transaction_store.cc tree.cc workers_store.cc write_recorder.cc writers.cc
  USES base controller_rules metadata model proto runtime telemetry)
