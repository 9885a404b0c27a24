# SPDX-License-Identifier: Apache-2.0
#
# storage: the interface to long-term storage of immutable objects, and its implementation in a directory.
millrace_library(storage
  SOURCES object_name.cc file/file_object_writer.cc file/file_storage.cc file/storage_mark.cc
  USES runtime model base)
millrace_test(storage SOURCES file/file_storage_test.cc USES storage sim runtime_asio)
add_subdirectory(testing)
