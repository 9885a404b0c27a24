// SPDX-License-Identifier: Apache-2.0
//
// One stream: its figures, and tabs with its load, events, segments, groups and schema.

import { deleteStream, scaleStream, sealStream, truncateStream, writeEvent } from "./actions";
import {
  api,
  fullName,
  type GroupList,
  type Rates,
  type Segment,
  type Storage,
  type Stream,
  type StreamName,
  segmentName,
} from "./api";
import { bookmarksCard } from "./bookmarks";
import { Chart } from "./chart";
import { h, render } from "./dom";
import { eventsPanel } from "./events_panel";
import { byteRate, bytes, count, counted, duration, keyRange, short } from "./format";
import { heatLoader, sum, totalOf } from "./heat";
import { statusOf } from "./http";
import { type KafkaLag, kafkaGroupsCard, worstKafkaLag } from "./kafka_groups";
import { bytesOrDash, groupsPanel, lagChart, lagOf, lagSamples, stateBadge, throughputChart } from "./panels";
import { isAdministrator, permissionsOn } from "./permissions";
import { changeRetention, changeScaling } from "./policy_actions";
import { poll } from "./poll";
import { type Page, remember, remembered, scopeLink } from "./route";
import { schemaPanel } from "./schema_panel";
import { SegmentChoice } from "./segment_choice";
import { SegmentMap } from "./segment_map";
import { hotPartitions, topicPanels } from "./topic_panels";
import { badge, button, type Column, card, empty, loading, pagedTable, problem, tagList, tile } from "./widgets";

const SEGMENT_COLUMNS: Column<Segment>[] = [
  { title: "Segment", cell: (one) => [segmentName(one.id), one.hot && [" ", badge("hot", "warn")]] },
  { title: "Keys", cell: (one) => keyRange(one.min_key, one.max_key) },
  { title: "Start offset", cell: (one) => count(one.start_offset), class: "number minor" },
  { title: "End offset", cell: (one) => count(one.length), class: "number minor" },
  { title: "Size", cell: (one) => bytes(one.length - one.start_offset), class: "number" },
  {
    title: "Events/s",
    cell: (one) => (one.hot === undefined ? "–" : short(one.events_per_second ?? 0)),
    class: "number",
  },
  {
    title: "Throughput",
    cell: (one) => (one.hot === undefined ? "–" : byteRate(one.bytes_per_second ?? 0)),
    class: "number minor",
  },
];

const cleanupOf = (stream: Stream) => stream.topic?.settings["cleanup.policy"] ?? "delete";
const scales = (stream: Stream) => !cleanupOf(stream).includes("compact");

/** A mirror follows its source. */
const changeButton = (stream: Stream, label: string, change: (stream: Stream) => void) =>
  stream.state === "active" && !stream.copy_of && stream.may?.change && button(label, () => change(stream));

function scalingTile(stream: Stream): HTMLElement {
  const { scaling } = stream;
  const change = scales(stream) && changeButton(stream, "Change scaling", changeScaling);
  if (scaling.type === "fixed") return tile("Scaling", "Manual", "", change);
  const rate = scaling.target_rate ?? 0;
  const target = scaling.type === "kib" ? byteRate(rate * 1024) : `${short(rate)} events/s`;
  return tile("Scaling", "Automatic", `${target} per segment`, change);
}

const TOPIC_LIMITS: [setting: string, spell: (amount: number) => string, meaning: string][] = [
  ["retention.ms", duration, "at least"],
  ["retention.bytes", bytes, "in a partition"],
  ["millrace.retention.topic.bytes", bytes, "in all partitions"],
  ["millrace.retention.max.ms", duration, "at most"],
  ["millrace.retention.max.bytes", bytes, "at most"],
];

