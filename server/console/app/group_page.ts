// SPDX-License-Identifier: Apache-2.0
//
// The reader groups, and one group with its readers or key ranges, and its lag in each segment.

import { api, type Group, type GroupName, type GroupSegment, type KeyRange, type SegmentLag, segmentName } from "./api";
import { bookmarksCard } from "./bookmarks";
import { h, render } from "./dom";
import { bytes, count, counted, dateTime, duration, keyRange } from "./format";
import { deleteGroup, resetGroup } from "./group_actions";
import { statusOf } from "./http";
import { kafkaGroupsCard } from "./kafka_groups";
import { groupsPanel, lagChart, lagSamples } from "./panels";
import { permissionsOn } from "./permissions";
import { poll } from "./poll";
import { type Page, remember, remembered } from "./route";
import { badge, button, type Column, card, empty, loading, pagedTable, problem, searchInput, tile } from "./widgets";

export function groupsPage(signal: AbortSignal): Page {
  const title = "Groups";
  const search = searchInput("search", "Search groups");
  search.value = remembered("search");
  search.addEventListener("input", () => remember("search", search.value));
  const list = h("section", { class: "card" }, h("div", { class: "bar" }, search), groupsPanel(signal, "", { search }));
  const others = [kafkaGroupsCard(signal, "", search), bookmarksCard(signal, "", search)];
  return { title, element: h("div", { class: "page" }, h("h1", {}, title), list, others) };
}

interface LagRow extends SegmentLag {
  reader: Node;
  age: string;
}

const keyOfSegment = (segment: GroupSegment) => `${segment.stream} ${segment.id}`;

const LAG_COLUMNS: Column<LagRow>[] = [
  { title: "Stream", cell: (row) => h("a", { href: `#/streams/${row.stream}` }, row.stream), class: "minor" },
  { title: "Segment", cell: (row) => segmentName(row.id) },
  { title: "Reader", cell: (row) => row.reader.cloneNode(true) },
  { title: "Next offset", cell: (row) => count(row.offset), class: "number minor" },
  { title: "Lag", cell: (row) => bytes(row.unread_bytes), class: "number" },
  { title: "Oldest unread", cell: (row) => row.age, class: "number wraps" },
];

const READER_COLUMNS: Column<Group["readers"][number]>[] = [
  { title: "Reader", cell: (reader) => h("bdi", {}, reader.name) },
  { title: "If it dies", cell: (reader) => (reader.sends_heartbeats ? "others take over" : "you must remove it") },
  { title: "Segments", cell: (reader) => count(reader.segments.length), class: "number" },
];

const RANGE_COLUMNS: Column<KeyRange>[] = [
  { title: "Key range", cell: (range) => keyRange(range.min_key, range.max_key) },
  { title: "Worker", cell: (range) => (range.worker === null ? badge("none", "warn") : h("bdi", {}, range.worker)) },
  { title: "Lag", cell: (range) => bytes(range.unread_bytes), class: "number" },
  { title: "Clock", cell: (range) => (range.clock_ms === null ? "–" : dateTime(range.clock_ms)) },
];

