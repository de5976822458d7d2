// The types of the back end's responses. Times are in nanoseconds, and seeds are decimal strings.

/** @import { Card } from "./card.js" */

/**
 * @typedef {object} Draft The input of a run, and the unit of undo.
 * @property {string} name
 * @property {string} text
 * @property {string} seed
 * @property {boolean} shipped Whether `text` is the unchanged text of the shipped scenario `name`.
 * @property {number} [from] The start of the detailed events of a long run; by default they surround its violation.
 */

/**
 * @typedef {object} Diagnostic
 * @property {"error" | "warning"} severity
 * @property {string} code
 * @property {string} message
 * @property {string[]} help
 * @property {{line: number, column: number, offset: number}} start
 * @property {{line: number, column: number, offset: number}} end
 */

/**
 * @typedef {object} Verdict
 * @property {string} property
 * @property {"holds" | "violated" | "unknown" | "not_exercised" | "not_applicable"} verdict
 * @property {string} note
 * @property {string} witness
 * @property {{event: number, at: number, node: string | null, says: string}[]} citations
 */

/**
 * @typedef {object} Setting
 * @property {string} path
 * @property {string} description
 * @property {"bool" | "integer" | "duration" | "time" | "probability" | "rate" | "text" | "choice" | "ron"} kind
 * @property {string} accepts
 * @property {string} value In RON.
 * @property {boolean} written Whether the scenario sets the value.
 * @property {boolean} optional
 * @property {number | null} min
 * @property {number | null} max
 * @property {{name: string, description: string, value: string}[]} [choices]
 */

/** @typedef {{node: number, about: string, since: number, until: number | null}} Span */

/**
 * @typedef {object} Page The data of a report, as far as the playground reads it.
 * @property {{end: number, total: number, nodes: number}} about
 * @property {{name: string, role: string}[]} ends The nodes, then the clients.
 * @property {Record<"doubts" | "locks" | "down" | "paused" | "cuts", Span[]> & {rules: {id: string, events: number[]}[]}} background
 * @property {{until: number, slices: number, counts: number[][]}} overview The events of each endpoint, in slices of time.
 * @property {object[]} charts
 */

/**
 * @typedef {object} Fault
 * @property {string} id
 * @property {string} text Empty for a rule that chaos drew.
 * @property {number} injected
 * @property {[number, number][]} links The directed links that it blocks.
 * @property {number | null} [event] The send event of a dropped message.
 * @property {{path: string, kind: string}} [chaos] The setting and the name of a drawn rule's fault kind.
 */

/**
 * @typedef {object} Step A sentence of a story.
 * @property {number} at
 * @property {number | null} until
 * @property {number | null} event
 * @property {number[]} nodes
 * @property {number | null} request The number of the client request that it belongs to.
 * @property {"action" | "fault" | "evidence" | "missing" | "violation"} kind
 * @property {string} colour Its colour in the pictures, such as `blue`.
 * @property {string} text
 */

/** @typedef {{key: string, near: number, steps: Step[], total: number, sequence: string[] | null, waterfall: string[] | null}} Followed Those of a key's `total` steps that are near a time. */

/** @typedef {[number, number]} Pair */
/** @typedef {{name: string, kind: string, is_topic: boolean, is_storage: boolean, nodes: number[], corner: Pair}} Component */

/**
 * @typedef {object} Architecture The diagram of a system's report, in its pixels.
 * @property {Pair} size
 * @property {Pair} box
 * @property {Component[]} components
 * @property {{from: number, to: number, kind: string, title: string, points: Pair[]}[]} links
 */

/**
 * @typedef {object} Run
 * @property {string} hash
 * @property {string} title
 * @property {string} protocol
 * @property {string} story
 * @property {{met: "yes" | "no" | "undecided", expected: string, reason: string}} expectation
 * @property {Verdict[]} verdicts
 * @property {{at: number, until: number | null, symbol: string, text: string}[]} highlights
 * @property {Page} page
 * @property {{event: number, cards: Card[]}} [cards] The cards at the requested time.
 * @property {{property: string, violation: string, steps: Step[], setup: string[], keys: string[], subjects: string[], sequence: string[] | null} | null} failure The story of its violation.
 * @property {Architecture | null} architecture
 * @property {Fault[]} faults
 * @property {boolean} has_random_faults
 * @property {{name: string, description: string, guards: string, omitted: boolean}[]} steps
 * @property {number} faults_until The start of the quiet tail, or the end of the run.
 * @property {Setting[]} settings
 */

/** @typedef {{diagnostics: Diagnostic[], omitted: number, run: Run | null}} RunResponse */

/** @typedef {{type: string} & Record<string, string | number | boolean>} Action An edit of the text. */

/** @typedef {{name: string, group: string, title: string, protocol: string}} Listed A shipped scenario. */

export {};
