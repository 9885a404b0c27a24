// SPDX-License-Identifier: Apache-2.0
package millrace.cases;

/** One run against a server. An exception fails the case; the history checker judges everything else. */
interface Case {
    /** `events`: about how many to write. */
    void run(Cluster cluster, History history, int events) throws Exception;
}
