// SPDX-License-Identifier: Apache-2.0
package io.millrace;

import org.jspecify.annotations.Nullable;

/**
 * The keys of one segment. The events of a key are in one segment at a time, so a group's reader can keep its state by
 * segment.
 *
 * @param range null if one of Pravega's clients has left it out
 * @param isLost only when the keys leave: the reader has lost the segment, and another may be reading it already
 */
public record SegmentKeys(
        StreamName stream, SegmentId segment, @Nullable KeyRange range, boolean isLost) {}
