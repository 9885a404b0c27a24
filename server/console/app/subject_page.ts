// SPDX-License-Identifier: Apache-2.0
//
// The subjects of all schema registries, and one subject with its versions.

import { api, type Subject, type SubjectName } from "./api";
import { h } from "./dom";
import { count } from "./format";
import type { Page } from "./route";
import { schemaPanel } from "./schema_panel";
import { searchPage } from "./search_page";
import { badge, type Column } from "./widgets";

const nameOf = (name: SubjectName) => `${name.scope}/${name.subject}`;

const COLUMNS: Column<Subject>[] = [
  {
    title: "Subject",
    cell: (one) => h("a", { href: `#/schemas/${one.scope}/${encodeURIComponent(one.subject)}` }, nameOf(one)),
  },
  {
    title: "Compatibility",
    cell: (one) => [
      one.compatibility.replace("_", " "),
      one.inherited && h("small", { class: "minor" }, " (of the scope)"),
    ],
  },
  { title: "Versions", cell: (one) => count(one.versions.length), class: "number" },
  { title: "Latest", cell: (one) => String(one.versions.at(-1)), class: "number minor" },
];

export const subjectsPage = (signal: AbortSignal) =>
  searchPage(signal, {
    title: "Schemas",
    noun: "subject",
    columns: COLUMNS,
    key: nameOf,
    load: (query) => api.subjects(query).then((list) => [list.total, list.subjects]),
    command: "millrace schema register SCOPE/STREAM FILE",
  });

export function subjectPage(signal: AbortSignal, scope: string, encoded: string): Page {
  // Unlike decodeURIComponent(), this never throws.
  const subject = new URLSearchParams(`name=${encoded}`).get("name") ?? "";
  const heading = h("h1", {}, h("a", { href: `#/schemas?search=${scope}/` }, scope), "/", subject);
  const element = h(
    "div",
    { class: "page" },
    h("div", { class: "tools" }, heading, badge("subject")),
    h(
      "section",
      { class: "card" },
      schemaPanel(signal, { scope, subject }, h("a", { href: "#/schemas" }, "Show all subjects")),
    ),
  );
  return { title: nameOf({ scope, subject }), element };
}
