// SPDX-License-Identifier: Apache-2.0
//
// The routes that the console uses, with the fields that it reads. server/rest/openapi.yaml defines them.

import { call } from "./http";

export interface Session {
  user: string | null;
  administrator: boolean;
  security: boolean;
  version: string;
}

export interface ClusterNode {
  id: number;
  state: string;
  containers: number;
  address: string;
  drained?: boolean;
  version?: string | null;
  troubles?: { part: string; sentence: string }[];
  bookie?: { state: string; ledgers: number } | null;
}

export interface Cluster {
  nodes: ClusterNode[];
  containers: number;
  under_replicated: number;
  leader: number | null;
}

export interface Histogram {
  bounds_seconds: number[];
  counts: number[];
}

export interface Rates {
  events_per_second: number;
  bytes_per_second: number;
}

export interface StreamName {
  scope: string;
  stream: string;
}

export interface StreamSummary extends StreamName, Rates {
  state: "active" | "sealed" | "unknown";
  segment_count: number;
}

export interface StreamList extends Rates {
  total: number;
  rates_complete: boolean;
  streams: StreamSummary[];
}

export interface Keys {
  min_key: number;
  max_key: number;
}

export interface Segment extends Keys {
  id: number;
  start_offset: number;
  length: number;
}

export interface Scaling {
  type: "fixed" | "events" | "kib";
  target_rate?: number;
}

export interface Storage {
  live_bytes: number;
  containers: number;
  container_live_bytes: number;
  container_dead_bytes: number;
}

export interface Stream extends StreamName {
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
}

export interface SchemaVersion {
  version: number;
  id: number;
  schemaType: "AVRO" | "PROTOBUF" | "JSON";
  references?: { name: string; subject: string; version: number }[];
  schema: string;
}

export interface Group {
  scope: string;
  group: string;
  unread_bytes: number;
  streams: { stream: string; unread_bytes: number; deleted: boolean }[];
  readers: { name: string }[];
  unassigned: unknown[];
}

export interface GroupList {
  total: number;
  groups: Group[];
  failed: { scope: string; group: string; message: string }[];
}

export interface StreamRequest {
  streamName: string;
  scalingPolicy: { type: string; minSegments: number; targetRate?: number; scaleFactor?: number };
  retentionPolicy?: { type: string; value: number };
}

export const fullName = (name: StreamName) => `${name.scope}/${name.stream}`;
/** EPOCH.NUMBER, as the command line shows it. */
export const segmentName = (id: number) => `${Math.floor(id / 2 ** 32)}.${id % 2 ** 32}`;

type Query = Record<string, string | number>;

function get<Reply>(path: string, query: Query = {}): Promise<Reply> {
  const pairs = Object.entries(query).filter(([, value]) => value !== "");
  const text = pairs.map(([name, value]) => `${name}=${encodeURIComponent(value)}`).join("&");
  return call("GET", text ? `${path}?${text}` : path);
}

function inPath(name: string): string {
  // A browser resolves these two names in any spelling, so the request would reach another object.
  if (name === "." || name === "..") throw new Error(`A URL cannot hold the name "${name}". Use the command line.`);
  return encodeURIComponent(name);
}

const own = (name: StreamName) => `api/v1/streams/${inPath(name.scope)}/${inPath(name.stream)}`;
const pravega = (name: StreamName) => `v1/scopes/${inPath(name.scope)}/streams/${inPath(name.stream)}`;
const subject = (name: StreamName, kind: string) =>
  `registry/${inPath(name.scope)}/${kind}/${inPath(`${name.stream}-value`)}`;

export const api = {
  session: () => get<Session>("api/v1/whoami"),
  cluster: () => get<Cluster>("api/v1/cluster"),
  troubles: () => get<Record<string, string>>("v1/health/details"),
  latency: () => get<Histogram>("api/v1/node/latency"),
  scopes: async () => (await get<{ scopes: { scopeName: string }[] }>("v1/scopes")).scopes.map((one) => one.scopeName),
  streams: (query: Query) => get<StreamList>("api/v1/streams", query),
  groups: (query: Query) => get<GroupList>("api/v1/groups", query),
  stream: (name: StreamName) => get<Stream>(own(name)),
  storage: (name: StreamName) => get<Storage>(`${own(name)}/storage`),
  history: (name: StreamName, epochs: number) => get<History>(`${own(name)}/history`, { epochs }),
  heatmap: (name: StreamName, query: Query) =>
    get<{ scaling: Scaling; columns: HeatColumn[] }>(`${own(name)}/heatmap`, query),
  events: (name: StreamName) =>
    get<{ events: StoredEvent[]; skipped_segments: number }>(`${own(name)}/events`, { decode: "true" }),
  schemaVersions: (name: StreamName) => get<number[]>(`${subject(name, "subjects")}/versions`),
  schema: (name: StreamName, version: number | "latest") =>
    get<SchemaVersion>(`${subject(name, "subjects")}/versions/${version}`),
  compatibility: async (name: StreamName) =>
    (await get<{ compatibilityLevel: string }>(subject(name, "config"), { defaultToGlobal: "true" }))
      .compatibilityLevel,

  createScope: (scopeName: string) => call("POST", "v1/scopes", { scopeName }),
  deleteScope: (scope: string) => call("DELETE", `v1/scopes/${inPath(scope)}`),
  createStream: (scope: string, request: StreamRequest) => call("POST", `v1/scopes/${inPath(scope)}/streams`, request),
  scale: (name: StreamName, seal: number[], ranges: number[][]) => call("POST", `${own(name)}/scale`, { seal, ranges }),
  truncate: (name: StreamName, at: string) => call("POST", `${own(name)}/truncate`, { at }),
  seal: (name: StreamName) => call("PUT", `${pravega(name)}/state`, { streamState: "SEALED" }),
  deleteStream: (name: StreamName) => call("DELETE", pravega(name)),
};
