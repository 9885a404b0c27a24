# SPDX-License-Identifier: Apache-2.0
#
# metadata/zookeeper: the metadata store of a cluster, in an Apache ZooKeeper ensemble.
millrace_library(metadata_zookeeper
  SOURCES library_log.cc node_names.cc server_addresses.cc server_socket.cc server_version.cc zookeeper_address.cc
    zookeeper_metadata_store.cc
  USES metadata telemetry runtime base
  LIBRARIES zookeeper::zookeeper_mt)
millrace_test(metadata_zookeeper
  SOURCES zookeeper_metadata_store_test.cc
  USES metadata_zookeeper metadata_testing sim runtime_asio COST 40)