function retentionTile(stream: Stream): HTMLElement {
  const { retention } = stream;
  const cleanup = cleanupOf(stream);
  if (cleanup.includes("compact"))
    return tile(
      "Retention",
      "Compact",
      cleanup.includes("delete") ? "with limits: see Settings" : "the newest of each key",
    );
  const change = changeButton(stream, "Change retention", changeRetention);
  if (stream.topic) {
    // A stream's policy can show only some of a topic's limits.
    const { settings } = stream.topic;
    const [first, ...others] = TOPIC_LIMITS.filter(([name]) => Number(settings[name]) >= 0).map(
      ([name, spell, meaning]) => ({ amount: spell(Number(settings[name])), meaning }),
    );
    const details = others.map(({ amount, meaning }) => `, or ${amount} ${meaning}`).join("");
    return tile("Retention", first?.amount ?? "Unlimited", (first?.meaning ?? "") + details, change);
  }
  if (retention.type === "none") return tile("Retention", "Unlimited", "", change);
  const spell = retention.type === "time" ? duration : bytes;
  const least = retention.keep_at_least_ms ?? retention.keep_at_least_bytes;
  const most = retention.keep_at_most_ms ?? retention.keep_at_most_bytes;
  if (!least) return tile("Retention", most ? spell(most) : "Unlimited", most ? "at most" : "", change);
  return tile("Retention", spell(least), most ? `at least, and ${spell(most)} at most` : "at least", change);
}

function sizeTile({ topic, state, segments, epoch, min_segments }: Stream): HTMLElement {
  const least = `epoch ${count(epoch)}, minimum ${count(min_segments)}`;
  if (!topic) return tile("Segments", state === "sealed" ? "–" : count(segments.length), least);
  // Cleaned records and the ends of transactions take offsets too, and older events one for each byte.
  const offsets = sum(topic.partitions, (one) => (one.end_offset ?? Number.NaN) - (one.start_offset ?? 0));
  const isKnown = offsets >= 0 && topic.partitions.every((one) => one.prelude_bytes === 0);
  const where = `${isKnown ? "at most, " : ""}in ${counted(topic.partitions.length, "partition")}`;
  return tile(
    "Records",
    isKnown ? count(offsets) : "–",
    topic.scale_waits ? "a scale waits for a Kafka transaction" : where,
  );
}

type Tab = [name: string, label: string, open: (signal: AbortSignal) => Node];

/** Tabs as WAI-ARIA describes them. A panel's signal aborts when the user leaves it. */
function tabs(signal: AbortSignal, panels: Tab[]) {
  const panel = h("div", { id: "tab-panel", role: "tabpanel" });
  let shown: AbortController | undefined;
  signal.addEventListener("abort", () => shown?.abort());
  const buttons = panels.map(([name, label], index) => {
    const tab = h("button", { type: "button", role: "tab", id: `tab-${name}`, "aria-controls": panel.id }, label);
    tab.onclick = () => {
      remember("tab", index > 0 ? name : "");
      select(index);
    };
    tab.onkeydown = (event) => {
      const to = { ArrowLeft: index - 1, ArrowRight: index + 1, Home: 0, End: -1 }[event.key];
      if (to === undefined || event.altKey) return;
      event.preventDefault();
      buttons.at(to % buttons.length)?.focus();
      buttons.at(to % buttons.length)?.click();
    };
    return tab;
  });
  function select(chosen: number): void {
    buttons.forEach((tab, index) => {
      tab.setAttribute("aria-selected", String(index === chosen));
      tab.tabIndex = index === chosen ? 0 : -1;
      if (index === chosen) panel.setAttribute("aria-labelledby", tab.id);
    });
    shown?.abort();
    shown = new AbortController();
    panel.replaceChildren(panels[chosen]?.[2](shown.signal) ?? "");
  }
  const linked = panels.findIndex(([name]) => name === remembered("tab"));
  select(Math.max(0, linked));
  return h("div", {}, h("div", { role: "tablist", "aria-label": "Details" }, buttons), panel);
}

