# SPDX-License-Identifier: Apache-2.0
#
# model: shared values: names of streams and segments, ids, key ranges, the routing hash.
millrace_library(model NO_PCH SOURCES key_routing.cc routing_hash.cc segment_name.cc segment_places.cc topic.cc
  topic_limits.cc topic_settings.cc USES base)
millrace_test(model SOURCES routing_hash_test.cc segment_name_test.cc topic_test.cc USES model SMOKE)
