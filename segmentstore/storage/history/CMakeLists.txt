# SPDX-License-Identifier: Apache-2.0
#
# storage_history: lets one history of a server or a cluster change a long-term storage, and stops its copies.
set(MILLRACE_OPTIMIZE control)
millrace_library(storage_history
  SOURCES guarded_storage.cc history_file.cc history_folder.cc history_record.cc history_start.cc storage_history.cc
  USES storage_open storage telemetry runtime base)