export function streamPage(signal: AbortSignal, name: StreamName): Page {
  const title = fullName(name);
  const [state, tags, actions] = [h("span"), h("span"), h("div", { class: "tools" })];
  const tiles = h("dl", { class: "tiles" });
  const [trouble, mapTrouble, segments] = [loading(), h("div"), h("div")];
  const showSegments = pagedTable(segments, "Current segments", SEGMENT_COLUMNS, (one) => String(one.id));
  const permissions = permissionsOn(name.scope, { stream: name.stream });
  const ownName = h("span", {}, name.stream);
  const write = button("Write an event", () => stream && writeEvent(stream));
  let kafka: KafkaLag | undefined;
  let stream: Stream | undefined;
  let rates: Rates | undefined;
  let groups: GroupList | undefined;
  let storage: Storage | undefined;
  let storageMs = 0;

  const worstLag = () =>
    groups?.groups.length ? Math.max(...groups.groups.map((one) => lagOf(one, title))) : undefined;
  function showTiles(): void {
    if (!stream) return;
    const worst = worstLag();
    const hot = stream.segments.find((one) => one.hot);
    const [hotPartition] = hotPartitions(stream);
    const none = isAdministrator() ? "no groups" : "other users' groups may be hidden";
    const readers = groups && (worst === undefined ? none : `worst of ${counted(groups.groups.length, "group")}`);
    const lagTile = kafka?.groups
      ? tile(
          "Lag in records",
          kafka.records === undefined ? "unknown" : count(kafka.records),
          `worst of ${counted(kafka.groups, "Kafka group")}`,
          worst !== undefined && `${bytes(worst)} in a reader group`,
        )
      : tile(
          "Reader lag",
          worst === undefined ? "–" : bytes(worst),
          !kafka || kafka.records === 0 ? readers : "unknown for Kafka",
        );
    kafkaLagCard.hidden = !kafka?.groups;
    lagCard.hidden = !kafkaLagCard.hidden && worst === undefined;
    render(
      tiles,
      sizeTile(stream),
      tile(
        "Events/s",
        short(rates?.events_per_second ?? 0),
        byteRate(rates?.bytes_per_second ?? 0),
        hot && `${hotPartition ? `partition ${hotPartition.partition}` : `segment ${segmentName(hot.id)}`} is hot`,
      ),
      lagTile,
      scalingTile(stream),
      retentionTile(stream),
      tile("Stored", bytesOrDash(storage?.live_bytes), "before compression"),
    );
  }

  const throughput = throughputChart(signal);
  const map = new SegmentMap(signal, (columns) => {
    const last = columns.at(-1);
    rates = last && totalOf(last);
    showTiles();
    // An idle time is one wide column, so each column needs a sample at both ends.
    const samples = columns.flatMap((column) => {
      const values = [totalOf(column).bytes_per_second];
      const inset = Math.min(500, (column.end_ms - column.begin_ms) / 2);
      return [column.begin_ms + inset, column.end_ms - inset].map((ms) => ({ ms, values }));
    });
    throughput.show(samples);
  });
  const lag = lagChart(signal, "Slowest group", `stream ${title}`);
  const groupList = groupsPanel(signal, title, {
    onList(list) {
      groups = list;
      lag.add([worstLag()], lagSamples(list?.recent));
      showTiles();
    },
  });
  const latest = () => ({ head: storage?.head, partitions: stream?.topic?.partitions.length });
  const segmentChoice = new SegmentChoice();
  const subject = {
    scope: name.scope,
    get subject() {
      return `${stream?.topic?.name ?? name.stream}-value`;
    },
  };
  const schemaAdvice = () => ["Add one with ", h("code", {}, `millrace schema register ${title} FILE`), "."];
  const kafkaLag = new Chart(signal, {
    name: "Lag in records",
    series: ["Slowest Kafka group"],
    format: short,
    emptyText: "Unknown",
  });
  const [lagCard, kafkaLagCard] = [card("Reader lag", "", lag.element), card("Lag in records", "", kafkaLag.element)];
  const charts = h("div", { class: "columns" }, card("Throughput", "", throughput.element), lagCard, kafkaLagCard);
  const framed = (content: Node) => h("section", { class: "card" }, content);
  const body = h("div", { class: "page", hidden: true });
  let topic: ReturnType<typeof topicPanels> | undefined;
  let tabsShown: AbortController | undefined;
  signal.addEventListener("abort", () => tabsShown?.abort());
  /** A stream can become a topic while its page is open. */
  function showTabs(now: Stream): void {
    tabsShown?.abort();
    tabsShown = new AbortController();
    const own = now.topic && topicPanels(tabsShown.signal, now);
    const groupCards = (shown: AbortSignal) => [
      kafkaGroupsCard(shown, title),
      framed(groupList),
      bookmarksCard(shown, title),
    ];
    const all: (Tab | undefined)[] = [
      own && ["partitions", "Partitions", () => framed(own.partitions())],
      ["load", "Load", () => h("div", { class: "page" }, map.element, charts)],
      ["events", "Events", (shown) => framed(eventsPanel(shown, now, segmentChoice, write, latest))],
      ["segments", "Segments", () => framed(segments)],
      ["groups", own ? "Groups" : "Reader groups", (shown) => h("div", { class: "page" }, groupCards(shown))],
      own && ["settings", "Settings", () => framed(own.settings())],
      ["schema", "Schema", (shown) => framed(schemaPanel(shown, subject, schemaAdvice()))],
    ];
    body.replaceChildren(
      tiles,
      tabs(
        tabsShown.signal,
        all.filter((tab): tab is Tab => !!tab),
      ),
    );
    render(ownName, now.topic?.name ?? now.stream);
    document.title = `${fullName(now)} · Millrace`;
    [topic, kafka] = [own, undefined];
    const show = (worst: KafkaLag) => {
      kafka = worst;
      kafkaLag.add([worst.records]);
      showTiles();
    };
    if (own)
      poll(tabsShown.signal, { everyMs: 3000, load: () => worstKafkaLag(now), show, fail: () => show({ groups: 0 }) });
  }
  map.element.append(mapTrouble);

  poll(signal, {
    // The server asks each segment for its length.
    get everyMs() {
      return 1000 + 2 * (stream?.segments.length ?? 0);
    },
    async load() {
      const reply = { ...(await api.stream(name)), may: await permissions() };
      // Only a scale changes the history. A wide stream gets fewer epochs of it.
      if (reply.epoch !== stream?.epoch || reply.segments.length !== stream.segments.length) {
        const history = await api.history(name, Math.ceil(2000 / Math.max(20, reply.segments.length)));
        map.showHistory(history);
        segmentChoice.show(history.segments);
      }
      return reply;
    },
    show(reply) {
      const isNew = !stream || stream.topic?.name !== reply.topic?.name;
      stream = reply;
      if (isNew) showTabs(reply);
      topic?.show(reply);
      body.hidden = false;
      const isActive = reply.state === "active";
      write.hidden = !isActive || !!reply.copy_of || !reply.may.append;
      const copy = ["It mirrors ", h("bdi", {}, reply.copy_of), ", and refuses writers until "];
      render(
        trouble,
        reply.copy_of && h("p", { class: "problem mild" }, copy, h("code", {}, "millrace mirror --finish"), "."),
      );
      render(state, reply.topic && badge("topic"), stateBadge(reply.state, reply.copy_of));
      render(
        actions,
        reply.may.change && [
          scales(reply) && changeButton(reply, "Scale", scaleStream),
          isActive && cleanupOf(reply).includes("delete") && button("Truncate", () => truncateStream(reply)),
          isActive && button("Seal", () => sealStream(reply)),
          button("Delete", () => deleteStream(reply)),
        ],
      );
      showTiles();
      if (isActive) showSegments(reply.segments);
      else render(segments, empty("A sealed stream has no current segments", "Its events stay readable."));
    },
    fail(error) {
      const isMissing = statusOf(error) === 404;
      const back = h("a", { href: "#/streams" }, "Show all streams");
      render(trouble, isMissing ? empty(`The stream ${title} does not exist`, back) : problem(error));
      // After a passing failure, the other panels may still work.
      if (!isMissing && statusOf(error) !== 403) return;
      stream = undefined;
      body.hidden = true;
      render(state);
      render(actions);
    },
  });
  poll(signal, {
    // The server asks every segment of every epoch, so a slow answer lengthens the pause.
    get everyMs() {
      return 2000 + 20 * storageMs;
    },
    async load() {
      const began = performance.now();
      const reply = await api.storage(name);
      storageMs = performance.now() - began;
      return reply;
    },
    show(reply) {
      storage = reply;
      showTiles();
    },
    fail() {
      storage = undefined;
      showTiles();
    },
  });
  poll(signal, {
    everyMs: 1000,
    load: heatLoader(name),
    show(heat) {
      render(mapTrouble);
      map.showHeat(heat);
    },
    fail: (error) => render(mapTrouble, problem(error)),
  });
  poll(signal, {
    everyMs: 10_000,
    load: () => api.tags(name),
    show: (all) => render(tags, tagList(all)),
    fail: () => render(tags),
  });

  const heading = h("h1", {}, h("a", { href: scopeLink(name.scope) }, name.scope), "/", ownName);
  const top = h("div", { class: "bar" }, h("div", { class: "tools" }, heading, state, tags), actions);
  return { title, element: h("div", { class: "page" }, top, trouble, body) };
}
