# SPDX-License-Identifier: Apache-2.0
#
# groups: one of Kafka's consumer groups as a pure state machine, and the bytes of its changes.
set(MILLRACE_OPTIMIZE size)
millrace_library(kafka_groups SOURCES change.cc group.cc membership.cc USES base kafka runtime)
millrace_test(kafka_groups SOURCES group_sim_test.cc group_test.cc USES kafka_groups sim LABELS sim)
