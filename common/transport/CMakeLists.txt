# SPDX-License-Identifier: Apache-2.0
#
# transport: connections that carry frames over the network, for both ends, and their handshake.
millrace_library(transport
  SOURCES compressed_blocks.cc connection.cc connection_options.cc connection_watch.cc hello.cc receive_buffer.cc send_queue.cc
  USES wire runtime compression base)
millrace_test(transport SOURCES connection_test.cc hello_test.cc requests_test.cc socket_test.cc
  USES transport wire_testing runtime_asio SANITIZER thread)
millrace_test(transport_sim SOURCES compressed_blocks_test.cc hostile_sim_test.cc USES transport sim)
