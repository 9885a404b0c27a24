// SPDX-License-Identifier: Apache-2.0
//
// The console's entry point: the frame around the pages, the login, and the choice of a page by its address.

import { api, type Session } from "./api";
import { noteServerTime } from "./chart";
import { h, render } from "./dom";
import { groupPage, groupsPage } from "./group_page";
import { forgetCredentials } from "./http";
import { kafkaGroupPage } from "./kafka_groups";
import { loginPage } from "./login_page";
import { overviewPage } from "./overview_page";
import { noteUser } from "./permissions";
import { connection, isOffline, isPaused, poll, setPaused } from "./poll";
import { currentRoute, type Page, remembered } from "./route";
import { streamPage } from "./stream_page";
import { streamsPage } from "./streams_page";
import { subjectPage, subjectsPage } from "./subject_page";
import { tablePage, tablesPage } from "./table_page";
import { button, empty, loading, problem, toasts } from "./widgets";

const main = h("main", { tabindex: -1 });
const navigation = h("nav", { "aria-label": "Pages" });
const tools = h("div", { class: "tools" });
const banner = h("div", { class: "banner", role: "alert" });
const footer = h("footer");
let session: Session | undefined;
let shown = new AbortController();

const prefersDark = matchMedia("(prefers-color-scheme: dark)");
const isDark = () => document.documentElement.dataset.theme === "dark";

/** Applies the user's choice, or else the system's. `choice` replaces the stored one. */
function applyTheme(choice?: "light" | "dark"): void {
  const system = prefersDark.matches ? "dark" : "light";
  let theme: string = choice ?? system;
  try {
    if (choice === system) localStorage.removeItem("millrace-theme");
    else if (choice) localStorage.setItem("millrace-theme", choice);
    theme = localStorage.getItem("millrace-theme") ?? system;
  } catch {
    // The browser forbids storage, so the choice lasts only as long as the page.
  }
  document.documentElement.dataset.theme = theme;
  document.dispatchEvent(new Event("themechange"));
  showFrame();
}

function showLogin(reason: string): void {
  session = undefined;
  forgetCredentials();
  show(() => loginPage(reason, begin));
  main.querySelector("input")?.focus();
}

async function logOut(): Promise<void> {
  toasts.replaceChildren();
  showLogin("You are logged out.");
  // A reload drops every trace of the data. Without a server, it would end on the browser's error page.
  const page = await fetch(".", { cache: "no-store" }).catch(() => undefined);
  if (page?.ok && !session) location.reload();
}

function showFrame(): void {
  const section = currentRoute().parts[0]?.replace("kafka-", "") ?? "";
  const link = (name: string, label: string) =>
    h("a", { href: `#/${name}`, "aria-current": name === section && "page" }, label);
  render(
    navigation,
    session && [
      link("", "Overview"),
      link("streams", "Streams"),
      link("groups", "Groups"),
      link("schemas", "Schemas"),
      link("tables", "Tables"),
    ],
  );
  const state = isOffline() ? "Offline" : isPaused() ? "Paused" : "Live";
  const isLoggedIn = session?.security === true;
  render(
    tools,
    session && h("span", { class: `live ${state.toLowerCase()}` }, state),
    session && button(isPaused() ? "Resume" : "Pause", () => setPaused(!isPaused())),
    button(isDark() ? "Light mode" : "Dark mode", () => applyTheme(isDark() ? "light" : "dark")),
    isLoggedIn && button(`Log out ${session?.user}`, logOut),
  );
  const notice = "The server does not answer, so the page may be out of date. The console keeps trying.";
  render(banner, isOffline() && h("p", {}, notice));
  render(footer, session && `Millrace ${session.version}${isLoggedIn ? "" : " · Security is off"}`);
}

function show(make: (signal: AbortSignal) => Page): void {
  shown.abort();
  shown = new AbortController();
  // A dialog belongs to its page.
  document.querySelector("dialog")?.close();
  const page = make(shown.signal);
  const isFirst = main.querySelector("h1") === null;
  document.title = `${page.title} · Millrace`;
  main.replaceChildren(page.element);
  showFrame();
  // A screen reader then starts at the new content.
  if (!isFirst) main.focus({ preventScroll: true });
  scrollTo(0, 0);
}

function pageAtAddress(signal: AbortSignal): Page {
  const [section, scope, name, ...rest] = currentRoute().parts;
  if (!section) return overviewPage(signal);
  if (rest.length === 0) {
    const isOne = scope && name;
    if (section === "streams")
      return isOne ? streamPage(signal, { scope, stream: name }) : streamsPage(signal, scope ?? "");
    if (section === "groups") return isOne ? groupPage(signal, { scope, group: name }) : groupsPage(signal);
    if (section === "kafka-groups" && scope && !name)
      return kafkaGroupPage(signal, { scope, group: remembered("group") });
    if (section === "schemas") return isOne ? subjectPage(signal, scope, name) : subjectsPage(signal);
    if (section === "tables") return isOne ? tablePage(signal, { scope, table: name }) : tablesPage(signal);
  }
  const title = "No such page";
  return { title, element: h("div", {}, h("h1", {}, title), empty("", h("a", { href: "#/" }, "Go to the overview"))) };
}

function begin(current: Session): void {
  session = current;
  noteUser(current);
  noteServerTime(current.time_ms);
  show(pageAtAddress);
}

connection.addEventListener("change", showFrame);
connection.addEventListener("unauthenticated", () =>
  showLogin(session ? "The server no longer accepts your login." : "This server has security on."),
);
addEventListener("hashchange", () => session && show(pageAtAddress));
prefersDark.addEventListener("change", () => applyTheme());
document.addEventListener("keydown", (event) => {
  const isTyping = event.target instanceof Element && event.target.closest("input, select, dialog");
  if (event.key !== "/" || event.ctrlKey || event.metaKey || isTyping || !session) return;
  event.preventDefault();
  const search = () => main.querySelector<HTMLElement>("[name=search]");
  if (!search()) {
    history.pushState(null, "", "#/streams");
    show(pageAtAddress);
  }
  search()?.focus();
});

const skip = h("button", { type: "button", class: "skip", onclick: () => main.focus() }, "Skip to the content");
const brand = h(
  "a",
  { class: "brand", href: "#/", "aria-label": "Millrace" },
  h("img", { src: "icon.svg", alt: "" }),
  h("span", {}, "Millrace"),
);
document.body.append(h("header", {}, skip, brand, navigation, tools), banner, main, footer, toasts);
applyTheme();
show((signal) => {
  const element = loading();
  poll(signal, { everyMs: 1000, load: api.session, show: begin, fail: (error) => render(element, problem(error)) });
  return { title: "Connecting", element };
});
