// SPDX-License-Identifier: Apache-2.0
//
// Kafka's groups: their list, and one group with its members and its lag in each partition.

import { api, type GroupName, type KafkaGroup, type KafkaGroupDetails, type Queue, type Stream } from "./api";
import { checkbox, reviewChange } from "./dialog";
import { type Child, h, render } from "./dom";
import { count, counted, duration } from "./format";
import { placeChoice } from "./group_actions";
import { sum } from "./heat";
import { statusOf } from "./http";
import { optionalList } from "./optional_list";
import { permissionsOn } from "./permissions";
import { poll } from "./poll";
import type { Page } from "./route";
import { badge, button, type Column, card, empty, loading, pagedTable, problem, table, tile } from "./widgets";

type Partition = KafkaGroupDetails["partitions"][number];
type Member = KafkaGroupDetails["members"][number];

const nameOf = (group: GroupName) => `${group.scope}/${group.group}`;
const linkTo = (group: GroupName) => `#/kafka-groups/${group.scope}?group=${encodeURIComponent(group.group)}`;
const topicLink = (scope: string, topic: string) =>
  h("a", { href: `#/streams/${scope}/${topic.replaceAll("_", ".")}` }, topic);
const orDash = (value?: number | null) => (typeof value === "number" ? count(value) : "–");
const text = (value: string | null) => h("bdi", {}, value || "–");

const age = (queue?: Queue) => (queue?.oldest_age_ms ? duration(queue.oldest_age_ms) : "–");
/** Workers over HTTP are no members, so Kafka's state says little about a queue. */
const queueState = ({ queue }: KafkaGroup) => [
  badge("queue"),
  !!queue?.trouble && badge("problem", "bad"),
  queue && ` ${count(queue.locked_records)} locked, ${count(queue.dead_records)} dead`,
];

const GROUP_COLUMNS: Column<KafkaGroup>[] = [
  { title: "Group", cell: (group) => h("a", { href: linkTo(group) }, h("bdi", {}, nameOf(group))) },
  {
    title: "Topics",
    cell: (group) => [
      group.topics.slice(0, 4).map((topic, index) => [index > 0 && ", ", topicLink(group.scope, topic)]),
      group.topics.length > 4 && ` and ${count(group.topics.length - 4)} more`,
    ],
    class: "minor",
  },
  { title: "State", cell: (group) => (group.type === "share" ? queueState(group) : group.state) },
  { title: "Members", cell: (group) => count(group.member_count), class: "number minor" },
  {
    title: "Lag",
    cell: (group) => (group.lag_unknown ? badge("unknown", "warn") : counted(group.lag_records, "record")),
    class: "number",
  },
];

const MEMBER_COLUMNS: Column<Member>[] = [
  { title: "Member", cell: (member) => text(member.id), class: "wide" },
  { title: "Instance", cell: (member) => text(member.instance), class: "minor" },
  { title: "Client", cell: (member) => text(member.client_id), class: "minor" },
  { title: "Host", cell: (member) => member.host },
];

/** The groups that read `stream`, or all if it is empty. */
export const kafkaGroupsCard = (signal: AbortSignal, stream: string, search?: HTMLInputElement) =>
  optionalList(signal, "Kafka groups", search, async (query) => {
    const { total, groups, troubles } = await api.kafkaGroups({ stream, sort: search ? "name" : "lag", ...query });
    const rows = [
      groups.length > 0 && table("Kafka groups", GROUP_COLUMNS, groups, nameOf),
      troubles.map((one) => h("p", { class: "problem" }, `Groups may be missing: ${one}`)),
    ];
    return { total, isShown: total > 0 || troubles.length > 0, rows };
  });

export interface KafkaLag {
  groups: number;
  /** Missing if it is unknown. */
  records?: number;
}

