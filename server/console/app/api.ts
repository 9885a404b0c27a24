// SPDX-License-Identifier: Apache-2.0
//
// The routes that the console uses, with the fields that it reads. server/rest/openapi.yaml defines them.

import { call, download } from "./http";

export interface Session {
  user: string | null;
  administrator: boolean;
  may_create: boolean;
  security: boolean;
  version: string;
  time_ms: number;
}

export interface Permissions {
  change: boolean;
  append?: boolean;
}

export interface ClusterNode {
  id: number;
  state: string;
  containers: number;
  address: string;
  drained?: boolean;
  version?: string | null;
  troubles?: { part: string; sentence: string }[];
  zone?: string;
  bookie?: { state: string; ledgers: number; free_bytes?: number | null } | null;
}

export interface Cluster {
  nodes: ClusterNode[];
  containers: number;
  under_replicated: number;
  leader: number | null;
  /** A standalone server leaves these out. */
  copies?: number | null;
  acks?: number | null;
  zones?: { name: string; nodes: number; containers: number }[];
  unspread?: number;
  warnings?: string[];
}

export interface Disk {
  use: "data" | "storage" | "audit";
  free_bytes: number;
  total_bytes: number;
}

export interface LatencyCounts {
  time_ms: number;
  counts: number[];
}

export interface Latency extends LatencyCounts {
  bounds_seconds: number[];
  recent: LatencyCounts[];
}

export interface Rates {
  events_per_second: number;
  bytes_per_second: number;
}

export interface StreamName {
  scope: string;
  stream: string;
  topic?: { name: string };
}

export interface StreamSummary extends StreamName, Rates {
  state: "active" | "sealed" | "unknown";
  segment_count: number;
  stored_bytes?: number | null;
  tags?: string[];
  topic_name?: string;
  copy_of?: string;
}

export interface StreamList extends Rates {
  total: number;
  rates_complete: boolean;
  streams: StreamSummary[];
  recent?: { time_ms: number; bytes_per_second: number }[];
}

export interface Keys {
  min_key: number;
  max_key: number;
}

export interface Segment extends Keys, Partial<Rates> {
  hot?: boolean;
  id: number;
  start_offset: number;
  length: number;
}

export interface Scaling {
  type: "fixed" | "events" | "kib";
  target_rate?: number;
  scale_factor?: number;
}

export interface Storage {
  live_bytes: number;
  head: string;
}

export interface Stream extends StreamName {
  /** The console adds this. */
  may?: Permissions;
  state: "active" | "sealed";
  epoch: number;
  min_segments: number;
  scaling: Scaling;
  retention: {
    type: "none" | "time" | "size";
    keep_at_least_ms?: number | null;
    keep_at_most_ms?: number | null;
    keep_at_least_bytes?: number | null;
    keep_at_most_bytes?: number | null;
  };
  segments: Segment[];
  topic?: {
    name: string;
    settings: Record<string, string>;
    setting_notes: Record<string, string>;
    partitions: Partition[];
    scale_waits: boolean;
  };
  copy_of?: string;
}

export interface TopicDetails {
  nodes: (string | null)[];
  defaults: Record<string, string>;
}

export interface Partition extends Keys {
  partition: number;
  first_segment: number;
  start_offset: number | null;
  end_offset: number | null;
  prelude_bytes: number;
}

export interface PastSegment extends Keys {
  id: number;
  created_ms: number;
  sealed_ms: number | null;
}

export interface History {
  time_ms: number;
  segments: PastSegment[];
}

/** One segment, or several neighbours if the stream has more than 64. */
export interface Band extends Keys, Rates {
  segments: number;
}

export interface HeatColumn {
  begin_ms: number;
  end_ms: number;
  bands: Band[];
}

export interface StoredEvent {
  segment: number;
  offset: number;
  size: number;
  data: string;
  schema_id?: number;
  /** JSON as text, because a parser would round its long numbers. */
  decoded?: string;
  decode_error?: string;
  time_ms?: number | null | undefined;
  /** Only a topic's events have the following fields. Bytes that are not UTF-8 come in Base64. */
  timestamp?: number;
  record?: { partition: number; offset: number } | null;
  key?: string;
  key_base64?: string;
  headers?: { name?: string; name_base64?: string; value?: string | null; value_base64?: string }[];
  fields_cut?: boolean;
  null?: boolean;
}

export interface EventPage {
  events: StoredEvent[];
  position: string;
  at_tail: boolean;
}

