// SPDX-License-Identifier: Apache-2.0
//
// Forms, and the modal dialog in which a user confirms a change.

import { type Child, h, render } from "./dom";
import { messageOf } from "./http";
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

export interface Change {
  title: string;
  content: Child;
  verb: string;
  /** For a change that cannot be undone: the name that the user must type. */
  typeToConfirm?: string;
  /** Makes the change, and returns a sentence that reports it. */
  apply(): Promise<string>;
}

export function confirmChange(change: Change): void {
  const name = change.typeToConfirm;
  const submit = h("button", { type: "submit", class: name ? "danger" : "primary", disabled: !!name }, change.verb);
  const typed = textInput("confirmation");
  typed.oninput = () => {
    submit.disabled = typed.value.trim() !== name;
  };
  const alert = h("div", { role: "alert" });
  const form = h(
    "form",
    {},
    h("h2", { id: "dialog-title" }, change.title),
    h("div", { id: "dialog-content" }, change.content),
    name && field(`Type ${name} to confirm`, typed),
    alert,
    h(
      "footer",
      {},
      button("Cancel", () => dialog.close()),
      submit,
    ),
  );
  const described = name && "dialog-content";
  const dialog = h("dialog", { "aria-labelledby": "dialog-title", "aria-describedby": described }, form);
  dialog.onclose = () => dialog.remove();
  onSubmit(form, alert, async () => {
    const report = await change.apply();
    dialog.close();
    toast(report);
    connection.dispatchEvent(new Event("edited"));
    refresh();
  });
  document.body.append(dialog);
  dialog.showModal();
}

/** Writers go on while a dialog is open, and the user's answer does not cover their events. So the tail comes first. */
export function withTail<Tail>(tail: Promise<Tail>, openDialog: (tail: Tail) => void): void {
  tail.then(
    (found) => document.querySelector("dialog") ?? openDialog(found),
    (error) => toast(messageOf(error)),
  );
}
