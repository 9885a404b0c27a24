# SPDX-License-Identifier: Apache-2.0
#
# kafka: the bytes of Kafka's protocol; no sockets. The segment store needs only the batches.
millrace_library(kafka_batch NO_PCH
  SOURCES batch.cc batch_builder.cc compression.cc
  USES base
  LIBRARIES ZLIB::ZLIB ${MILLRACE_LZ4} ${MILLRACE_SNAPPY} ${MILLRACE_ZSTD})
millrace_test(kafka_batch NO_PCH SOURCES batch_test.cc compression_test.cc USES kafka_batch)

# The walks run once for a message, and not for each record.
set(MILLRACE_OPTIMIZE size)
millrace_library(kafka NO_PCH SOURCES calls.cc codec.cc codes.cc field_reader.cc field_writer.cc USES base kafka_batch)
millrace_test(kafka NO_PCH SOURCES codec_test.cc USES kafka)
