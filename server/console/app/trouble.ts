// SPDX-License-Identifier: Apache-2.0
//
// Says in a user's words what is wrong with the cluster, and what that means for events and writes. Pure.

import type { Cluster } from "./api";
import { count } from "./format";

export interface Trouble {
  text: string;
  /** Whether some requests wait or fail now. */
  isGrave: boolean;
}

const WORDS = ["no", "one", "two", "three", "four", "five", "six", "seven", "eight", "nine"];
const inWords = (number: number) => WORDS[number] ?? count(number);
const listed = (items: string[]) => new Intl.ListFormat("en").format(items);
const sentence = (text: string) => text.charAt(0).toUpperCase() + text.slice(1).replace(/\.?$/, ".");
const nodesNamed = (ids: number[]) => `${ids.length > 1 ? "Nodes" : "Node"} ${listed(ids.map(String))}`;

const STATES = { gone: "down", starting: "starting", leaving: "stopping" };

export const unserved = (cluster: Cluster) =>
  cluster.nodes.reduce((rest, node) => rest - node.containers, cluster.containers);

function summary(cluster: Cluster): Trouble | undefined {
  const { nodes, containers } = cluster;
  const [copies, acks] = [cluster.copies ?? 0, cluster.acks ?? 0];
  const sentences = Object.entries(STATES).flatMap(([state, word]) => {
    const ids = nodes.filter((node) => node.state === state).map((node) => node.id);
    return ids.length > 0 ? `${nodesNamed(ids)} ${ids.length > 1 ? "are" : "is"} ${word}.` : [];
  });
  for (const zone of cluster.zones ?? [])
    if (zone.nodes === 0) sentences.push(`Zone ${zone.name} has no running node.`);
  // The status says nothing about Apache's bookies.
  const bookies = nodes.flatMap((node) => node.bookie ?? []);
  const writable =
    bookies.length > 0 ? bookies.filter((one) => ["writable", "retiring"].includes(one.state)).length : Infinity;
  const lacksCopies = writable < copies && (sentences.length > 0 || cluster.under_replicated > 0);
  const isBlocked = writable < acks;
  if (lacksCopies && !isBlocked) sentences.push(`Events have ${inWords(writable)} of ${inWords(copies)} replicas.`);
  else if (cluster.under_replicated > 0 && !isBlocked) {
    sentences.push(`Some events have ${copies ? `fewer than ${inWords(copies)}` : "too few"} replicas.`);
  }
  const waiting = unserved(cluster);
  if (isBlocked) sentences.push(`Writes wait until ${inWords(acks)} ${acks > 1 ? "nodes" : "node"} can store them.`);
  else if (waiting > 0) {
    const share = waiting < containers ? `About ${Math.ceil((100 * waiting) / containers)}% of all` : "All";
    sentences.push(`${share} writes and reads wait until a node takes them over.`);
  } else if (sentences.length > 0 && nodes.every((node) => !node.troubles?.length)) sentences.push("Writes continue.");
  return sentences.length > 0 ? { text: sentences.join(" "), isGrave: isBlocked || waiting > 0 } : undefined;
}

/** `reasons` are those of the node that serves the page, by the part in trouble. */
export function troublesOf(cluster: Cluster, reasons: Record<string, string>): Trouble[] {
  const whole = summary(cluster);
  const nodesByText = new Map<string, number[]>();
  const reported = new Set<string>();
  for (const { id, troubles = [] } of cluster.nodes) {
    for (const one of troubles) {
      const text = `${one.sentence} (${one.part})`;
      nodesByText.set(text, [...(nodesByText.get(text) ?? []), id]);
      reported.add(one.part);
    }
  }
  // The summary covers this node's share of the missing copies and of the containers without a node.
  if (whole) reported.add("copies").add("cluster");
  const here = cluster.nodes.some((node) => node.version) ? "This node" : "The server";
  const details = [
    ...Array.from(nodesByText, ([text, ids]) => `${nodesNamed(ids)} ${ids.length > 1 ? "report" : "reports"}: ${text}`),
    ...Object.entries(reasons).flatMap(([part, why]) =>
      reported.has(part) ? [] : `${here} reports: ${why} (${part})`,
    ),
  ];
  // This warning names the wanted number of copies, which would contradict the summary while a node is down.
  const warnings = (cluster.warnings ?? []).filter(
    (text) => !(cluster.nodes.some((node) => node.state === "gone") && text.startsWith("each event has")),
  );
  return [
    ...(whole ? [whole] : []),
    ...details.map((text) => ({ text: sentence(text), isGrave: true })),
    ...warnings.map((text) => ({ text: sentence(text), isGrave: false })),
  ];
}
