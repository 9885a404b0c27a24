# SPDX-License-Identifier: Apache-2.0
#
# container: one container's segments, operation order, commit, reads, replay, on one durable log.
millrace_library(container
  SOURCES acceptance.cc borders.cc container.cc container_merges.cc container_moments.cc digest_loader.cc
    extent_loader.cc load_meter.cc log_writer.cc ownership.cc read_ahead.cc read_ahead_plan.cc
    reader.cc recall.cc replay.cc settlement.cc topic_admission.cc topic_batches.cc
    topic_fronts.cc topic_transactions.cc
  USES state tiering storage log telemetry model runtime base)
millrace_test(container SOURCES codec_test.cc container_test.cc container_tiering_test.cc extent_loader_test.cc
          tiering_test.cc time_index_test.cc many_segments_test.cc large_appends_test.cc USES container sim SMOKE)
millrace_test(container_compaction SOURCES compaction_formats_test.cc compaction_test.cc compression_test.cc USES container sim)
millrace_test(container_shelves SOURCES shelf_test.cc USES container sim)
millrace_test(container_losses SOURCES storage_losses_test.cc USES container sim)
millrace_test(container_storage_faults SOURCES storage_faults_test.cc USES container storage_testing sim)
millrace_test(container_sim
  SOURCES container_sim_test.cc testing/container_client.cc testing/container_model.cc testing/container_workload.cc testing/tiering_gaps.cc
  USES container log storage_testing sim SANITIZER none OPTIMIZED COST 60)
millrace_test(container_owners
  SOURCES owners_sim_test.cc testing/container_client.cc testing/container_model.cc testing/owners_workload.cc testing/tiering_gaps.cc
  USES container log_testing storage_testing sim SANITIZER none OPTIMIZED COST 40)
millrace_test(container_past SOURCES backlog_test.cc past_test.cc USES container sim)
millrace_test(container_merges SOURCES merge_test.cc USES container sim)
millrace_test(container_topics SOURCES topic_sim_test.cc topic_state_test.cc topic_test.cc USES container sim SMOKE)
