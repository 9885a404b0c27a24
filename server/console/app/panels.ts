// SPDX-License-Identifier: Apache-2.0
//
// The panels that several pages have: throughput, latency, streams and reader groups.

import { api, fullName, type Group, type GroupList, type Histogram, type StreamList } from "./api";
import { Chart } from "./chart";
import { type Child, h, render } from "./dom";
import { byteAxisLimit, byteRate, bytes, count, latency, short } from "./format";
import { sum } from "./heat";
import { poll } from "./poll";
import { streamLink } from "./route";
import { badge, type Column, card, empty, loading, PAGE_ROWS, pager, pageStart, problem, table } from "./widgets";

export const throughputChart = (signal: AbortSignal) =>
  new Chart(signal, {
    name: "Throughput",
    series: ["Written"],
    format: byteRate,
    limit: byteAxisLimit,
    emptyText: "No recent writes",
  });

/** Interpolates inside a bucket. Returns milliseconds, or nothing for an empty histogram. */
function quantile({ bounds_seconds: bounds, counts }: Histogram, share: number): number | undefined {
  let rank = share * sum(counts, (one) => one);
  for (const [bucket, size] of counts.entries()) {
    const low = bounds[bucket - 1] ?? 0;
    if (size > 0 && rank <= size) return 1000 * (low + (((bounds[bucket] ?? low) - low) * rank) / size);
    rank -= size;
  }
  return undefined;
}

export function latencyCard(signal: AbortSignal): HTMLElement {
  const options = { name: "Write latency", series: ["Median", "99th percentile"], format: latency };
  const chart = new Chart(signal, { ...options, emptyText: "No writes since this page opened" });
  const trouble = h("div");
  let before: number[] | undefined;
  poll(signal, {
    everyMs: 1000,
    load: api.latency,
    show(now) {
      const counts = now.counts.map((total, bucket) => total - (before?.[bucket] ?? total));
      before = now.counts;
      // A restarted server counts from 0 again.
      const isValid = counts.every((one) => one >= 0);
      chart.add(isValid ? [0.5, 0.99].map((share) => quantile({ ...now, counts }, share)) : []);
      chart.element.hidden = false;
      render(trouble);
    },
    fail(error) {
      chart.element.hidden = true;
      render(trouble, problem(error));
    },
  });
  return card("Write latency", h("small", {}, "all streams on this node"), chart.element, trouble);
}

export const stateBadge = (state: string) => badge(state, state === "active" ? "good" : "plain");

export function streamTable(name: string, list: StreamList): Child {
  const columns: Column<StreamList["streams"][number]>[] = [
    { title: "Stream", cell: (one) => h("a", { href: streamLink(one.scope, one.stream) }, fullName(one)) },
    { title: "State", cell: (one) => stateBadge(one.state), class: "minor" },
    { title: "Segments", cell: (one) => count(one.segment_count), class: "number" },
    { title: "Events/s", cell: (one) => short(one.events_per_second), class: "number minor" },
    { title: "Throughput", cell: (one) => byteRate(one.bytes_per_second), class: "number" },
  ];
  return [
    table(name, columns, list.streams, fullName),
    !list.rates_complete && h("p", { class: "hint" }, "Some rates are unknown at the moment, and appear as 0."),
  ];
}

/** The unread bytes of one stream, or of all streams if `stream` is empty. */
export const lagOf = (group: Group, stream: string) =>
  stream ? (group.streams.find((one) => one.stream === stream)?.unread_bytes ?? 0) : group.unread_bytes;

/** The groups that read `stream`, or all groups if it is empty. `onList` gets nothing after a refusal. */
export function groupsPanel(signal: AbortSignal, stream: string, onList?: (list?: GroupList) => void): HTMLElement {
  const element = loading();
  const nameOf = (group: { scope: string; group: string }) => `${group.scope}/${group.group}`;
  const few = (items: Child[]) => [
    items.slice(0, 4).map((item, index) => [index > 0 && ", ", item]),
    items.length > 4 && ` and ${count(items.length - 4)} more`,
  ];
  const links = (group: Group) => group.streams.map((one) => h("a", { href: `#/streams/${one.stream}` }, one.stream));
  const readers = (group: Group) => group.readers.map((reader) => h("bdi", {}, reader.name));
  const lag = (group: Group) =>
    group.streams.some((one) => one.deleted && (!stream || one.stream === stream))
      ? badge("unknown", "warn")
      : bytes(lagOf(group, stream));
  const columns: Column<Group>[] = [
    { title: "Group", cell: nameOf },
    { title: "Streams", cell: (group) => few(links(group)), class: "minor" },
    { title: "Readers", cell: (group) => (group.readers.length > 0 ? few(readers(group)) : badge("none", "warn")) },
    { title: "Unassigned segments", cell: (group) => count(group.unassigned.length), class: "number minor" },
    { title: "Lag", cell: lag, class: "number" },
  ];
  let first = 0;
  const go = (to: number) => {
    first = to;
    reload();
  };
  const reload = poll(signal, {
    everyMs: 2000,
    load: () => api.groups({ stream, offset: first, limit: PAGE_ROWS }),
    show(list) {
      if (first !== pageStart(first, list.total)) go(pageStart(first, list.total));
      render(
        element,
        list.total === 0 && empty("No reader groups", "Start one with ", h("code", {}, readCommand(stream)), "."),
        list.groups.length > 0 && table("Reader groups", columns, list.groups, nameOf),
        list.failed.map((one) => h("p", { class: "problem" }, `${nameOf(one)}: ${one.message}`)),
        pager(first, list.total, go),
      );
      onList?.(list);
    },
    fail(error) {
      render(element, problem(error));
      onList?.();
    },
  });
  return element;
}

const readCommand = (stream: string) => `millrace read ${stream || "SCOPE/STREAM"} --group NAME`;
