# SPDX-License-Identifier: Apache-2.0
#
# sim/rpc: calls between the nodes of a simulated world, with requests and replies that are lost, late or doubled.
millrace_library(sim_rpc SOURCES rpc_message.cc sim_rpc.cc sim_rpc_channel.cc sim_rpc_server.cc
  USES sim_world rpc runtime base)
