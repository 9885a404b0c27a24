// SPDX-License-Identifier: Apache-2.0
package io.millrace.flink;

import org.apache.flink.api.connector.sink2.Sink;

/** The part of a sink that differs between versions of Flink. Flink 2 needs none. */
abstract class SinkBase<T> implements Sink<T> {
    private static final long serialVersionUID = 1;
}
