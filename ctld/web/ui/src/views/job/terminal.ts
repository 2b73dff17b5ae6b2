// Turns a job's output into lines, roughly as a terminal would show it, in bounded memory.

const maxLines = 5000;
const maxLineLength = 2000;

// CSI sequences such as colors, OSC sequences such as titles, and the short escape sequences.
const escapes = /\x1b(?:\[[0-?]*[ -/]*[@-~]|\][^\x07\x1b]*(?:\x07|\x1b\\)?|[ -/]*[0-~])/g;
// The beginning of an escape sequence whose end is in the next chunk.
const partialEscape = /\x1b(?:\[[0-?]{0,64}|\][^\x07\x1b\n]{0,256}|[ -/])?$/;
// Control characters other than the tab and CR, and the bidirectional overrides.
const controls = /[\x00-\x08\x0b\x0c\x0e-\x1f\x7f-\x9f\u202a-\u202e\u2066-\u2069]/g;

export interface Screen {
  lines: string[];
  /** The line that is being written. It ends with CR if the next text will replace it. */
  current: string;
  /** The beginning of an escape sequence. */
  pending: string;
  /** Whether earlier output is left out. */
  isPartial: boolean;
}

export const emptyScreen: Screen = { lines: [], current: "", pending: "", isPartial: false };

export function write(screen: Screen, chunk: string): Screen {
  const text = screen.pending + chunk;
  const pending = partialEscape.exec(text)?.[0] ?? "";
  const written = (screen.current + text.slice(0, text.length - pending.length)).split("\n").map(renderLine);
  const current = written.pop()!;
  const lines = screen.lines.concat(written.map((line) => line.replace("\r", "")));
  return { lines: lines.slice(-maxLines), current, pending, isPartial: screen.isPartial || lines.length > maxLines };
}

/** Keeps the last state of a progress bar, which redraws its line after each CR. */
function renderLine(raw: string): string {
  const states = raw.replace(escapes, "").replace(controls, "").split("\r");
  const line = states.filter(Boolean).pop() ?? "";
  const shown = line.length > maxLineLength ? line.slice(0, maxLineLength) + "…" : line;
  return states.length > 1 && states[states.length - 1] === "" ? shown + "\r" : shown;
}

export function screenText({ lines, current }: Screen): string {
  return (current ? [...lines, current.replace("\r", "")] : lines).join("\n");
}
