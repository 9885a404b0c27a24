// SPDX-License-Identifier: Apache-2.0
//
// Forms, and the modal dialog in which a user confirms a change.

import type { Preview, Reviewed } from "./api";
import { type Child, h, render } from "./dom";
import { messageOf, statusOf } from "./http";
import { connection, refresh } from "./poll";
import { button, toast } from "./widgets";

let fields = 0;

export function field(label: string, control: HTMLElement, hint?: Child): HTMLElement {
  control.id = `field-${++fields}`;
  if (hint) control.setAttribute("aria-describedby", `${control.id}-hint`);
  return h(
    "div",
    { class: "field" },
    h("label", { for: control.id }, label),
    control,
    hint && h("small", { id: `${control.id}-hint` }, hint),
  );
}

export const textInput = (name: string, attributes: Record<string, string | number | boolean> = {}) =>
  h("input", { name, required: true, autocomplete: "off", autocapitalize: "off", spellcheck: "false", ...attributes });

export const INT_MAX = 2 ** 31 - 1;

export const numberInput = (name: string, value: number, max: number) =>
  textInput(name, { type: "number", value, min: 1, max });
export const select = (name: string, options: Record<string, string>) =>
  h(
    "select",
    { name },
    Object.entries(options).map(([value, text]) => h("option", { value }, text)),
  );

export const checkbox = (name: string) => h("input", { type: "checkbox", name });

/** Shows or hides a field. A hidden field takes no part in the form's validation. */
export function showField(control: HTMLInputElement | HTMLSelectElement, shown: boolean): void {
  control.disabled = !shown;
  if (control.parentElement) control.parentElement.hidden = !shown;
}

/** Runs `submit` when the user submits the form, once at a time, and shows in `alert` what it throws. */
export function onSubmit(form: HTMLFormElement, alert: HTMLElement, submit: () => Promise<void>): void {
  form.onsubmit = async (event) => {
    event.preventDefault();
    if (form.hasAttribute("aria-busy")) return;
    form.setAttribute("aria-busy", "true");
    render(alert);
    try {
      await submit();
    } catch (error) {
      render(alert, h("p", { class: "problem" }, messageOf(error)));
      // The user may have closed the dialog meanwhile.
      if (!form.isConnected) toast(messageOf(error));
    }
    form.removeAttribute("aria-busy");
  };
}

interface Form {
  title: string;
  content?: Child;
  verb: string;
}

/** `apply` makes the change, and returns a sentence that reports it. `more` follows the form's content. */
function openDialog(change: Form, more: Child, apply: () => Promise<string>) {
  const submit = h("button", { type: "submit", class: "primary" }, change.verb);
  const content = h("div", { id: "dialog-content" }, change.content);
  const alert = h("div", { role: "alert" });
  const cancel = button("Cancel", () => dialog.close());
  const title = h("h2", { id: "dialog-title" }, change.title);
  const form = h("form", {}, title, content, more, alert, h("footer", {}, cancel, submit));
  const dialog = h("dialog", { "aria-labelledby": "dialog-title" }, form);
  dialog.onclose = () => dialog.remove();
  onSubmit(form, alert, async () => {
    const report = await apply();
    dialog.close();
    toast(report);
    connection.dispatchEvent(new Event("edited"));
    refresh();
  });
  document.body.append(dialog);
  dialog.showModal();
  return { content, submit };
}

/** For a change that loses nothing. */
export function confirmChange(change: Form & { apply(): Promise<string> }): void {
  openDialog(change, false, change.apply);
}

interface ReviewedChange<Reply> extends Form {
  /** What the user must type if the server says that the change loses something. */
  name: string;
  /** Reads the fields. It may throw advice for the user. */
  request(): Reviewed<Reply>;
  /** Returns a sentence that reports the change. */
  done(reply: Reply): string;
}

/** The server indents the lines that belong to the one before. */
const effectLine = (line: string) =>
  h("li", { class: line.startsWith(" ") && "detail" }, h("bdi", {}, line.trimStart()));

/** Shows the server's dry run of the fields' present values, and sends only the request that it shows. */
export function reviewChange<Reply>(change: ReviewedChange<Reply>): void {
  const effects = h("div", { id: "effects", "aria-live": "polite" });
  const typed = textInput("confirmation");
  let shown: { request: Reviewed<Reply>; preview: Preview } | undefined;
  // Counts the edits, so that the answer to an earlier one is dropped.
  let edits = 0;

  const { content, submit } = openDialog(
    change,
    [effects, field(`Type ${change.name} to confirm`, typed)],
    async () => {
      if (!shown) throw new Error("The server has not checked these values yet.");
      try {
        return change.done(await shown.request.confirm(shown.preview));
      } catch (error) {
        // The object may have changed, so the user must read and answer again.
        typed.value = "";
        check(0);
        throw error;
      }
    },
  );
  const enable = () => {
    submit.disabled = !shown || (shown.preview.has_loss && typed.value.trim() !== change.name);
  };

  async function ask(edit: number): Promise<void> {
    if (edit !== edits || !content.isConnected) return;
    try {
      const invalid = content.querySelector<HTMLInputElement>(":invalid");
      if (invalid) throw new Error(`${invalid.labels?.[0]?.textContent}: ${invalid.validationMessage}`);
      const request = change.request();
      const preview = await request.preview();
      if (edit !== edits) return;
      shown = { request, preview };
      render(effects, preview.effects.length > 0 && h("ul", { class: "preview" }, preview.effects.map(effectLine)));
      submit.className = preview.has_loss ? "danger" : "primary";
      showField(typed, preview.has_loss);
      if (preview.has_loss && !content.querySelector("input, select")) typed.focus();
    } catch (error) {
      if (edit !== edits) return;
      const again = statusOf(error) !== undefined && button("Check again", () => check(0));
      render(effects, h("p", { class: "problem" }, messageOf(error)), again);
    }
    effects.removeAttribute("aria-busy");
    enable();
  }

  function check(delayMs: number): void {
    const edit = ++edits;
    shown = undefined;
    enable();
    effects.setAttribute("aria-busy", "true");
    if (!effects.firstChild) render(effects, h("p", { class: "preview" }, "Asking the server…"));
    setTimeout(() => ask(edit), delayMs);
  }

  content.oninput = () => check(250);
  // A script or an assistive program may set a select's value without the event "input".
  content.onchange = ({ target }) => target instanceof HTMLSelectElement && check(250);
  typed.oninput = enable;
  showField(typed, false);
  check(0);
}
