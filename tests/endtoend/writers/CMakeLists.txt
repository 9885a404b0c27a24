# SPDX-License-Identifier: Apache-2.0
#
# endtoend/writers: the C++ client's transactions and large events, on real sockets and in the simulator.
millrace_test(writers SOURCES transaction_test.cc writer_faults_test.cc
  USES client client_testing local_cluster sim_cluster sim telemetry SANITIZER none COST 20)
