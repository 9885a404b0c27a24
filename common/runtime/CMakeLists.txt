# SPDX-License-Identifier: Apache-2.0
#
# runtime: the seams to clock, disk, network, randomness and threads, and coroutine helpers over them.
millrace_library(runtime
  SOURCES assert_on.cc clock.cc courier.cc executor.cc gate.cc memory_budget.cc network.cc random.cc reserve_file.cc
    signal.cc text_file.cc time_slices.cc transfer_buffer.cc
  USES base)
millrace_test(runtime SOURCES backoff_test.cc memory_budget_test.cc runtime_test.cc values_test.cc USES runtime SANITIZER thread SMOKE)
add_subdirectory(asio)
