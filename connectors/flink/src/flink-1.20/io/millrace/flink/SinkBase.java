// SPDX-License-Identifier: Apache-2.0
package io.millrace.flink;

import org.apache.flink.api.connector.sink2.Sink;
import org.apache.flink.api.connector.sink2.SinkWriter;

/** The part of a sink that differs between versions of Flink. Flink 1.20 demands a method that it never calls. */
abstract class SinkBase<T> implements Sink<T> {
    private static final long serialVersionUID = 1;

    @Override
    @SuppressWarnings("deprecation")
    public SinkWriter<T> createWriter(InitContext context) {
        throw new UnsupportedOperationException("the connector needs Flink 1.20 or later");
    }
}
