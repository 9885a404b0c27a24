# SPDX-License-Identifier: Apache-2.0
#
# runtime/asio: the seams on Boost.Asio and the kernel; the one place that names sockets, files and threads.
# These sources are for servers. They rest on Asio's private reactor, which a client must not expect of its Boost.
set(server_sources "")
if(NOT MILLRACE_CLIENT_ONLY)
  set(server_sources loop_group.cc reactor.cc server_loop.cc standby.cc)
endif()
millrace_library(runtime_asio
  SOURCES ${server_sources}
    asio_clock.cc asio_network.cc asio_runtime.cc commit_priority.cc kernel_disk.cc thread_pool.cc
  USES runtime base)
millrace_test(runtime_asio
  SOURCES asio_network_test.cc asio_runtime_test.cc commit_priority_test.cc kernel_disk_test.cc loop_group_test.cc
    standby_test.cc
  USES runtime_asio SANITIZER thread)
