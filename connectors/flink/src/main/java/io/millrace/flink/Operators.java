// SPDX-License-Identifier: Apache-2.0
package io.millrace.flink;

import java.util.Map;
import java.util.UUID;
import org.apache.flink.metrics.MetricGroup;

/** Tells the operators of all jobs apart. */
final class Operators {
    private Operators() {}

    /** Returns a name that stays the same when the job restarts. Flink shows an operator's id only to its metrics. */
    static String nameOf(MetricGroup metrics) {
        Map<String, String> variables = metrics.getAllVariables();
        String job = variables.get("<job_id>");
        String operator = variables.get("<operator_id>");
        return job == null || operator == null ? UUID.randomUUID().toString() : job + "/" + operator;
    }
}
