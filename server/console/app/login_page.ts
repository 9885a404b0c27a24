// SPDX-License-Identifier: Apache-2.0
//
// Asks for a password or a bearer token.

import { api, type Session } from "./api";
import { field, onSubmit, showField, textInput } from "./dialog";
import { h } from "./dom";
import { forgetCredentials, keepCredentials, statusOf, usePassword, useToken } from "./http";
import type { Page } from "./route";

export function loginPage(reason: string, done: (session: Session) => void): Page {
  const user = textInput("user", { autocomplete: "username" });
  const password = textInput("password", { type: "password", autocomplete: "current-password" });
  const token = textInput("token", { type: "password", pattern: "\\s*[!-~]+\\s*" });
  const byToken = h("input", { type: "checkbox", name: "by-token" });
  const alert = h("div", { role: "alert" });
  const form = h(
    "form",
    { class: "card login", method: "post" },
    h("h1", {}, "Log in"),
    h("p", { class: "hint" }, reason),
    !isSecureContext && h("p", { class: "problem" }, "This connection has no TLS. Others can read your password."),
    field("User", user),
    field("Password", password),
    field("Bearer token", token),
    h("label", { class: "choice" }, byToken, "Use a bearer token"),
    alert,
    h("button", { type: "submit", class: "primary" }, "Log in"),
    h(
      "p",
      { class: "hint" },
      "The first user is ",
      h("code", {}, "admin"),
      ". Its password is in the file ",
      h("code", {}, "admin.password"),
      " in the server's secrets directory.",
    ),
  );
  const showFields = () => {
    for (const input of [user, password, token]) showField(input, byToken.checked === (input === token));
  };
  byToken.onchange = showFields;
  showFields();
  onSubmit(form, alert, async () => {
    if (byToken.checked) useToken(token.value.trim());
    else usePassword(user.value.trim(), password.value);
    try {
      const session = await api.session();
      keepCredentials();
      done(session);
    } catch (error) {
      forgetCredentials();
      throw statusOf(error) === 401 && !byToken.checked ? new Error("The user or the password is wrong.") : error;
    }
  });
  return { title: "Log in", element: form };
}
