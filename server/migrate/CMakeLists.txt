# SPDX-License-Identifier: Apache-2.0
#
# migrate: makes a new cluster from a standalone server or from long-term storage, and keeps the copies of the metadata
# that the latter needs.
millrace_library(migrate
  SOURCES container_image.cc copy_keeper.cc export_container.cc import.cc metadata_copies.cc new_cluster.cc recover.cc
    salvage.cc
  USES node backup controller cluster inspect store tables container state tiering storage_open storage ledger
    metadata_embedded metadata keyvalue proto rpc controller_store telemetry model runtime base)
millrace_test(migrate SOURCES migrate_test.cc USES migrate node tables tiering metadata_testing sim LABELS sim)
