// Shows a bounded part of an output file on a screen, moves through the file, and follows its end.
import { request, withParams, type ApiError, type Schemas } from "../../api";
import { openEvents, type EventStream } from "../../credential";
import type { Screen } from "./xterm";

type Chunk = Schemas["JobOutput"];

const chunkBytes = 1 << 20;
/** Bounds on a part. Progress bars need many bytes for few rows. */
const partBytes = 4 * chunkBytes;
const partRows = 5000;
/** The end of a file is shown first, and fewer rows appear sooner. */
const firstRows = 1000;
/** Leaves room for followed output, and for errors in the estimate of rows. */
export const scrollback = 5 * partRows;
const minColumns = 100;
const maxColumns = 400;

const retryMs = 3000;
/** The server sends an event every few seconds. A longer silence means that its host is gone. */
const silenceMs = 30_000;

const [lineFeed, carriageReturn, escape] = [0x0a, 0x0d, 0x1b];

/**
 * Estimates the screen that data needs. cuts holds the places at which it may be divided, with the rows up
 * to there. columns is the width at which no progress bar wraps, because a wrapped bar cannot be redrawn.
 */
function measure(data: Uint8Array) {
  const cuts: { at: number; rows: number }[] = [];
  let [rows, deepest, width, columns] = [0, 0, 0, minColumns];
  for (let i = 0; i < data.length; i++) {
    const byte = data[i];
    let isRedrawn = byte === carriageReturn && data[i + 1] !== lineFeed;
    if (byte === escape && data[i + 1] === 0x5b) {
      const start = i + 2;
      for (i = start; data[i] >= 0x20 && data[i] < 0x40; i++);
      if (data[i] !== 0x41 && data[i] !== 0x46) {
        continue;
      }
      const up = Number(String.fromCharCode(...data.subarray(start, Math.min(i, start + 2)))) || 1;
      rows = Math.max(rows - up, deepest - 20, 0); // the cursor cannot leave the screen
      isRedrawn = true;
    } else if (byte !== lineFeed && !isRedrawn && width < 10 * maxColumns) {
      width += byte === 0x09 ? 8 : (byte & 0xc0) === 0x80 ? 0 : 1;
      continue;
    }
    if (isRedrawn && width < maxColumns) {
      columns = Math.max(columns, width + 1);
    } else {
      rows += Math.floor(width / minColumns) + (isRedrawn ? 0 : 1);
    }
    width = 0;
    if (rows > deepest) {
      deepest = rows;
      cuts.push({ at: i + 1, rows });
    }
  }
  return { cuts, rows: deepest, columns };
}

function decode(chunk: Chunk): Uint8Array {
  const text = atob(chunk.data ?? "");
  const data = new Uint8Array(text.length);
  for (let i = 0; i < text.length; i++) {
    data[i] = text.charCodeAt(i);
  }
  return data;
}

function concat(a: Uint8Array, b: Uint8Array): Uint8Array {
  const both = new Uint8Array(a.length + b.length);
  both.set(a);
  both.set(b, a.length);
  return both;
}

export interface PagerState {
  /** The latest answer about the file. */
  file?: Chunk;
  /** The offsets of what is on the screen. */
  start: number;
  end: number;
  isFollowing: boolean;
  isLoading: boolean;
  error?: ApiError;
}

export class Pager {
  state: PagerState = { start: 0, end: 0, isFollowing: false, isLoading: true };
  private abort = new AbortController();
  private source?: EventStream;
  private timer?: number;
  /** What has been added to the screen by following. */
  private added = { rows: 0, bytes: 0 };
  private resume = () => this.state.isFollowing && this.follow();

  constructor(private screen: Screen, private path: string, private name: string, private onChange: (state: PagerState) => void) {
    document.addEventListener("visibilitychange", this.resume);
  }

  close() {
    document.removeEventListener("visibilitychange", this.resume);
    this.stop();
  }

  private stop() {
    this.source?.close();
    this.abort.abort();
    this.abort = new AbortController();
    clearTimeout(this.timer);
  }

  private update(changes: Partial<PagerState>) {
    this.onChange((this.state = { ...this.state, ...changes }));
  }

  private read(offset: number, limit: number, signal: AbortSignal) {
    return request<Chunk>("GET", withParams(this.path + "/output", { file: this.name, raw: true, offset, limit: Math.max(limit, 4) }), undefined, signal);
  }

  /** Reads at most maxRows that end at an offset, or at the end of the file if it is -1. */
  private async readBefore(end: number, maxRows: number, signal: AbortSignal) {
    let data: Uint8Array = new Uint8Array();
    let file: Chunk | undefined;
    let start = end;
    let size = chunkBytes / 4;
    do {
      const from = start < 0 ? -1 : Math.max(start - size, 0);
      const chunk = await this.read(from, start < 0 ? size : start - from, signal);
      if (file && (chunk.truncated || !chunk.exists)) {
        break;
      }
      file ??= chunk;
      data = concat(start < 0 ? decode(chunk) : decode(chunk).subarray(0, start - from), data);
      start = chunk.offset;
      size = chunkBytes;
    } while (file.exists && start > 0 && data.length < partBytes && measure(data).rows < maxRows / 5);
    const { cuts, rows } = measure(data);
    const cut = start > 0 || rows > maxRows ? cuts.find((c) => rows - c.rows <= maxRows && c.at < data.length) : undefined;
    return { file, start: start + (cut?.at ?? 0), data: data.subarray(cut?.at ?? 0) };
  }

