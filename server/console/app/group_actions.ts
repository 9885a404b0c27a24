// SPDX-License-Identifier: Apache-2.0
//
// The dialogs that reset and delete a reader group.

import { api, type Group } from "./api";
import { field, reviewChange, select, showField, textInput } from "./dialog";
import { h } from "./dom";
import { counted, dateTime } from "./format";

const nameOf = (group: Group) => `${group.scope}/${group.group}`;

/** The fields that choose where a group continues. */
export function placeChoice(aboutTime: string): { fields: Node[]; chosen(): string } {
  const to = select("to", {
    head: "The head: read all events again",
    tail: "The tail: skip all unread events",
    time: "A time",
  });
  const time = textInput("time", { type: "datetime-local", step: 1 });
  time.value = dateTime(Date.now() - 3_600_000).replace(" ", "T");
  const fields = [
    field("Continue at", to, "The group skips no event that arrives after the preview."),
    field("Time", time, aboutTime),
  ];
  to.onchange = () => showField(time, to.value === "time");
  showField(time, false);
  return { fields, chosen: () => (time.disabled ? to.value : new Date(time.value).toISOString()) };
}

export function resetGroup(group: Group): void {
  const place = placeChoice("In this browser's zone. The group continues with the events stored from then on.");
  const state = group.workers?.table ? select("state", { clear: "Delete them", keep: "Keep them" }) : undefined;
  const content = [
    h("p", {}, "The group forgets its position and its checkpoints, in all its streams."),
    !group.workers &&
      group.readers.length > 0 &&
      h("p", {}, `It has ${counted(group.readers.length, "reader")}, which must join again.`),
    place.fields,
    state && field("States", state, `They are in the table ${group.workers?.table}.`),
  ];
  reviewChange({
    title: `Reset ${nameOf(group)}?`,
    content,
    verb: "Reset group",
    name: nameOf(group),
    request: () => api.resetGroup(group, { to: place.chosen(), state: state?.value }),
    done(reply) {
      const dropped = reply.dropped_streams.join(", ");
      return `Reset the group ${nameOf(group)}.${dropped && ` It no longer reads ${dropped}.`}`;
    },
  });
}

export function deleteGroup(group: Group): void {
  reviewChange({
    title: `Delete ${nameOf(group)}?`,
    content: [
      h("p", {}, "This permanently deletes the group's position and its checkpoints. Its readers fail."),
      group.subscription !== "none" &&
        h("p", {}, "Retention no longer waits for it, and may delete its unread events."),
    ],
    verb: "Delete group",
    name: nameOf(group),
    request: () => api.deleteGroup(group),
    done() {
      location.hash = "#/groups";
      return `Deleted the group ${nameOf(group)}.`;
    },
  });
}
