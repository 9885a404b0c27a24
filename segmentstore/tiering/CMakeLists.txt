# SPDX-License-Identifier: Apache-2.0
#
# tiering: moves a container's bytes from the log to objects in long-term storage, compacts them, and takes its snapshots.
millrace_library(tiering
  SOURCES body_object.cc compaction_policy.cc compactor.cc compactor_copy.cc compactor_index.cc compactor_past.cc
    compactor_shelves.cc extent_codec.cc history.cc index_rebuilder.cc log_gatherer.cc mover.cc mover_flush.cc object_format.cc
    object_writer.cc past_reader.cc scrubber.cc scrubber_suspects.cc shelf_loader.cc shelf_reader.cc snapshot_encoder.cc
    snapshots.cc source_reader.cc steps.cc storage_check.cc window_writer.cc windows.cc
  USES base compression log model runtime state storage telemetry)
millrace_test(tiering SOURCES object_test.cc pace_test.cc USES tiering storage sim SMOKE)
