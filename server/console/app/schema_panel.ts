// SPDX-License-Identifier: Apache-2.0
//
// The versions of a subject's schema.

import { api, type SchemaVersion, type SubjectName } from "./api";
import { decode } from "./decode";
import { checkbox, reviewChange } from "./dialog";
import { type Child, h, render } from "./dom";
import { counted } from "./format";
import { statusOf } from "./http";
import { permissionsOn } from "./permissions";
import { poll } from "./poll";
import { badge, button, empty, loading, problem } from "./widgets";

const TYPE_NAMES = { AVRO: "Avro", PROTOBUF: "Protobuf", JSON: "JSON Schema" };

function deleteSubject({ scope, subject }: SubjectName): void {
  const permanent = checkbox("permanent");
  const name = `${scope}/${subject}`;
  reviewChange({
    title: `Delete the subject ${name}?`,
    content: h("label", { class: "choice" }, permanent, "Permanently: its events no longer decode"),
    verb: "Delete subject",
    name,
    request: () => api.deleteSubject({ scope, subject }, permanent.checked),
    done: () => `Deleted the subject ${name}.`,
  });
}

/** `advice` appears if the subject does not exist. */
export function schemaPanel(signal: AbortSignal, name: SubjectName, advice: Child): HTMLElement {
  const content = loading();
  const select = h("select", { name: "version" });
  const about = h("div", { class: "tools" });
  const remove = button("Delete subject", () => deleteSubject(name));
  const tools = h("div", { class: "tools" }, h("label", { class: "choice" }, "Version", select), remove);
  const bar = h("div", { class: "bar", hidden: true }, about, tools);
  const permissions = permissionsOn(name.scope, { subject: name.subject });
  let chosen: number | undefined;

  function show(versions: number[], compatibility: string, one: SchemaVersion): void {
    const label = (number: number) => (number === versions.at(-1) ? `${number} (latest)` : String(number));
    const options = versions.map((number) => h("option", { value: number }, label(number)));
    render(select, options.reverse());
    select.value = String(one.version);
    const facts = `Id ${one.id}. ${counted(versions.length, "version")}. Compatibility: ${compatibility}.`;
    render(about, badge(TYPE_NAMES[one.schemaType]), h("span", { class: "hint" }, facts));
    const references = (one.references ?? []).map((to) => `${to.name} (version ${to.version} of ${to.subject})`);
    render(
      content,
      references.length > 0 && h("p", { class: "hint" }, `Refers to ${references.join(", ")}.`),
      h("pre", { class: "schema", tabindex: 0 }, decode(new TextEncoder().encode(one.schema), "json", false).text),
    );
    bar.hidden = false;
  }

  const reload = poll(signal, {
    everyMs: 5000,
    async load() {
      const versions = await api.schemaVersions(name);
      remove.hidden = !(await permissions()).change;
      const version = versions.find((number) => number === chosen) ?? "latest";
      return [versions, await api.compatibility(name), await api.schema(name, version)] as const;
    },
    show: (loaded) => show(...loaded),
    fail(error) {
      bar.hidden = true;
      render(content, statusOf(error) === 404 ? empty("No schema", advice) : problem(error));
    },
  });
  select.onchange = () => {
    chosen = Number(select.value);
    reload();
  };
  return h("div", {}, bar, content);
}
