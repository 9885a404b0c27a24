# SPDX-License-Identifier: Apache-2.0
#
# kafka: the messages of Kafka's protocol; no sockets.

# The walks run once for a message, and not for each record.
set(MILLRACE_OPTIMIZE size)
millrace_library(kafka NO_PCH SOURCES calls.cc codec.cc codes.cc field_reader.cc field_writer.cc USES base kafka_batch)
millrace_test(kafka NO_PCH SOURCES codec_test.cc USES kafka)
