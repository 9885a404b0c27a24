// SPDX-License-Identifier: Apache-2.0
//
// The first page: the cluster, its nodes, its load and its reader groups.

import { api, type Cluster, type ClusterNode, type StreamList } from "./api";
import { type Child, h, render } from "./dom";
import { byteRate, count, short } from "./format";
import { sum } from "./heat";
import { groupsPanel, latencyCard, streamTable, throughputChart } from "./panels";
import { poll } from "./poll";
import type { Page } from "./route";
import { badge, type Column, card, empty, loading, problem, table, tile } from "./widgets";

const isUp = (node: ClusterNode) => node.state === "serving";

function nodeTable(cluster: Cluster): Child {
  const state = (node: ClusterNode) => [
    badge(node.state, isUp(node) ? "good" : node.state === "gone" ? "bad" : "warn"),
    node.drained && badge("drained", "warn"),
    node.id === cluster.leader && cluster.nodes.length > 1 && badge("leader"),
  ];
  const bookie = ({ bookie }: ClusterNode) => (bookie ? `${bookie.state}, ${count(bookie.ledgers)} ledgers` : "–");
  const columns: Column<ClusterNode>[] = [
    { title: "Node", cell: (node) => String(node.id) },
    { title: "State", cell: state },
    { title: "Address", cell: (node) => node.address },
  ];
  // A standalone server reports neither.
  if (cluster.nodes.some((node) => node.version)) {
    columns.push({ title: "Version", cell: (node) => node.version ?? "–", class: "minor" });
    columns.push({ title: "Bookie", cell: bookie, class: "minor" });
  }
  columns.push({ title: "Containers", cell: (node) => count(node.containers), class: "number" });
  return [
    table("Nodes", columns, cluster.nodes, (node) => String(node.id)),
    cluster.nodes.map(({ id, troubles = [] }) =>
      troubles.map((one) => h("p", { class: "problem" }, `Node ${id}: ${one.part}: ${one.sentence}`)),
    ),
  ];
}

function clusterTiles(cluster: Cluster, isTroubled: boolean): Child {
  const { nodes, containers, under_replicated } = cluster;
  const up = nodes.filter(isUp).length;
  const served = sum(nodes, (node) => node.containers);
  const hasTrouble = isTroubled || nodes.some((node) => node.troubles?.length);
  const nodesState = up < nodes.length || hasTrouble ? badge("needs attention", "warn") : badge("healthy", "good");
  const troubles = [
    served < containers && badge(`${count(containers - served)} without a node`, "bad"),
    under_replicated > 0 && badge(`${count(under_replicated)} under-replicated`, "warn"),
  ].filter(Boolean);
  return [
    tile("Nodes up", `${up} of ${nodes.length}`, nodesState),
    tile("Containers served", `${served} of ${containers}`, troubles.length > 0 ? troubles : badge("healthy", "good")),
  ];
}

export function overviewPage(signal: AbortSignal): Page {
  const tiles = h("dl", { class: "tiles" });
  const troubles = h("div", { role: "status" });
  const [nodes, busiest] = [loading(), loading()];
  const throughput = throughputChart(signal);
  let cluster: Cluster | undefined;
  let list: StreamList | undefined;
  const showTiles = () =>
    render(
      tiles,
      cluster && clusterTiles(cluster, troubles.hasChildNodes()),
      tile("Streams", list ? count(list.total) : "–"),
      tile("Events/s", list ? short(list.events_per_second) : "–", list && byteRate(list.bytes_per_second)),
    );
  showTiles();

  poll(signal, {
    everyMs: 2000,
    // In this order, because a refusal of the second route would open the browser's own login dialog.
    load: async () => ({ reply: await api.cluster(), reasons: await api.troubles() }),
    show({ reply, reasons }) {
      cluster = reply;
      const lines = Object.entries(reasons).map(([part, reason]) => `This node: ${part}: ${reason}`);
      render(
        troubles,
        lines.map((line) => h("p", { class: "problem" }, line)),
      );
      showTiles();
      render(nodes, nodeTable(reply));
    },
    fail(error) {
      cluster = undefined;
      showTiles();
      render(nodes, problem(error));
    },
  });
  poll(signal, {
    everyMs: 2000,
    load: () => api.streams({ sort: "rate", limit: 8 }),
    show(reply) {
      list = reply;
      showTiles();
      throughput.add([reply.bytes_per_second]);
      const none = empty("No streams yet", h("a", { href: "#/streams" }, "Create a scope and a stream"), ".");
      render(busiest, reply.total > 0 ? streamTable("Busiest streams", reply) : none);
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
    card("Nodes", "", nodes),
    card("Reader groups", "", groupsPanel(signal, "")),
  );
  return { title: "Overview", element };
}
