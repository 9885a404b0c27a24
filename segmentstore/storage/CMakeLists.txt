# SPDX-License-Identifier: Apache-2.0
#
# storage: the interface to long-term storage of immutable objects, and its implementation in a directory.
millrace_library(storage
  SOURCES file/file_documents.cc file/file_object_writer.cc file/file_storage.cc long_term_storage.cc object_name.cc
    storage_mark.cc
  USES runtime model base)
add_subdirectory(s3)
add_subdirectory(open)
add_subdirectory(history)
millrace_test(storage SOURCES file/file_storage_test.cc USES storage sim runtime_asio)
add_subdirectory(testing)