export interface SchemaVersion {
  version: number;
  id: number;
  schemaType: "AVRO" | "PROTOBUF" | "JSON";
  references?: { name: string; subject: string; version: number }[];
  schema: string;
}

export interface SubjectName {
  scope: string;
  subject: string;
}

export interface Subject extends SubjectName {
  versions: number[];
  compatibility: string;
  inherited: boolean;
}

export interface PastLag {
  time_ms: number;
  unread_bytes: number;
}

export interface GroupName {
  scope: string;
  group: string;
}

export interface KeyRange {
  min_key: number;
  max_key: number;
  worker: string | null;
  unread_bytes: number;
  clock_ms: number | null;
  waits_for: string[];
}

export interface Group extends GroupName {
  subscription: "none" | "manual" | "checkpoint";
  unread_bytes: number;
  streams: { stream: string; unread_bytes: number; deleted: boolean }[];
  readers: { name: string; sends_heartbeats: boolean; segments: GroupSegment[] }[];
  workers: { table: string | null; key_ranges: KeyRange[]; refusal: string | null } | null;
  usable_readers: number;
  unassigned: GroupSegment[];
}

export interface Bookmark {
  scope: string;
  bookmark: string;
  reader: string | null;
  committed_ms: number | null;
  unread_bytes: number | null;
  streams: { stream: string }[];
}

export interface Queue {
  waiting_records: number;
  locked_records: number;
  dying_records: number;
  dead_records: number;
  workable_records: number;
  delivery_limit: number | null;
  oldest_age_ms: number | null;
  trouble: string | null;
}

export interface KafkaGroup extends GroupName {
  type: "classic" | "consumer" | "share";
  queue?: Queue;
  state: string;
  protocol_type: string | null;
  protocol: string | null;
  member_count: number;
  lag_records: number;
  lag_unknown: boolean;
  topics: string[];
}

export interface KafkaGroupDetails extends KafkaGroup {
  members: { id: string; instance: string | null; client_id: string; host: string }[];
  partitions: {
    topic: string;
    partition: number;
    offset: number | null;
    end_offset: number | null;
    lag_records: number | null;
    member: string | null;
    queue?: Queue & {
      blocking_offset: number | null;
      blocked_records: number;
      blocking_holder: string | null;
      failing_record: { offset: number; key: string | null; deliveries: number; next_try_ms: number | null } | null;
    };
  }[];
  settings?: Record<string, string>;
}

export interface GroupSegment {
  stream: string;
  id: number;
  offset: number;
}

export interface SegmentLag extends GroupSegment {
  unread_bytes: number;
  oldest_unread_ms: number | null;
}

export interface TableName {
  scope: string;
  table: string;
}

export interface Table {
  partitions: number;
  key_bytes: number;
  secondary_key_bytes: number;
  entries: number;
  group?: string;
}

export interface TableEntry {
  key: string;
  secondary_key: string;
  version: string;
  size: number;
  data: string;
}

export interface GroupList {
  total: number;
  groups: Group[];
  failed: { scope: string; group: string; message: string }[];
  recent?: PastLag[];
}

export interface Preview {
  effects: string[];
  has_loss: boolean;
  confirm: string;
}

/** A change that has a dry run. */
export interface Reviewed<Reply> {
  preview(): Promise<Preview>;
  /** Applies the change only to what this preview showed. */
  confirm(preview: Preview): Promise<Reply>;
}

export interface StreamRequest {
  streamName: string;
  scalingPolicy: { type: string; minSegments: number; targetRate?: number; scaleFactor?: number };
  retentionPolicy?: { type: string; value: number };
}

export const fullName = (name: StreamName) => `${name.scope}/${name.topic?.name ?? name.stream}`;
/** EPOCH.NUMBER, as the command line shows it. */
export const segmentName = (id: number) => `${Math.floor(id / 2 ** 32)}.${id % 2 ** 32}`;

export type Query = Record<string, string | number>;

function withQuery(path: string, query: Query): string {
  const pairs = Object.entries(query).filter(([name, value]) => value !== "" || name === "group");
  const text = pairs.map(([name, value]) => `${name}=${encodeURIComponent(value)}`).join("&");
  return text ? `${path}?${text}` : path;
}

const get = <Reply>(path: string, query: Query = {}) => call<Reply>("GET", withQuery(path, query));

