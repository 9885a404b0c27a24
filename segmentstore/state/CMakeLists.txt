# SPDX-License-Identifier: Apache-2.0
#
# state: what committed operations have made of a container's segments, in memory and as a snapshot; the cache.
millrace_library(state
  SOURCES container_metrics.cc damage.cc data_cache.cc entry.cc extent_map.cc frame_walks.cc frames.cc index_page.cc
    layout.cc marks.cc merges.cc
    object_table.cc operation.cc pace.cc partitions.cc partitions_codec.cc past_peaks.cc past_run.cc
    segment_frames.cc segment_table.cc
    segment_table_compaction.cc segment_table_merges.cc segment_table_shelves.cc segment_table_topics.cc
    segment_table_windows.cc shelf_format.cc shelves.cc snapshot.cc tiered_map.cc time_index.cc
    topic_change.cc topic_codec.cc topic_snapshot.cc
  USES base compression kafka_batch log model runtime telemetry)