export function groupPage(signal: AbortSignal, name: GroupName): Page {
  const title = `${name.scope}/${name.group}`;
  const actions = h("div", { class: "tools" });
  const tiles = h("dl", { class: "tiles" });
  const [trouble, segments, readers] = [loading(), h("div"), h("div")];
  const showSegments = pagedTable(segments, "Lag by segment", LAG_COLUMNS, keyOfSegment);
  const showReaders = pagedTable(readers, "Readers", READER_COLUMNS, (reader) => reader.name);
  const showRanges = pagedTable(readers, "Key ranges", RANGE_COLUMNS, (range) => String(range.min_key));
  const permissions = permissionsOn(name.scope, { group: name.group });
  const chart = lagChart(signal, "Unread", `group ${title}`);
  const body = h(
    "div",
    { class: "page", hidden: true },
    tiles,
    h("div", { class: "columns" }, card("Lag", "", chart.element), card("Readers", "", readers)),
    card("Lag by segment", h("small", {}, "from the positions that the readers last saved"), segments),
  );

  poll(signal, {
    everyMs: 2000,
    load: async () => ({ ...(await api.group(name)), may: await permissions() }),
    show({ time_ms, group, segments: parts, recent, may }) {
      body.hidden = false;
      render(
        actions,
        may.change && [button("Reset", () => resetGroup(group)), button("Delete", () => deleteGroup(group))],
      );
      const deleted = group.streams.filter((one) => one.deleted);
      const advice = ["Run ", h("code", {}, `millrace group reset ${title} --to current`), ", or delete the group."];
      const { table, refusal, key_ranges: ranges = [] } = group.workers ?? {};
      const stalled = [...new Set(ranges.flatMap((range) => range.waits_for))].join(", ");
      render(
        trouble,
        !!refusal && h("p", { class: "problem" }, `The workers cannot run: ${refusal}`),
        !!stalled && h("p", { class: "problem" }, `Events and timers wait for ${stalled}, which a worker cannot read.`),
        deleted.length > 0 &&
          h(
            "p",
            { class: "problem" },
            `Deleted since the group began: ${deleted.map((one) => one.stream).join(", ")}. `,
            advice,
          ),
      );

      // The server knows only the second of an event.
      const age = (ms: number) => duration(Math.max(0, Math.floor((time_ms - ms) / 1000) * 1000));
      const oldest = parts.reduce((least, part) => Math.min(least, part.oldest_unread_ms ?? least), Infinity);
      const isPartial = parts.some((part) => part.unread_bytes > 0 && part.oldest_unread_ms === null);
      const since =
        oldest < Infinity
          ? `${isPartial ? "at least, " : ""}stored ${dateTime(oldest)}`
          : isPartial
            ? "unknown"
            : "nothing is unread";
      render(
        tiles,
        tile(
          "Lag",
          bytes(group.unread_bytes),
          deleted.length > 0 ? "at least" : `in ${counted(group.streams.length, "stream")}`,
        ),
        tile("Oldest unread event", oldest < Infinity ? age(oldest) : "–", since),
        tile(
          group.workers ? "Workers" : "Readers",
          count(group.readers.length),
          ranges.length > 0
            ? counted(ranges.length, "key range")
            : `${counted(group.unassigned.length, "segment")} unassigned`,
          `the group can use ${count(group.usable_readers)}`,
        ),
        tile(
          "Subscriber",
          group.subscription === "none" ? "No" : "Yes",
          `retention ${group.subscription === "none" ? "does not wait" : "waits"} for it`,
        ),
        !!table && tile("States", h("a", { href: `#/tables/${table}` }, table)),
      );
      chart.add([group.unread_bytes], lagSamples(recent));

      const owners = new Map<string, Node>(group.unassigned.map((one) => [keyOfSegment(one), badge("none", "warn")]));
      for (const reader of group.readers) {
        // Several workers may read one segment.
        for (const key of reader.segments.map(keyOfSegment))
          owners.set(key, owners.has(key) ? h("span", {}, "several") : h("bdi", {}, reader.name));
      }
      const later = h("small", {}, "after its predecessors");
      showSegments(
        parts.map((part) => ({
          ...part,
          reader: owners.get(keyOfSegment(part)) ?? (part.unread_bytes > 0 ? later : h("span", {}, "–")),
          age: part.oldest_unread_ms === null ? "–" : age(part.oldest_unread_ms),
        })),
      );
      const command = `millrace read ${group.streams[0]?.stream} --group ${title}`;
      if (ranges.length > 0) showRanges(ranges);
      else if (group.readers.length > 0) showReaders(group.readers);
      else render(readers, empty("No readers", "Start one with ", h("code", {}, command), "."));
    },
    fail(error) {
      body.hidden = true;
      render(actions);
      const back = h("a", { href: "#/groups" }, "Show all groups");
      render(trouble, statusOf(error) === 404 ? empty(`The group ${title} does not exist`, back) : problem(error));
    },
  });
  const heading = h("h1", {}, h("a", { href: "#/groups" }, name.scope), "/", name.group);
  const top = h("div", { class: "bar" }, h("div", { class: "tools" }, heading, badge("reader group")), actions);
  return { title, element: h("div", { class: "page" }, top, trouble, body) };
}
