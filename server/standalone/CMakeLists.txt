# SPDX-License-Identifier: Apache-2.0
#
# standalone: metadata store, segment store and controller in one process, on one disk.
millrace_library(standalone
  SOURCES restore_watch.cc standalone_server.cc
  USES backup base cluster controller http keyvalue keyvalue_rocksdb metadata_embedded recovery node os process rpc runtime
    security settings storage_history storage_open store telemetry
  UNOPTIMIZED .)
