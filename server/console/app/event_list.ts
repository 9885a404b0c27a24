// SPDX-License-Identifier: Apache-2.0
//
// Loads one page of the event browser. With a filter, a page can take many requests, so it grows step by step.

import { api, type StoredEvent, type StreamName } from "./api";
import { PAGE_ROWS } from "./widgets";

/** A value: each step returns a new one. */
export interface EventList {
  events: StoredEvent[];
  /** The start of the following page, or nothing at the head of the stream. */
  next: string | undefined;
  /** Whether the page is full, or has reached an end of the stream. */
  isComplete: boolean;
  /** Only the page of the newest events has it: the position up to which the page has seen the stream. */
  tail?: string;
  skipped?: number;
}

export const keyOfEvent = (event: StoredEvent) => `${event.segment} ${event.offset}`;
export const listFrom = (next: string): EventList => ({ events: [], next, isComplete: false });

/** The parameters that choose and decode events. An empty one chooses all. */
export type Filter = Record<"contains" | "where" | "key" | "key_base64" | "segment" | "strip_length", string>;

export class EventLoader {
  constructor(
    private readonly name: StreamName,
    private readonly filter: Filter,
    /** Narrows forward() to one partition of a topic, from an offset on. */
    private readonly jump?: { partition: number; record: number },
  ) {}

  /** Adds Kafka's partitions and offsets. Those in `known` need no second search. */
  async withRecords(list: EventList, known: EventList): Promise<EventList> {
    const records = new Map(known.events.map((event) => [keyOfEvent(event), event.record]));
    const missing = list.events.filter((event) => event.timestamp !== undefined && !records.has(keyOfEvent(event)));
    const found = missing.length > 0 ? await api.records(this.name, missing) : [];
    for (const [at, event] of missing.entries()) records.set(keyOfEvent(event), found[at]);
    const events = list.events.map((event) => ({ ...event, record: records.get(keyOfEvent(event)) }));
    // Segments and transactions interleave.
    if (this.jump && events.every((event) => event.record))
      events.sort((a, b) => (a.record?.offset ?? 0) - (b.record?.offset ?? 0));
    return { ...list, events };
  }

  /** Adds older events. */
  async backward(list: EventList): Promise<EventList> {
    const limit = PAGE_ROWS - list.events.length;
    const reply = await api.olderEvents(this.name, { before: list.next ?? "", ...this.filter, limit });
    return {
      ...list,
      events: [...list.events, ...reply.events],
      next: reply.before ?? undefined,
      isComplete: reply.before === null || reply.events.length === limit,
      skipped: Math.max(list.skipped ?? 0, reply.skipped_segments),
    };
  }

  /** Adds newer events. */
  async forward(list: EventList): Promise<EventList> {
    const limit = PAGE_ROWS - list.events.length;
    const page = await this.after(list.next ?? "head", limit);
    const events = byTime([...list.events, ...page.events]);
    return { events, next: page.position, isComplete: page.at_tail || events.length >= PAGE_ROWS };
  }

  /** Makes the page of the newest events, or brings it up to date. */
  async newest(list: EventList): Promise<EventList> {
    if (list.tail !== undefined && !list.isComplete) return this.backward(list);
    if (
      list.tail === undefined ||
      !(this.filter.contains || this.filter.where || this.filter.key || this.filter.key_base64)
    ) {
      // The tail comes first, so that no event falls between the two requests.
      const tail = (await api.eventPage(this.name, { from: "tail" })).position;
      return tail === list.tail ? list : this.backward({ ...listFrom(""), tail });
    }
    // A search must not begin again for each new event.
    const page = await this.after(list.tail, 2 * PAGE_ROWS);
    const known = new Set(list.events.map(keyOfEvent));
    const events = [...byTime(page.events.filter((one) => !known.has(keyOfEvent(one)))).reverse(), ...list.events];
    if (events.length <= PAGE_ROWS) return { ...list, events, tail: page.position };
    // The page has overflowed, and only the server knows where the following one then starts.
    return this.newest(listFrom(""));
  }

  private async after(from: string, limit: number) {
    const page = await api.eventPage(this.name, { from, ...this.filter, ...this.jump, limit });
    const times = page.events.length > 0 ? await api.eventTimes(this.name, page.events) : [];
    return { ...page, events: page.events.map((event, at) => ({ ...event, time_ms: times[at] })) };
  }
}

/** Keeps the order of each segment, because its times never descend. */
const byTime = (events: StoredEvent[]) =>
  events.every((event) => event.time_ms) ? events.sort((a, b) => (a.time_ms ?? 0) - (b.time_ms ?? 0)) : events;
