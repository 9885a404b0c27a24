# SPDX-License-Identifier: Apache-2.0
#
# recovery: makes a new cluster from a standalone server or from long-term storage, and keeps the copies of the metadata
# that the latter needs. It also backs up and restores that storage.
millrace_library(recovery
  SOURCES backup.cc backup_manifest.cc backup_pruner.cc container_image.cc
    copy_keeper.cc document_pair.cc export_container.cc image_writer.cc import.cc
    intact_run.cc ledger_chain.cc leftovers.cc lost_extents.cc lost_mark.cc metadata_copies.cc moment.cc
    new_cluster.cc new_server.cc object_copy.cc object_saver.cc
    old_disks.cc old_log.cc old_server.cc ownership.cc recover.cc restore.cc row_reader.cc
    row_replay.cc salvage.cc topic_salvage.cc transaction_ends.cc
  USES node backup controller cluster inspect store tables container kafka_groups state tiering storage_open
    storage ledger metadata_embedded metadata keyvalue proto rpc controller_store telemetry model runtime base
    bookie log wire)
millrace_test(recovery SOURCES recovery_test.cc USES recovery node tables tiering metadata_testing sim)
millrace_test(old_log SOURCES old_log_test.cc old_log_sim_test.cc topic_recovery_test.cc transaction_ends_test.cc
  USES recovery node bookie kafka_groups ledger ledger_testing metadata_testing tiering topics wire sim)
millrace_test(export_container SOURCES export_test.cc USES recovery inspect store log storage_testing sim)
