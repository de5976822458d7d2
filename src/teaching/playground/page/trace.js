// A run, indexed for playback: its events, its messages and the status of its nodes at any time.
//
// An event is an index into the events that the run has in detail; `number` is its id in the whole run.

import { createViewer } from "./report/viewer.js";

/** @import { Run, Span } from "./types.js" */

/**
 * @typedef {object} Message One delivery attempt; a duplicated message has several.
 * @property {number} sent The event that sent it.
 * @property {number} arrival The event that delivered or lost it.
 * @property {number} from
 * @property {number} to
 * @property {number} since
 * @property {number} until For a message that is lost when it is sent, the end of its animation.
 * @property {boolean} lost
 */

/** @typedef {{time: number, event: number}} Cursor The events up to `event` (-1 for none) have happened. */

const LATENCY_DEFAULT = 1e6;
const OPENING_MESSAGES = 12;

/**
 * @param {Span} span
 * @param {number} time
 */
const covers = (span, time) => span.since <= time && (span.until === null || time < span.until);

export class Trace {
  /** @param {Run} run */
  constructor(run) {
    this.run = run;
    this.viewer = createViewer(run.page);
    this.events = this.viewer.E;
    this.endpoints = run.page.ends;
    this.nodes = run.page.about.nodes;
    this.end = Math.max(1, run.page.about.end);
    const { at, who, peer, arrivals } = this.events;
    /** @type {Message[]} In the order of sending. */
    this.messages = [...arrivals]
      .flatMap(([sent, ends]) => ends.map((arrival) => ({
        sent, arrival, from: who[sent], to: peer[sent], since: at[sent], until: at[arrival], lost: this.viewer.isLoss(arrival),
      })))
      // A client's timeout ends its request at the sender, and is no delivery.
      .filter(({ from, to, arrival, lost }) => from !== to && (lost || who[arrival] === to))
      .sort((a, b) => a.sent - b.sent);
    const latencies = this.messages.map(({ since, until }) => until - since).filter(Boolean).sort((a, b) => a - b);
    /** The median latency. */
    this.latency = latencies[latencies.length >> 1] ?? LATENCY_DEFAULT;
    for (const message of this.messages) {
      if (message.lost && message.until === message.since) message.until += this.latency;
    }
  }

  /** @param {number} endpoint */
  isClient(endpoint) {
    return endpoint >= this.nodes;
  }

  /** @param {number} endpoint */
  name(endpoint) {
    return this.endpoints[endpoint].name;
  }

  /** @param {number} event */
  number(event) {
    return this.events.first + event;
  }

  /**
   * Returns a message's type, or the operation of a client's request or response.
   * @param {Message} message
   */
  label({ sent }) {
    const code = this.viewer.codeOf(sent), text = this.viewer.textOf(sent);
    if (code !== "Send") return text.split(" ")[1]?.replace(/:$/, "") ?? text;
    return this.viewer.nameOf(sent);
  }

  /** @param {Cursor} cursor */
  inFlight({ time, event }) {
    const found = [];
    for (const message of this.messages) {
      if (message.sent > event) break;
      if (message.arrival > event || (message.lost && time < message.until)) found.push(message);
    }
    return found;
  }

  /**
   * Returns the spans of one kind that cover a time.
   * @param {"doubts" | "locks" | "down" | "paused" | "cuts"} kind
   * @param {number} time
   */
  active(kind, time) {
    return this.run.page.background[kind].filter((span) => covers(span, time));
  }

  /**
   * Returns the directed links that partitions block at a time.
   * @param {number} time
   */
  blockedLinks(time) {
    return this.active("cuts", time).flatMap(({ about }) => this.run.faults.find(({ id }) => id === about)?.links ?? []);
  }

  /** Returns the time near the start at which the most messages are in flight between nodes. */
  openingTime() {
    const internal = this.messages.filter(({ from, to }) => !this.isClient(from) && !this.isClient(to));
    const early = (internal.length ? internal : this.messages).slice(0, OPENING_MESSAGES);
    const times = early.map(({ since, until }) => Math.round((since + until) / 2));
    const counts = times.map((time) => early.filter(({ since, until }) => since <= time && time < until).length);
    return times[counts.indexOf(Math.max(...counts))] ?? 0;
  }
}
