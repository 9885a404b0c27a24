# SPDX-License-Identifier: Apache-2.0
#
# bookie_protocol: encodes and decodes Apache BookKeeper's messages and ZooKeeper nodes; no sockets.
millrace_library(bookie_protocol
  SOURCES entry.cc fields.cc ledger_metadata.cc ledger_paths.cc messages.cc service_info.cc
  USES runtime base
  LIBRARIES OpenSSL::Crypto)
millrace_test(bookie_protocol SOURCES bookkeeper_test.cc USES bookie_protocol)
