// SPDX-License-Identifier: Apache-2.0
//
// The dialogs that change scopes and streams. The server decides who may do what.

import { api, fullName, type Stream, type StreamName, type StreamRequest, segmentName } from "./api";
import {
  checkbox,
  confirmChange,
  field,
  INT_MAX,
  numberInput,
  reviewChange,
  select,
  showField,
  textInput,
} from "./dialog";
import { h, render } from "./dom";
import { counted, keyRange } from "./format";
import { scopeLink, streamLink } from "./route";
import { PARTITIONS_MAX } from "./topic_panels";

const NAME_HINT = "Letters, digits, dots and hyphens.";

const nameInput = (name: string, value = "") =>
  textInput(name, { value, pattern: "(?!\\.\\.?$)[A-Za-z0-9.\\-]+", maxlength: 250, title: NAME_HINT });

export function createScope(): void {
  const name = nameInput("scope");
  confirmChange({
    title: "Create a scope",
    content: field("Name", name, `A scope is a namespace for streams. ${NAME_HINT}`),
    verb: "Create scope",
    async apply() {
      await api.createScope(name.value);
      location.hash = scopeLink(name.value);
      return `Created the scope ${name.value}.`;
    },
  });
}

export function deleteScope(scope: string): void {
  const recursive = checkbox("recursive");
  reviewChange({
    title: `Delete the scope ${scope}?`,
    content: h("label", { class: "choice" }, recursive, "Also delete everything in it"),
    verb: "Delete scope",
    name: scope,
    request: () => api.deleteScope(scope, recursive.checked),
    done() {
      location.hash = "#/streams";
      return `Deleted the scope ${scope}.`;
    },
  });
}

export function createStream(inScope: string, scopes: string[]): void {
  const scope = nameInput("scope", inScope || (scopes.length === 1 ? scopes[0] : ""));
  const name = nameInput("stream");
  const segments = numberInput("segments", 1, 10_000);
  const scaling = select("scaling", {
    FIXED_NUM_SEGMENTS: "Manual",
    BY_RATE_IN_EVENTS_PER_SEC: "Automatic, by events per second",
    BY_RATE_IN_KBYTES_PER_SEC: "Automatic, by KiB per second",
  });
  const target = numberInput("target", 1000, INT_MAX);
  const retention = select("retention", {
    none: "Keep everything",
    LIMITED_DAYS: "By age, in days",
    LIMITED_SIZE_MB: "By size, in MiB",
  });
  const keep = numberInput("keep", 7, INT_MAX);
  scope.setAttribute("list", "scope-names");
  name.autofocus = scope.value !== "";
  const content = [
    h("div", { class: "pair" }, field("Scope", scope), field("Name", name, NAME_HINT)),
    h(
      "datalist",
      { id: "scope-names" },
      scopes.slice(0, 500).map((value) => h("option", { value })),
    ),
    field("Segments", segments, "The initial number, and the minimum that scaling keeps."),
    field("Scaling", scaling),
    field("Target rate", target, "A segment splits when its load exceeds this rate."),
    field("Retention", retention),
    field("Keep at least", keep, "The server permanently deletes older events."),
  ];
  const showFields = () => {
    showField(target, scaling.selectedIndex > 0);
    showField(keep, retention.selectedIndex > 0);
  };
  scaling.onchange = retention.onchange = showFields;
  showFields();
  confirmChange({
    title: "Create a stream",
    content,
    verb: "Create stream",
    async apply() {
      const request: StreamRequest = {
        streamName: name.value,
        scalingPolicy: {
          type: scaling.value,
          minSegments: segments.valueAsNumber,
          ...(!target.disabled && { targetRate: target.valueAsNumber, scaleFactor: 2 }),
        },
        ...(!keep.disabled && { retentionPolicy: { type: retention.value, value: keep.valueAsNumber } }),
      };
      await api.createStream(scope.value, request);
      location.hash = streamLink(scope.value, name.value);
      return `Created the stream ${scope.value}/${name.value}.`;
    },
  });
}

export function createTopic(inScope: string, scopes: string[]): void {
  const scope = nameInput("scope", inScope || (scopes.length === 1 ? scopes[0] : ""));
  const name = textInput("topic", { maxlength: 249, autofocus: scope.value !== "" });
  const partitions = numberInput("partitions", 1, PARTITIONS_MAX);
  const cleanup = select("cleanup", { delete: "Every record", compact: "The newest record of each key" });
  const hash = select("hash", { kafka: "As Kafka's Java producer does", millrace: "As Pravega's writers do" });
  confirmChange({
    title: "Create a topic",
    content: [
      h("p", {}, "A topic is a stream that Kafka's clients can use too."),
      h("div", { class: "pair" }, field("Scope", scope), field("Name", name, "Letters, digits and . _ -")),
      field("Partitions", partitions, "You can add some later, but never remove one."),
      field("Keep", cleanup),
      field("Place keys", hash, "Millrace's writers follow this choice, which cannot change later."),
    ],
    verb: "Create topic",
    async apply() {
      const settings = { "cleanup.policy": cleanup.value };
      const made = await api.createTopic(scope.value, {
        name: name.value,
        partitions: partitions.valueAsNumber,
        hash: hash.value,
        settings,
      });
      location.hash = streamLink(made.scope, made.stream);
      return `Created the topic ${scope.value}/${name.value}.`;
    },
  });
}