function reviewed<Reply>(method: string, path: string, query: Query = {}, body?: object): Reviewed<Reply> {
  // A token with positions can be too long for a URL.
  const isInBody = /\/(truncate|reset)$/.test(path) && method === "POST";
  return {
    preview: () => call(method, withQuery(path, { ...query, dry_run: "true" }), body),
    confirm: ({ confirm }) =>
      isInBody
        ? call(method, withQuery(path, query), { ...body, confirm })
        : call(method, withQuery(path, { ...query, confirm }), body),
  };
}

function inPath(name: string): string {
  // A browser resolves these two names in any spelling, so the request would reach another object.
  if (name === "." || name === "..") throw new Error(`A URL cannot hold the name "${name}". Use the command line.`);
  return encodeURIComponent(name);
}

const own = (name: StreamName) => `api/v1/streams/${inPath(name.scope)}/${inPath(name.stream)}`;
const ofTopic = (name: StreamName) => `api/v1/topics/${inPath(name.scope)}/${inPath(name.stream)}`;
const placesOf = (events: StoredEvent[]) => events.map((event) => `${event.segment}:${event.offset}`).join();
const ofTable = (name: TableName) => `api/v1/tables/${inPath(name.scope)}/${inPath(name.table)}`;
const pravega = (name: StreamName) => `v1/scopes/${inPath(name.scope)}/streams/${inPath(name.stream)}`;
const ofGroup = (name: GroupName) => `api/v1/groups/${inPath(name.scope)}/${inPath(name.group)}`;
const ofKafkaGroup = (name: GroupName) => `api/v1/kafka-groups/${inPath(name.scope)}`;
const subject = (name: SubjectName, kind: string) => `registry/${inPath(name.scope)}/${kind}/${inPath(name.subject)}`;
/** A topic's subject has its exact name, which may have "_" where its stream's has ".". */
async function subjectOf(name: StreamName): Promise<string> {
  const topic = name.stream.includes(".") ? (await get<Stream>(own(name))).topic : undefined;
  return `${topic?.name ?? name.stream}-value`;
}

