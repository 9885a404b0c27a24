# SPDX-License-Identifier: Apache-2.0
#
# backup: copies of the controller's metadata, and the rules that fit such a copy to the segments in long-term storage.
millrace_library(backup
  SOURCES metadata_copy.cc reconcile.cc reconcile_bookmarks.cc reconcile_copies.cc
    reconcile_tables.cc restore.cc stream_history.cc topic_history.cc topic_recovery.cc tree.cc
  USES controller controller_store registry proto metadata model runtime base)
