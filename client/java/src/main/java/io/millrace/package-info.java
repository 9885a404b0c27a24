// SPDX-License-Identifier: Apache-2.0

/**
 * The Java client of Millrace. Start with {@link io.millrace.MillraceClient}.
 *
 * <p>Failures are {@link io.millrace.MillraceException}s. Public classes are thread-safe unless they say otherwise. The
 * other classes run on the client's thread, and their futures complete there, unless they say otherwise.
 */
@NullMarked
package io.millrace;

import org.jspecify.annotations.NullMarked;
