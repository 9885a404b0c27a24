# SPDX-License-Identifier: Apache-2.0
#
# conformance: one suite per seam, run on the fake and on the real implementation.
millrace_test(runtime_conformance
  SOURCES runtime_conformance_test.cc
  USES sim runtime_asio)
millrace_test(rpc_conformance
  SOURCES rpc_conformance_test.cc
  USES sim_rpc sim rpc_grpc rpc runtime_asio)
millrace_test(client_conformance
  SOURCES client_abandon_test.cc client_asio_test.cc client_conformance_test.cc client_service_test.cc
    in_memory_faults_test.cc
  USES client in_memory local_cluster SANITIZER none COST 40)