export async function worstKafkaLag({ scope, stream, topic }: Stream): Promise<KafkaLag> {
  const { total, groups, troubles } = await api.kafkaGroups({ stream: `${scope}/${stream}`, sort: "lag" });
  if (troubles.length > 0 || groups[0]?.lag_unknown) return { groups: total };
  let records = 0;
  // A listed lag covers all topics of its group, so it bounds the lag in this one.
  for (const group of groups) {
    if (group.lag_records <= records) return { groups: total, records };
    const parts =
      group.topics.length > 1
        ? (await api.kafkaGroup(group)).partitions.filter((one) => one.topic === topic?.name)
        : [group];
    if (parts.some((one) => one.lag_records === null)) return { groups: total };
    records = Math.max(
      records,
      sum<{ lag_records: number | null }>(parts, (one) => one.lag_records ?? 0),
    );
  }
  // A group beyond this page may be further behind, unless the last one's lag rules that out.
  const isComplete = total === groups.length || (groups[groups.length - 1]?.lag_records ?? 0) <= records;
  return isComplete ? { groups: total, records } : { groups: total };
}

function queueTiles({ scope, queue, settings = {}, lag_unknown }: KafkaGroupDetails): HTMLElement[] {
  const letters = settings["errors.deadletterqueue.topic.name"];
  const dying = !!queue?.dying_records && `${counted(queue.dying_records, "letter")} not written yet`;
  const order = settings["millrace.share.order"] === "key" ? "each key in order" : "in any order";
  return [
    tile("Waiting", orDash(queue?.waiting_records), lag_unknown ? "at least" : "records"),
    tile("Locked", orDash(queue?.locked_records), "by workers"),
    tile(
      "Dead",
      orDash(queue?.dead_records),
      letters ? ["letters go to ", topicLink(scope, letters)] : "without letters",
      dying,
    ),
    tile("Oldest unfinished", age(queue)),
    tile("Workers that could be busy", orDash(queue?.workable_records), order),
  ];
}

function recordLink(scope: string, { topic, partition }: Partition, offset: number): HTMLElement {
  const href = `${topicLink(scope, topic).hash}?tab=events&start=offset&partition=${partition}&offset=${offset}`;
  return h("a", { href }, `offset ${count(offset)}`);
}

function blockage(scope: string, row: Partition): Child {
  const { queue } = row;
  if (!queue || queue.blocking_offset === null) return "–";
  const holder = !!queue.blocking_holder && [", held by ", text(queue.blocking_holder)];
  return [`${count(queue.blocked_records)} behind `, recordLink(scope, row, queue.blocking_offset), holder];
}

function failure(scope: string, row: Partition): Child {
  const record = row.queue?.failing_record;
  if (!record) return "–";
  const limit = row.queue?.delivery_limit;
  const wait = record.next_try_ms;
  return [
    record.key !== null && ["key ", text(record.key), " at "],
    recordLink(scope, row, record.offset),
    `, delivery ${count(record.deliveries)}${limit ? ` of ${count(limit)}` : " without a limit"}, `,
    wait === null ? "at a worker" : wait > 0 ? `next try in ${duration(wait)}` : "waits for a worker",
  ];
}

/** A queue refuses a change while its workers hold records, unless the user ticks this box. */
function forceChoice(group: KafkaGroup): { field: Child; isChosen(): boolean } {
  const box = checkbox("force");
  const held = counted(group.queue?.locked_records ?? 0, "record");
  const field = group.type === "share" && [
    h("p", {}, `Its workers hold ${held} now. If they lose their locks, a key can be at two workers.`),
    h("label", { class: "choice" }, box, "Force it, even while workers hold records"),
  ];
  return { field, isChosen: () => box.checked };
}

function resetKafkaGroup(group: KafkaGroup): void {
  const place = placeChoice("In this browser's zone. The group continues at the first record with such a timestamp.");
  const force = forceChoice(group);
  reviewChange({
    title: `Reset ${nameOf(group)}?`,
    content: [
      h("p", {}, "This replaces the group's offsets in all its topics. Stop its consumers first."),
      place.fields,
      force.field,
    ],
    verb: "Reset group",
    name: nameOf(group),
    request: () => api.resetKafkaGroup(group, place.chosen(), force.isChosen()),
    done: () => `Reset the group ${nameOf(group)}.`,
  });
}