/** Replaces a run of neighbours with equal parts, which covers both a split and a merge. */
export function scaleStream(stream: Stream): void {
  const { segments } = stream;
  const options = Object.fromEntries(
    segments.map((one, index) => [index, `${segmentName(one.id)} (keys ${keyRange(one.min_key, one.max_key)})`]),
  );
  const [first, last] = [select("first", options), select("last", options)];
  const parts = numberInput("parts", 2, 10_000);
  const preview = h("p", { class: "preview", "aria-live": "polite" });
  const chosen = () => {
    const old = segments.slice(first.selectedIndex, last.selectedIndex + 1);
    return { old, low: old[0]?.min_key ?? 0, high: old.at(-1)?.max_key ?? 1 };
  };
  const showPreview = () => {
    const { old, low, high } = chosen();
    const [before, after] = [counted(old.length, "segment"), counted(parts.valueAsNumber, "segment")];
    render(preview, parts.validity.valid && `The keys ${keyRange(low, high)} go from ${before} to ${after}.`);
  };
  first.onchange = () => {
    last.selectedIndex = first.selectedIndex;
    showPreview();
  };
  last.onchange = () => {
    first.selectedIndex = Math.min(first.selectedIndex, last.selectedIndex);
    showPreview();
  };
  parts.oninput = showPreview;
  showPreview();
  confirmChange({
    title: `Scale ${fullName(stream)}`,
    content: [
      h("p", {}, "Split one segment, or merge neighbours. Writers and readers follow by themselves."),
      stream.scaling.type !== "fixed" && h("p", {}, "This stream scales automatically, which may undo your change."),
      h("div", { class: "pair" }, field("From segment", first), field("Through segment", last)),
      field("New segments", parts, "They divide the keys evenly. Choose 1 to merge."),
      preview,
    ],
    verb: "Scale stream",
    async apply() {
      const { old, low, high } = chosen();
      const length = parts.valueAsNumber;
      // The outer borders must be exact, so they are not computed.
      const border = (index: number) => (index === length ? high : low + ((high - low) * index) / length);
      const ranges = Array.from({ length }, (_, index) => [border(index), border(index + 1)]);
      const ids = old.map((segment) => segment.id);
      await api.scale(stream, ids, ranges);
      return `Replaced ${counted(old.length, "segment")} with ${length}.`;
    },
  });
}

export function writeEvent(name: StreamName): void {
  const event = h("textarea", { name: "event", rows: 6, spellcheck: "false", autofocus: true });
  const key = textInput("key", { required: false });
  const encodes = h("input", { type: "checkbox", name: "encode", checked: true });
  const choice = h("label", { class: "choice", hidden: true }, encodes, "Encode this JSON with the stream's schema");
  const hasSchema = async () => {
    choice.hidden = !(await api.hasSchema(name));
    return !choice.hidden;
  };
  // The write asks again, and reports a failure.
  hasSchema().catch(() => {});
  confirmChange({
    title: `Write to ${fullName(name)}`,
    content: [
      field("Event", event, "The whole text becomes one event, which every reader gets."),
      field("Routing key", key, "Events with the same key keep their order. Without one, any segment takes it."),
      choice,
    ],
    verb: "Write event",
    async apply() {
      const schema = encodes.checked && (await hasSchema()) ? "latest" : "";
      await api.append(name, event.value, { key: key.value, schema });
      return `Stored the event in ${fullName(name)}.`;
    },
  });
}

export function truncateStream(name: StreamName): void {
  const what = select("what", { tail: "All events", position: "The events before a position" });
  const position = textInput("position");
  const content = [
    field("Delete", what, "This is permanent. Events that arrive after the preview stay."),
    field("Position", position, "As millrace read --save-position writes it."),
  ];
  what.onchange = () => showField(position, what.value === "position");
  showField(position, false);
  const at = () => (position.disabled ? "tail" : position.value.trim());
  reviewChange({
    title: `Truncate ${fullName(name)}?`,
    content,
    verb: "Truncate stream",
    name: fullName(name),
    request: () => api.truncate(name, at()),
    done({ head }) {
      // A topic loses only the first offsets of each partition, so it cannot always be cut at a position.
      const isShort = !!name.topic && at() !== "tail" && head.split("~")[0] !== at().split("~")[0];
      return `Truncated the stream ${fullName(name)}.${isShort ? " Some earlier records may remain." : ""}`;
    },
  });
}

export function sealStream(name: StreamName): void {
  reviewChange({
    title: `Seal ${fullName(name)}?`,
    verb: "Seal stream",
    name: fullName(name),
    request: () => api.seal(name),
    done: () => `Sealed the stream ${fullName(name)}.`,
  });
}

export function deleteStream(name: StreamName): void {
  reviewChange({
    title: `Delete ${fullName(name)}?`,
    content: h("p", {}, "This is permanent, and the stream's writers fail."),
    verb: "Delete stream",
    name: fullName(name),
    request: () => api.deleteStream(name),
    done() {
      location.hash = scopeLink(name.scope);
      return `Deleted the stream ${fullName(name)}.`;
    },
  });
}
