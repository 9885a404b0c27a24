# SPDX-License-Identifier: Apache-2.0
#
# rpc/grpc: the only place that includes gRPC; one generic server and one generic stub carry every call.
set(MILLRACE_OPTIMIZE size)
millrace_library(rpc_grpc NO_PCH
  SOURCES callers.cc connect_failure.cc grpc_channel.cc grpc_rpc.cc grpc_server.cc library.cc poller.cc relay.cc
    route.cc socket_stream.cc tls_routes.cc
  USES rpc tls runtime telemetry base)
# Private, because gRPC's flags conflict with the precompiled headers of dependent targets.
target_link_libraries(millrace_rpc_grpc PRIVATE gRPC::grpc++)
millrace_test(rpc_grpc
  SOURCES connect_failure_test.cc grpc_rpc_test.cc route_test.cc grpc_tls_test.cc callers_test.cc
  USES rpc_grpc runtime_asio SANITIZER thread)
