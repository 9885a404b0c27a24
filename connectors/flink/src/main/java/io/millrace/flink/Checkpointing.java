// SPDX-License-Identifier: Apache-2.0
package io.millrace.flink;

import io.millrace.flink.MillraceOptions.Checkpoints;
import java.lang.reflect.Field;
import org.apache.flink.api.connector.source.SplitEnumeratorContext;
import org.apache.flink.runtime.checkpoint.CheckpointCoordinator;
import org.apache.flink.runtime.checkpoint.CheckpointProperties;
import org.apache.flink.runtime.operators.coordination.OperatorCoordinator;
import org.apache.flink.runtime.source.coordinator.SourceCoordinatorContext;
import org.jspecify.annotations.Nullable;

/**
 * The way in which a job takes checkpoints. Flink's public interfaces do not tell that to a source, so this reads
 * private fields. The system tests check the result on each supported version.
 *
 * @param isWrapped another source, such as a HybridSource, stands between Flink and this one
 */
record Checkpointing(
        Checkpoints mode, boolean isWrapped, @Nullable CheckpointCoordinator coordinator) {
    private static final String HYBRID_CONTEXT = "HybridSourceSplitEnumerator$SplitEnumeratorContextProxy";

    static Checkpointing of(SplitEnumeratorContext<?> context, Settings settings) {
        boolean isWrapped = !(context instanceof SourceCoordinatorContext);
        try {
            Object inner = context;
            while (inner.getClass().getName().endsWith(HYBRID_CONTEXT)) inner = field(inner, "realContext");
            var job = (OperatorCoordinator.Context) field(inner, "operatorCoordinatorContext");
            CheckpointCoordinator coordinator = job.getCheckpointCoordinator();
            if (coordinator == null) return new Checkpointing(Checkpoints.BATCH, isWrapped, null);
            if (!coordinator.isPeriodicCheckpointingConfigured()) {
                return new Checkpointing(Checkpoints.NONE, isWrapped, coordinator);
            }
            boolean isUnaligned = (Boolean) field(coordinator, "unalignedCheckpointsEnabled");
            return new Checkpointing(isUnaligned ? Checkpoints.UNALIGNED : Checkpoints.ALIGNED, isWrapped, coordinator);
        } catch (ReflectiveOperationException | RuntimeException | LinkageError unknown) {
            if (settings.has(MillraceOptions.CHECKPOINTS)) {
                return new Checkpointing(settings.get(MillraceOptions.CHECKPOINTS), isWrapped, null);
            }
            throw new IllegalArgumentException(
                    "the source of " + settings.stream() + " cannot see the job's checkpoint settings through "
                            + context.getClass().getName() + ". Set '" + MillraceOptions.CHECKPOINTS.key()
                            + "' to aligned, unaligned, none or batch",
                    unknown);
        }
    }

    /**
     * Asks for the next periodic checkpoint to come now, unless one is under way. As a periodic one, it respects the
     * job's minimum pause, and cannot follow a stop with a savepoint.
     */
    void hasten() {
        if (coordinator == null || mode == Checkpoints.NONE) return;
        if (coordinator.getNumberOfPendingCheckpoints() == 0 && !coordinator.isTriggering()) {
            coordinator.triggerCheckpoint(true);
        }
    }

    /** Returns whether this pending checkpoint is a savepoint after which the job stops. In doubt, it is not. */
    boolean stopsJob(long checkpoint) {
        Object pending =
                coordinator == null ? null : coordinator.getPendingCheckpoints().get(checkpoint);
        try {
            return pending != null && ((CheckpointProperties) field(pending, "props")).isSynchronous();
        } catch (ReflectiveOperationException unknown) {
            return false;
        }
    }

    private static Object field(Object owner, String name) throws ReflectiveOperationException {
        Field field = owner.getClass().getDeclaredField(name);
        field.setAccessible(true);
        return field.get(owner);
    }
}
