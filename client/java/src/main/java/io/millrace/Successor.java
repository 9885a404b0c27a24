// SPDX-License-Identifier: Apache-2.0
package io.millrace;

import java.util.List;

/** A segment that took over keys in a scale, with all the segments that it took them from. */
public record Successor(Segment segment, List<SegmentId> predecessors) {
    /** Copies the list. */
    public Successor {
        predecessors = List.copyOf(predecessors);
    }
}
