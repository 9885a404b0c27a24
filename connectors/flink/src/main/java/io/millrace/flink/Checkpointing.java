// SPDX-License-Identifier: Apache-2.0
package io.millrace.flink;

import java.lang.reflect.Field;
import org.apache.flink.api.connector.source.SplitEnumeratorContext;
import org.apache.flink.runtime.operators.coordination.OperatorCoordinator;
import org.slf4j.LoggerFactory;

/** The ways in which a job can take checkpoints. */
enum Checkpointing {
    BATCH,
    NONE,
    ALIGNED,
    UNALIGNED;

    /**
     * Flink's public interfaces do not tell a source how its job takes checkpoints, so this reads private fields. The
     * system tests check the result on each supported version.
     */
    static Checkpointing of(SplitEnumeratorContext<?> context) {
        try {
            var job = (OperatorCoordinator.Context) field(context, "operatorCoordinatorContext");
            var coordinator = job.getCheckpointCoordinator();
            if (coordinator == null) return BATCH;
            if ((Boolean) field(coordinator, "unalignedCheckpointsEnabled")) return UNALIGNED;
            return coordinator.isPeriodicCheckpointingConfigured() ? ALIGNED : NONE;
        } catch (ReflectiveOperationException | RuntimeException | LinkageError unknownFlink) {
            LoggerFactory.getLogger(Checkpointing.class)
                    .warn("Cannot read the job's checkpoint settings; assuming aligned checkpoints", unknownFlink);
            return ALIGNED;
        }
    }

    private static Object field(Object owner, String name) throws ReflectiveOperationException {
        Field field = owner.getClass().getDeclaredField(name);
        field.setAccessible(true);
        return field.get(owner);
    }
}
