# SPDX-License-Identifier: Apache-2.0
#
# storage: the interface to long-term storage of immutable objects, and its implementation in a directory.
millrace_library(storage
  SOURCES object_name.cc file/file_object_writer.cc file/file_storage.cc storage_mark.cc long_term_storage.cc
    file/file_documents.cc
  USES runtime model base)
add_subdirectory(s3)
# storage_open: opens a storage of any kind by its place.
millrace_library(storage_open SOURCES open_storage.cc USES storage_s3 storage runtime base)
millrace_test(storage SOURCES file/file_storage_test.cc USES storage sim runtime_asio)
add_subdirectory(testing)
