# SPDX-License-Identifier: Apache-2.0
#
# metadata/embedded: the metadata store of a single process, in a key-value store of its own.
millrace_library(metadata_embedded SOURCES embedded_metadata_store.cc rows.cc USES metadata keyvalue telemetry runtime base)
millrace_test(metadata_embedded
  SOURCES embedded_metadata_store_test.cc rows_test.cc
  USES metadata_embedded metadata_testing keyvalue_testing keyvalue_rocksdb sim)
