# SPDX-License-Identifier: Apache-2.0
#
# topics: reads the partitions of a container as batches and as events, and cleans them.
millrace_library(topics
  SOURCES cleaned_reads.cc cleaner.cc cleaning.cc cut_queries.cc cuts.cc event_reads.cc fetch.cc front_positions.cc
    front_writer.cc key_map.cc limits.cc loss_plan.cc partition_gauges.cc partition_view.cc partitions.cc pieces.cc
    places.cc record_places.cc record_replies.cc records.cc replaced_records.cc resumption.cc stored_frames.cc transactions.cc
  USES container tiering state log kafka_batch telemetry wire model runtime base)
millrace_test(topics SOURCES cleaner_test.cc partition_model_test.cc reads_test.cc record_reads_test.cc
  USES topics sim SMOKE)
millrace_test(replays SOURCES replay_test.cc USES topics sim SANITIZER none OPTIMIZED)
millrace_test(damage SOURCES damage_test.cc USES topics sim)
millrace_test(elastic_topics SOURCES elastic_model_test.cc elastic_test.cc tombstones_test.cc USES topics sim)
