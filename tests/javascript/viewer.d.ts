// The types of `createViewer`: the report's scripts, with the names in `src/report/page/exports.js`.

/** The events of a run as columns. An event is an index into them. */
interface Events {
  /** The id of event 0. */
  first: number;
  n: number;
  kinds: { code: string; name: string }[];
  at: Float64Array;
  kind: Uint8Array;
  who: Uint16Array;
  peer: Uint16Array;
  label: Uint16Array;
  /** Negative if the cause is not among these events. */
  cause: Int32Array;
  /** For each send, the events that deliver or lose its message. */
  arrivals: Map<number, number[]>;
}

/** The vertical position of each event; NaN if it is hidden. */
interface Scale {
  y: Float64Array;
  /** The lines of text. Those of a caption have its index. */
  notes: { y: number; caption?: number }[];
}

interface Viewer {
  E: Events;
  codeOf(event: number): string;
  textOf(event: number): string;
  wayOf(event: number): string;
  nameOf(event: number): string;
  isLoss(event: number): boolean;
  isEverywhere(event: number): boolean;
  lastAt(time: number): number;
  clip(text: string, length: number): string;
  quoted(text: string): string;
  /** The selected event, and the endpoints without a column. */
  view: { e: number; hide: number[] };
  /** `captions` are in the order of their events. `now` is the height of the line at the current time. */
  diagram: { scale: Scale | null; captions: { event: number; text: string; isFault: boolean }[]; caption: number; now: number | null };
  layOut(): void;
  redraw(): void;
  hit(x: number, y: number): number;
  reveal(event: number): void;
  yAt(scale: Scale, time: number): number;
  readColours(): void;
  chartFigure(chart: object): HTMLElement;
}

export function createViewer(data: object): Viewer;
export function keepingFocus(parent: Element, redraw: () => void): void;