function deleteKafkaGroup(group: KafkaGroup): void {
  const force = forceChoice(group);
  reviewChange({
    title: `Delete ${nameOf(group)}?`,
    content: [h("p", {}, "This permanently deletes the group's offsets. Stop its consumers first."), force.field],
    verb: "Delete group",
    name: nameOf(group),
    request: () => api.deleteKafkaGroup(group, force.isChosen()),
    done() {
      location.hash = "#/groups";
      return `Deleted the group ${nameOf(group)}.`;
    },
  });
}

export function kafkaGroupPage(signal: AbortSignal, name: GroupName): Page {
  const title = nameOf(name);
  const columns: Column<Partition>[] = [
    { title: "Topic", cell: (row) => topicLink(name.scope, row.topic) },
    { title: "Partition", cell: (row) => String(row.partition), class: "number" },
    { title: "Member", cell: (row) => text(row.member), class: "minor" },
    { title: "Offset", cell: (row) => orDash(row.offset), class: "number minor" },
    { title: "End", cell: (row) => orDash(row.end_offset), class: "number minor" },
    { title: "Lag", cell: (row) => orDash(row.lag_records), class: "number" },
  ];
  const queueColumns: Column<Partition>[] = [
    ...columns.slice(0, 2),
    { title: "Waiting", cell: (row) => orDash(row.queue?.waiting_records), class: "number" },
    { title: "Locked", cell: (row) => orDash(row.queue?.locked_records), class: "number minor" },
    { title: "Dead", cell: (row) => orDash(row.queue?.dead_records), class: "number minor" },
    { title: "Oldest", cell: (row) => age(row.queue), class: "number minor" },
    { title: "Blocked", cell: (row) => blockage(name.scope, row) },
    { title: "Failing", cell: (row) => failure(name.scope, row) },
  ];
  const permissions = permissionsOn(name.scope, { kafka_group: name.group });
  const kind = h("span");
  const actions = h("div", { class: "tools" });
  const tiles = h("dl", { class: "tiles" });
  const [trouble, partitions, members] = [loading(), h("div"), h("div")];
  const showPartitions = pagedTable(partitions, "Lag by partition", columns, (row) => `${row.topic} ${row.partition}`);
  const showQueues = pagedTable(partitions, "Queues", queueColumns, (row) => `${row.topic} ${row.partition}`);
  const showMembers = pagedTable(members, "Members", MEMBER_COLUMNS, (member) => member.id);
  const body = h(
    "div",
    { class: "page", hidden: true },
    tiles,
    card("Lag by partition", h("small", {}, "in records"), partitions),
    card("Members", "", members),
  );
  poll(signal, {
    everyMs: 2000,
    load: async () => ({ ...(await api.kafkaGroup(name)), may: await permissions() }),
    show(group) {
      body.hidden = false;
      const isQueue = group.type === "share";
      render(kind, badge(isQueue ? "queue" : "Kafka group"));
      render(trouble, !!group.queue?.trouble && problem(group.queue.trouble));
      render(
        actions,
        group.may.change && [
          button("Reset", () => resetKafkaGroup(group)),
          button("Delete", () => deleteKafkaGroup(group)),
        ],
      );
      const where = group.lag_unknown ? "at least" : `in ${counted(group.topics.length, "topic")}`;
      render(
        tiles,
        isQueue
          ? queueTiles(group)
          : [
              tile("Lag", counted(group.lag_records, "record"), where),
              tile("Members", count(group.member_count), group.protocol_type ?? ""),
              tile("State", group.state, group.protocol ?? ""),
            ],
      );
      (isQueue ? showQueues : showPartitions)(group.partitions);
      if (group.members.length > 0) showMembers(group.members);
      else
        render(
          members,
          empty("No members", isQueue && "Only Kafka's share consumers join the group; other workers need not."),
        );
    },
    fail(error) {
      body.hidden = true;
      render(actions);
      const back = h("a", { href: "#/groups" }, "Show all groups");
      render(trouble, statusOf(error) === 404 ? empty(`The group ${title} does not exist`, back) : problem(error));
    },
  });
  const heading = h("h1", {}, h("a", { href: "#/groups" }, name.scope), "/", h("bdi", {}, name.group));
  const top = h("div", { class: "bar" }, h("div", { class: "tools" }, heading, kind), actions);
  return { title, element: h("div", { class: "page" }, top, trouble, body) };
}