export const api = {
  session: () => get<Session>("api/v1/whoami"),
  permissions: (scope: string, query: Query) => get<Permissions>(`api/v1/permissions/${inPath(scope)}`, query),
  cluster: () => get<Cluster>("api/v1/cluster"),
  troubles: () => get<Record<string, string>>("v1/health/details"),
  latency: () => get<Latency>("api/v1/node/latency"),
  disks: async () => (await get<{ disks: Disk[] }>("api/v1/node/space")).disks,
  scopes: async () => (await get<{ scopes: { scopeName: string }[] }>("v1/scopes")).scopes.map((one) => one.scopeName),
  streams: (query: Query) => get<StreamList>("api/v1/streams", query),
  groups: (query: Query) => get<GroupList>("api/v1/groups", query),
  bookmarks: (query: Query) => get<{ total: number; bookmarks: Bookmark[] }>("api/v1/bookmarks", query),
  kafkaGroups: (query: Query) =>
    get<{ total: number; groups: KafkaGroup[]; troubles: string[] }>("api/v1/kafka-groups", query),
  kafkaGroup: (name: GroupName) => get<KafkaGroupDetails>(ofKafkaGroup(name), { group: name.group }),
  stream: (name: StreamName) => get<Stream>(own(name), { rates: "true" }),
  storage: (name: StreamName) => get<Storage>(`${own(name)}/storage`),
  history: (name: StreamName, epochs: number) => get<History>(`${own(name)}/history`, { epochs }),
  heatmap: (name: StreamName, query: Query) =>
    get<{ scaling: Scaling; columns: HeatColumn[] }>(`${own(name)}/heatmap`, query),
  olderEvents: (name: StreamName, query: Query) =>
    get<{ events: StoredEvent[]; before: string | null; skipped_segments: number }>(`${own(name)}/older-events`, {
      ...query,
      decode: "true",
    }),
  eventPage: (name: StreamName, query: Query) =>
    get<EventPage>(`${own(name)}/page`, { ...query, format: "base64", decode: "true", max_bytes: 4096 }),
  async eventTimes(name: StreamName, events: StoredEvent[]) {
    const at = placesOf(events);
    return (await get<{ times_ms: (number | null)[] }>(`${own(name)}/event-times`, { at })).times_ms;
  },
  topic: (name: StreamName) => get<TopicDetails>(ofTopic(name)),
  records: async (name: StreamName, events: StoredEvent[]) =>
    (await get<{ records: StoredEvent["record"][] }>(`${ofTopic(name)}/offsets`, { at: placesOf(events) })).records,
  wholeEvent: (name: StreamName, { segment, offset }: StoredEvent, decoded: boolean, stripsLength: boolean) =>
    download(
      withQuery(`${own(name)}/event`, {
        segment,
        offset,
        decode: String(decoded),
        strip_length: String(decoded && stripsLength),
      }),
    ),
  tags: async (name: StreamName) => (await get<{ tags: string[] }>(pravega(name))).tags,
  group: (name: GroupName) =>
    get<{ time_ms: number; group: Group; segments: SegmentLag[]; recent: PastLag[] }>(ofGroup(name), {
      recent: "true",
    }),
  subjects: (query: Query) => get<{ total: number; subjects: Subject[] }>("api/v1/subjects", query),
  tables: (query: Query) => get<{ total: number; tables: TableName[] }>("api/v1/tables", query),
  table: (name: TableName) => get<Table>(ofTable(name)),
  entries: (name: TableName, query: Query) =>
    get<{ entries: TableEntry[]; next: string | null }>(`${ofTable(name)}/entries`, query),
  async hasSchema(name: StreamName) {
    const wanted = await subjectOf(name);
    return (await get<string[]>(`registry/${inPath(name.scope)}/subjects`, { subjectPrefix: wanted })).includes(wanted);
  },
  schemaVersions: (name: SubjectName) => get<number[]>(`${subject(name, "subjects")}/versions`),
  schema: (name: SubjectName, version: number | "latest") =>
    get<SchemaVersion>(`${subject(name, "subjects")}/versions/${version}`),
  compatibility: async (name: SubjectName) =>
    (await get<{ compatibilityLevel: string }>(subject(name, "config"), { defaultToGlobal: "true" }))
      .compatibilityLevel,

  createScope: (scopeName: string) => call("POST", "v1/scopes", { scopeName }),
  createStream: (scope: string, request: StreamRequest) => call("POST", `v1/scopes/${inPath(scope)}/streams`, request),
  createTopic: (scope: string, topic: object) => call<StreamName>("POST", `api/v1/topics/${inPath(scope)}`, topic),
  append: (name: StreamName, event: string, query: Query) =>
    call("POST", withQuery(`${own(name)}/events`, { ...query, format: "raw" }), new Blob([event])),
  scale: (name: StreamName, seal: number[], ranges: number[][]) => call("POST", `${own(name)}/scale`, { seal, ranges }),

  deleteScope: (scope: string, recursive: boolean) =>
    reviewed("DELETE", `v1/scopes/${inPath(scope)}`, { recursive: String(recursive) }),
  setPartitions: (name: StreamName, partitions: number) =>
    reviewed("POST", `${ofTopic(name)}/partitions`, {}, { partitions }),
  changeSettings: (name: StreamName, settings: object) =>
    reviewed("POST", `${ofTopic(name)}/settings`, {}, { settings }),
  truncate: (name: StreamName, at: string) => reviewed<{ head: string }>("POST", `${own(name)}/truncate`, {}, { at }),
  seal: (name: StreamName) => reviewed("PUT", `${pravega(name)}/state`, {}, { streamState: "SEALED" }),
  deleteStream: (name: StreamName) => reviewed("DELETE", pravega(name), { seal: "true" }),
  updatePolicies: (name: StreamName, policies: object) => reviewed("POST", `${own(name)}/policies`, {}, policies),
  resetGroup: (name: GroupName, request: object) =>
    reviewed<{ dropped_streams: string[] }>("POST", `${ofGroup(name)}/reset`, {}, request),
  resetKafkaGroup: (name: GroupName, to: string, force: boolean) =>
    reviewed("POST", `${ofKafkaGroup(name)}/reset`, { group: name.group, force: String(force) }, { to }),
  deleteBookmark: (one: Bookmark) =>
    reviewed("DELETE", `api/v1/bookmarks/${inPath(one.scope)}/${inPath(one.bookmark)}`),
  deleteKafkaGroup: (name: GroupName, force: boolean) =>
    reviewed("DELETE", ofKafkaGroup(name), { group: name.group, force: String(force) }),
  deleteGroup: (name: GroupName) =>
    reviewed("DELETE", `v1/scopes/${inPath(name.scope)}/readergroups/${inPath(name.group)}`),
  deleteSubject: (name: SubjectName, permanent: boolean) =>
    reviewed("DELETE", `api/v1/subjects/${inPath(name.scope)}/${inPath(name.subject)}`, {
      permanent: String(permanent),
    }),
};
