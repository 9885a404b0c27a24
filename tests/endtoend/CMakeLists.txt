# SPDX-License-Identifier: Apache-2.0
#
# endtoend: client, controller and segment store in one process, on real sockets and files.
millrace_library(local_cluster SOURCES local_cluster.cc
  USES controller port store metadata_embedded keyvalue_rocksdb rpc_grpc runtime_asio runtime base)
millrace_test(endtoend
  SOURCES batch_test.cc byte_stream_test.cc controller_protocol_test.cc destructors_test.cc endtoend_test.cc
    records_test.cc synchronizer_test.cc
  USES client client_testing proto local_cluster SANITIZER none COST 20)
millrace_test(table_client SOURCES table_client_test.cc USES client local_cluster SANITIZER none)
add_subdirectory(sim)
add_subdirectory(groups)
add_subdirectory(writers)
