// SPDX-License-Identifier: Apache-2.0
//
// The first page: the cluster, its nodes, its load and its reader groups.

import { api, type Cluster, type ClusterNode, type Disk, type StreamList } from "./api";
import { type Child, h, render } from "./dom";
import { byteRate, bytes, count, counted, short } from "./format";
import { kafkaGroupsCard } from "./kafka_groups";
import { bytesOrDash, groupsPanel, latencyCard, pollSizes, type Sizes, streamTable, throughputChart } from "./panels";
import { isAdministrator, noListedStreams } from "./permissions";
import { poll } from "./poll";
import type { Page } from "./route";
import { troublesOf, unserved } from "./trouble";
import { badge, type Column, card, empty, loading, problem, table, tile } from "./widgets";

const isUp = (node: ClusterNode) => node.state === "serving";

function nodeTable(cluster: Cluster): Child {
  const state = (node: ClusterNode) => [
    badge(node.state === "gone" ? "down" : node.state, isUp(node) ? "good" : node.state === "gone" ? "bad" : "warn"),
    node.drained && badge("drained", "warn"),
    node.id === cluster.leader && cluster.nodes.length > 1 && badge("leader"),
  ];
  const bookie = ({ bookie }: ClusterNode) => (bookie ? `${bookie.state}, ${count(bookie.ledgers)} ledgers` : "–");
  const columns: Column<ClusterNode>[] = [
    { title: "Node", cell: (node) => String(node.id) },
    { title: "State", cell: state },
    { title: "Address", cell: (node) => node.address },
  ];
  if (cluster.nodes.some((node) => node.zone)) columns.push({ title: "Zone", cell: (node) => node.zone || "–" });
  // A standalone server reports none of these.
  if (cluster.nodes.some((node) => node.version)) {
    columns.push({ title: "Version", cell: (node) => node.version ?? "–", class: "minor" });
    columns.push({ title: "Bookie", cell: bookie, class: "minor" });
    columns.push({
      title: "Free for the log",
      cell: (node) => bytesOrDash(node.bookie?.free_bytes),
      class: "number minor",
    });
  }
  const share = (node: ClusterNode) => `${Math.round((100 * node.containers) / Math.max(1, cluster.containers))}%`;
  columns.push({ title: "Share of segments", cell: share, class: "number" });
  return table("Nodes", columns, cluster.nodes, (node) => String(node.id));
}

/** Shows the fullest place, because it runs out first. */
function spaceTile(cluster: Cluster, disks: Disk[]): Child {
  const places = [
    ...disks.map((disk) => {
      const use = { data: "data", storage: "long-term storage", audit: "the audit log" }[disk.use];
      return { free: disk.free_bytes, about: `of ${bytes(disk.total_bytes)} for ${use}` };
    }),
    ...cluster.nodes.flatMap(({ id, bookie }) =>
      bookie?.free_bytes ? { free: bookie.free_bytes, about: `for the log on node ${id}` } : [],
    ),
  ];
  const [fullest] = places.sort((a, b) => a.free - b.free);
  return fullest && tile("Free space", bytes(fullest.free), fullest.about);
}

function clusterTiles(cluster: Cluster, disks: Disk[], isTroubled: boolean): Child {
  const { nodes, zones = [], unspread = 0 } = cluster;
  const state = isTroubled
    ? badge("needs attention", unserved(cluster) > 0 ? "bad" : "warn")
    : badge("healthy", "good");
  const spread =
    unspread > 0
      ? badge("replicas are not spread", "warn")
      : zones
          .map((zone) => `${zone.name}: ${counted(zone.nodes, "node")}`)
          .slice(0, 5)
          .join(", ");
  return [
    tile("Nodes up", `${nodes.filter(isUp).length} of ${nodes.length}`, state),
    zones.length > 0 && tile("Zones up", `${zones.filter((zone) => zone.nodes > 0).length} of ${zones.length}`, spread),
    spaceTile(cluster, disks),
  ];
}

export function overviewPage(signal: AbortSignal): Page {
  const tiles = h("dl", { class: "tiles" });
  const troubles = h("div", { role: "status" });
  const [nodes, busiest] = [loading(), loading()];
  const throughput = throughputChart(signal, "throughput");
  let cluster: Cluster | undefined;
  let disks: Disk[] = [];
  let list: StreamList | undefined;
  let sizes: Sizes = new Map();
  const showTiles = () =>
    render(
      tiles,
      cluster && clusterTiles(cluster, disks, troubles.hasChildNodes()),
      tile("Streams", list ? count(list.total) : "–"),
      tile("Events/s", list ? short(list.events_per_second) : "–", list && byteRate(list.bytes_per_second)),
    );
  showTiles();

  poll(signal, {
    everyMs: 2000,
    // In this order, because a refusal of the second route would open the browser's own login dialog.
    load: async () => ({ reply: await api.cluster(), reasons: await api.troubles(), space: await api.disks() }),
    show({ reply, reasons, space }) {
      cluster = reply;
      disks = space;
      render(
        troubles,
        troublesOf(reply, reasons).map((one) => h("p", { class: one.isGrave ? "problem" : "problem mild" }, one.text)),
      );
      showTiles();
      render(nodes, nodeTable(reply));
    },
    fail(error) {
      cluster = undefined;
      render(troubles);
      showTiles();
      render(nodes, problem(error));
    },
  });
  const query = () => ({ sort: "rate", limit: 8 });
  const none = () =>
    isAdministrator()
      ? empty("No streams yet", h("a", { href: "#/streams" }, "Create a scope and a stream"), ".")
      : noListedStreams();
  const showList = () => list && render(busiest, list.total > 0 ? streamTable("Busiest streams", list, sizes) : none());
  pollSizes(signal, query, (loaded) => {
    sizes = loaded;
    showList();
  });
  poll(signal, {
    everyMs: 2000,
    load: () => api.streams({ ...query(), recent: "true" }),
    show(reply) {
      list = reply;
      showTiles();
      const past = reply.recent?.map((one) => ({ ms: one.time_ms, values: [one.bytes_per_second] }));
      throughput.add([reply.bytes_per_second], past);
      showList();
    },
    fail(error) {
      list = undefined;
      showTiles();
      render(busiest, problem(error));
    },
  });

  const element = h(
    "div",
    { class: "page" },
    h("h1", {}, "Overview"),
    troubles,
    tiles,
    h("div", { class: "columns" }, card("Throughput", "", throughput.element), latencyCard(signal)),
    card("Busiest streams", h("a", { href: "#/streams?sort=rate" }, "All streams"), busiest),
    kafkaGroupsCard(signal, ""),
    card("Nodes", "", nodes),
    card("Reader groups", "", groupsPanel(signal, "")),
  );
  return { title: "Overview", element };
}
