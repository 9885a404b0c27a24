// SPDX-License-Identifier: Apache-2.0
//
// The parts of a stream's page that only a topic has: its partitions and its settings.

import { api, fullName, type Partition, type Stream, type TopicDetails } from "./api";
import { field, numberInput, reviewChange, textInput } from "./dialog";
import { h, render } from "./dom";
import { bytes, count, counted, duration } from "./format";
import { poll } from "./poll";
import { streamLink } from "./route";
import { badge, button, type Column, pagedTable, problem, table } from "./widgets";

export const PARTITIONS_MAX = 4096;

function addPartitions(stream: Stream, present: number): void {
  const total = numberInput("partitions", present + 1, PARTITIONS_MAX);
  reviewChange({
    title: `Add partitions to ${fullName(stream)}?`,
    content: field("New total", total, "It can never fall. Keys move, which breaks their order for Kafka's clients."),
    verb: "Add partitions",
    name: fullName(stream),
    request: () => api.setPartitions(stream, total.valueAsNumber),
    done: () => `${fullName(stream)} has ${counted(total.valueAsNumber, "partition")}.`,
  });
}

function changeSetting(stream: Stream, setting: string): void {
  const value = textInput("value", { value: stream.topic?.settings[setting] ?? "", required: false });
  reviewChange({
    title: `Change a setting of ${fullName(stream)}`,
    content: field(setting, value, "Leave it empty for the default."),
    verb: "Save setting",
    name: fullName(stream),
    request: () => api.changeSettings(stream, { [setting]: value.value.trim() || null }),
    done: () => `Changed ${setting}.`,
  });
}

function inWords(setting: string, value: number): string {
  const spell = setting.endsWith(".ms") ? duration : setting.endsWith(".bytes") ? bytes : undefined;
  return !spell ? "" : value < 0 || value > Number.MAX_SAFE_INTEGER ? "no limit" : spell(value);
}

/** Lets a narrow column break the text only after a dot or a comma. */
const inParts = (text: string) =>
  h(
    "span",
    {},
    text.split(/(?<=[a-z][.,])/).map((part) => [part, h("wbr")]),
  );

export const hotPartitions = ({ topic, segments }: Stream) =>
  segments
    .filter((one) => one.hot)
    .flatMap((one) => topic?.partitions.find((its) => its.min_key <= one.min_key && one.max_key <= its.max_key) ?? []);

export function topicPanels(signal: AbortSignal, first: Stream) {
  let stream = first;
  let hot: Partition[] = [];
  let details: TopicDetails = { nodes: [], defaults: {} };
  const [list, tools, settings, trouble] = [h("div"), h("div", { class: "bar" }), h("div"), h("div")];
  const offset = (value: number | null) => (value === null ? "–" : count(value));
  const events = `${streamLink(stream.scope, stream.stream)}?tab=events&start=offset&partition=`;
  const columns: Column<Partition>[] = [
    {
      title: "Partition",
      cell: (one) => [
        h("a", { href: events + one.partition }, `Partition ${one.partition}`),
        hot.includes(one) && [" ", badge("hot", "warn")],
      ],
    },
    { title: "Node", cell: (one) => details.nodes[one.partition] ?? "–", class: "minor" },
    { title: "First offset", cell: (one) => offset(one.start_offset), class: "number" },
    { title: "Next offset", cell: (one) => offset(one.end_offset), class: "number" },
  ];
  if (stream.topic?.partitions.some((one) => one.prelude_bytes > 0))
    columns.push({ title: "Older events", cell: (one) => bytes(one.prelude_bytes), class: "number" });
  const showPartitions = pagedTable(list, "Partitions", columns, (one) => String(one.partition));

  function show(now: Stream): void {
    stream = now;
    const { topic } = now;
    if (!topic) return;
    const mayChange = now.state === "active" && now.may?.change;
    const total = topic.partitions.length;
    hot = hotPartitions(now);
    showPartitions(topic.partitions);
    render(
      tools,
      h("span", { class: "hint" }, `${counted(total, "partition")} in ${counted(now.segments.length, "segment")}`),
      mayChange && button("Add partitions", () => addPartitions(now, total)),
    );
    const values = { ...details.defaults, ...topic.settings };
    const note = (name: string) =>
      name in topic.setting_notes
        ? h("small", {}, badge("note", "warn"), topic.setting_notes[name])
        : !(name in topic.settings) && badge("default");
    const rows: Column<string>[] = [
      { title: "Setting", cell: (name) => inParts(name) },
      { title: "Value", cell: (name) => [inParts(values[name] ?? ""), " ", note(name)] },
      { title: "Meaning", cell: (name) => inWords(name, Number(values[name])), class: "minor" },
      {
        title: "Action",
        cell: (name) => mayChange && button("Change", () => changeSetting(now, name)),
        class: "number",
      },
    ];
    render(settings, table("Settings", rows, Object.keys(values).sort(), String));
  }

  poll(signal, {
    everyMs: 5000,
    load: () => api.topic(stream),
    show(reply) {
      details = reply;
      render(trouble);
      show(stream);
    },
    fail(error) {
      details.nodes = [];
      render(trouble, problem(error));
    },
  });
  return {
    show,
    partitions: () => h("div", {}, tools, trouble, list),
    settings: () => h("div", {}, trouble, settings),
  };
}