  /** Reads the part that begins at an offset. */
  private async readFrom(start: number, signal: AbortSignal) {
    let file = await this.read(start, chunkBytes, signal);
    start = file.offset;
    let data = decode(file);
    while (file.exists && file.next_offset < file.size_bytes && data.length < partBytes && measure(data).rows < partRows / 5) {
      file = await this.read(file.next_offset, chunkBytes, signal);
      data = file.truncated ? data : concat(data, decode(file));
      if (file.truncated || !file.data) {
        break;
      }
    }
    const { cuts, rows } = measure(data);
    const cut = start + data.length < file.size_bytes || rows > partRows ? cuts.findLast((c) => c.rows <= partRows) : undefined;
    return { file, start, data: data.subarray(0, cut?.at) };
  }

  /** Replaces the screen's content. mark is the length of the data that precedes the line to scroll to. */
  private async show(load: (signal: AbortSignal) => Promise<{ file: Chunk; start: number; data: Uint8Array; mark?: number }>, isEnd = false) {
    this.stop();
    const { signal } = this.abort;
    this.update({ isLoading: true, isFollowing: false });
    try {
      const { file, start, data, mark } = await load(signal);
      await this.screen.clear();
      signal.throwIfAborted();
      this.screen.widen(measure(data).columns);
      await this.screen.write(data.subarray(0, mark));
      signal.throwIfAborted();
      if (mark !== undefined) {
        const line = this.screen.line;
        await this.screen.write(data.subarray(mark));
        signal.throwIfAborted();
        this.screen.reveal(line, mark > 0);
      }
      this.added = { rows: 0, bytes: 0 };
      this.update({ file, start, end: start + data.length, isLoading: false, error: undefined, isFollowing: isEnd && !file.complete });
      this.resume();
    } catch (thrown) {
      if (!signal.aborted) {
        this.update({ isLoading: false, error: thrown as ApiError });
        if (isEnd) {
          this.retry(thrown as ApiError, () => this.showEnd());
        }
      }
    }
  }

  showEnd() {
    return this.show((signal) => this.readBefore(-1, firstRows, signal), true);
  }

  showBefore(offset: number) {
    return this.show((signal) => this.readBefore(offset, partRows, signal));
  }

  showFrom(offset: number) {
    return this.show(async (signal) => ({ ...(await this.readFrom(offset, signal)), mark: 0 }));
  }

  /** Shows the line at an offset, with what precedes and follows it. */
  showAround(offset: number) {
    return this.show(async (signal) => {
      const before = await this.readBefore(offset, 200, signal);
      const after = await this.readFrom(offset, signal);
      return { file: after.file, start: before.start, data: concat(before.data, after.data), mark: before.data.length };
    });
  }

  private retry(error: ApiError | undefined, action: () => void) {
    if (!error || error.isTransient) {
      this.timer = setTimeout(action, retryMs * (0.5 + Math.random()));
    }
  }

  /** Follows the file while the tab is visible, and resumes after any interruption. */
  private follow() {
    this.stop();
    if (document.hidden) {
      return; // browsers allow few connections to one host
    }
    const { next_offset: offset, check } = this.state.file!;
    const source = (this.source = openEvents(withParams(this.path + "/output/follow", { file: this.name, raw: true, offset, check, limit: chunkBytes / 4 })));
    const expectEvent = () => {
      clearTimeout(this.timer);
      this.timer = setTimeout(this.resume, silenceMs);
    };
    source.addEventListener("output", (event) => {
      expectEvent();
      this.append(JSON.parse(event.data));
    });
    source.addEventListener("ping", expectEvent);
    source.addEventListener("renew", this.resume);
    // An EventSource does not say why it failed, but a plain request does.
    source.onerror = async () => {
      this.stop();
      const { signal } = this.abort;
      const error = await this.read(-1, 4, signal).then(() => undefined, (thrown) => thrown as ApiError);
      if (!signal.aborted) {
        this.update({ error });
        this.retry(error, this.resume);
      }
    };
    expectEvent();
  }

  private append(file: Chunk) {
    const data = decode(file);
    const { rows, columns } = measure(data);
    this.added = { rows: this.added.rows + rows, bytes: this.added.bytes + data.length };
    const isFull = this.added.rows > 2 * partRows || this.added.bytes > 4 * partBytes || file.size_bytes - file.next_offset > partBytes;
    if (file.truncated || (isFull && this.screen.isAtBottom)) {
      this.showEnd();
    } else if (isFull) {
      this.stop(); // the user is reading what would be dropped
      this.update({ file, isFollowing: false });
    } else {
      this.screen.widen(columns);
      this.screen.write(data);
      this.update({ file, end: file.next_offset, error: undefined, isFollowing: !file.complete });
      if (file.complete) {
        this.stop();
      }
    }
  }
}
