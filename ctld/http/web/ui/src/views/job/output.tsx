// The output files of a job, shown as a terminal would show them.
import "@xterm/xterm/css/xterm.css";

import { FileClock, FileX, Maximize2, Minimize2 } from "lucide-preact";
import type { ComponentChildren } from "preact";
import { useEffect, useRef, useState } from "preact/hooks";
import { ApiError, request, useResource, withParams, type Schemas } from "../../api";
import { DownloadButton } from "../../components/actions";
import { Card, Segmented } from "../../components/layout";
import { Empty, Load } from "../../components/states";
import { Badge } from "../../components/status";
import { formatBytes, formatCount, humanize } from "../../format";
import { useQuery } from "../../query";
import { Pager, scrollback, type PagerState } from "./pager";

type Files = Schemas["JobOutputFileList"];

const filesPerPage = 100;
/** With more files, the choice is a drop-down list. */
const maxFileButtons = 4;
const listRefreshMs = 10_000;

export function OutputCard({ path, job }: { path: string; job: Schemas["Job"] }) {
  const [query, setQuery] = useQuery();
  // The cursors that have led to the current page of files.
  const [cursors, setCursors] = useState<string[]>([]);
  const files = useResource<Files>(withParams(path + "/output/files", { cursor: cursors.at(-1) }), { refresh: "never" });
  const { state, restarts, end_time } = job;
  useEffect(() => void import("./xterm").catch(() => {}), []); // while the list loads; usePager reports a failure
  const isComplete = files.data?.complete;
  // Each list costs a process on a node, so it is not fetched again after every change in the cluster.
  useEffect(() => {
    if (isComplete) {
      return;
    }
    const timer = setInterval(() => document.hidden || files.reload(), listRefreshMs);
    return () => clearInterval(timer);
  }, [isComplete]);
  useEffect(() => void (files.data && files.reload()), [state, restarts, job.step_count]);

  // The viewer stays on a file with content, even if the default changes.
  const settled = useRef<string | undefined>(undefined);
  const list = files.data;
  if (list?.items.some((file) => file.name === list.default && file.size_bytes > 0)) {
    settled.current ??= list.default;
  }
  const name = query.file ?? settled.current ?? list?.default;
  const chooser = list && name && list.total > 1 && <FileChooser list={list} name={name} cursors={cursors} onMove={(to) => files.stale || setCursors(to)} onChoose={(file) => setQuery({ file })} />;
  return (
    <Card title="Output" flush>
      <Load resource={files}>
        {() => (name ? <Viewer key={`${name} ${restarts}`} path={path} name={name} hasEnded={!!end_time} chooser={chooser} /> : <Empty icon={FileClock} title="No output yet" />)}
      </Load>
    </Card>
  );
}

function FileChooser({ list, name, cursors, onMove, onChoose }: { list: Files; name: string; cursors: string[]; onMove(cursors: string[]): void; onChoose(name: string): void }) {
  const describe = (file: Schemas["JobOutputFile"]) => {
    const size = file.status === "ok" ? formatBytes(file.size_bytes) : humanize(file.status).toLowerCase();
    return `${file.name}: ${file.path.slice(file.path.lastIndexOf("/") + 1)} (${size})`;
  };
  if (list.total <= maxFileButtons) {
    return <Segmented label="File" value={name} options={list.items.map((file) => [file.name, describe(file)])} onChange={onChoose} />;
  }
  const skip = cursors.length * filesPerPage;
  return (
    <>
      <select aria-label="File" value={name} onChange={(event) => onChoose(event.currentTarget.value)}>
        {!list.items.some((file) => file.name === name) && <option>{name}</option>}
        {list.items.map((file) => (
          <option value={file.name}>{describe(file)}</option>
        ))}
      </select>
      <span class="small muted">{list.total > filesPerPage && `${formatCount(skip + 1)}–${formatCount(skip + list.items.length)} of `}{formatCount(list.total)} files</span>
      {skip > 0 && <button onClick={() => onMove(cursors.slice(0, -1))}>Previous files</button>}
      {list.next_cursor && <button onClick={() => onMove([...cursors, list.next_cursor!])}>More files</button>}
    </>
  );
}

/** Loads xterm.js, and shows the end of a file in the element of the returned ref. */
function usePager(path: string, name: string) {
  const element = useRef<HTMLDivElement>(null);
  const pager = useRef<Pager | undefined>(undefined);
  const [state, setState] = useState<PagerState>({ start: 0, end: 0, isFollowing: false, isLoading: true });
  useEffect(() => {
    const closed = new AbortController();
    import("./xterm").then(
      ({ Screen }) => {
        if (closed.signal.aborted) {
          return;
        }
        const screen = new Screen(element.current!, scrollback);
        const theme = new MutationObserver(() => screen.applyTheme());
        theme.observe(document.documentElement, { attributes: true });
        pager.current = new Pager(screen, path, name, setState);
        pager.current.showEnd();
        closed.signal.onabort = () => {
          theme.disconnect();
          pager.current!.close();
          screen.dispose();
        };
      },
      () => setState({ ...state, isLoading: false, error: new ApiError(0, "The viewer could not be loaded.", "Reload the page.") }),
    );
    return () => closed.abort();
  }, []);
  return { element, pager: pager.current, ...state };
}

function Viewer({ path, name, hasEnded, chooser }: { path: string; name: string; hasEnded: boolean; chooser: ComponentChildren }) {
  const { element, pager, file, start, end, isFollowing, isLoading, error } = usePager(path, name);
  const [isExpanded, setExpanded] = useState(false);
  const isBlank = !file || (end === 0 && file.size_bytes === 0);
  const hasLater = !!file && end < file.size_bytes && !isFollowing;
  const isPartial = start > 0 || hasLater;
  const Icon = isExpanded ? Minimize2 : Maximize2;
  return (
    <div class={isExpanded && !isBlank ? "output expanded" : "output"} aria-busy={isLoading} onKeyDown={(event) => event.key === "Escape" && setExpanded(false)}>
      {chooser && <div class="output-bar row">{chooser}</div>}
      {isBlank ? (
        <Placeholder file={file} error={error} hasEnded={hasEnded} onRetry={() => pager?.showEnd()} />
      ) : (
        <Search path={path} name={name} onChoose={(offset) => pager!.showAround(offset)}>
          <DownloadButton path={withParams(path + "/output/download", { file: name })}>Download</DownloadButton>
          <button type="button" onClick={() => setExpanded(!isExpanded)}>
            <Icon size={15} /> {isExpanded ? "Restore" : "Full height"}
          </button>
        </Search>
      )}
      {/* xterm.js can measure only what is laid out, so a blank screen is flattened rather than hidden. */}
      <div key="screen" class="output-screen" style={isBlank ? { height: 0, padding: "0 0 0 16px", visibility: "hidden" } : undefined}>
        <div ref={element} />
      </div>
      {!isBlank && (
        <footer class="row small">
          <span class="muted mono output-path">{error?.message ?? (file.exists ? file.path : `${file.path} has been deleted`)}</span>
          <span class="spacer" />
          {isPartial && <span class="muted">Bytes {formatCount(start)}–{formatCount(end)} of {formatBytes(file.size_bytes)}</span>}
          {isPartial && <button class="quiet" disabled={start === 0} onClick={() => pager!.showFrom(0)}>Start</button>}
          {isPartial && <button class="quiet" disabled={start === 0} onClick={() => pager!.showBefore(start)}>Earlier</button>}
          {isPartial && <button class="quiet" disabled={!hasLater} onClick={() => pager!.showFrom(end)}>Later</button>}
          {(isPartial || !(isFollowing || hasEnded)) && <button class="quiet" onClick={() => pager!.showEnd()}>End</button>}
          {(isFollowing || !hasEnded) && <Badge tone={error ? "bad" : isFollowing ? "ok" : "warn"}>{error ? "Interrupted" : isFollowing ? "Following" : "Paused"}</Badge>}
        </footer>
      )}
    </div>
  );
}

function Placeholder({ file, error, hasEnded, onRetry }: { file?: Schemas["JobOutput"]; error?: ApiError; hasEnded: boolean; onRetry(): void }) {
  if (!file && error?.status === 409) {
    return <Empty icon={FileX} title={error.message} />;
  }
  return (
    <Load resource={{ data: file, error, reload: onRetry, stale: false }}>
      {({ exists, path }) => (
        <Empty icon={hasEnded ? FileX : FileClock} title={hasEnded ? (exists ? "The job wrote nothing to this file" : "The output file does not exist") : "No output yet"}>
          <span class="mono output-path">{path}</span>
        </Empty>
      )}
    </Load>
  );
}

/** A search pauses after this many matches or requests, until the user asks for more. */
const matchesPerSearch = 100;
const requestsPerSearch = 30;

interface Found {
  text: string;
  matches: Schemas["JobOutputMatch"][];
  /** Where the search continues. */
  cursor?: string;
  isRunning: boolean;
  error?: ApiError;
}

/** Searches the whole file on its node. The children follow the search field. */
function Search({ path, name, onChoose, children }: { path: string; name: string; onChoose(offset: number): void; children: ComponentChildren }) {
  const [found, setFound] = useState<Found>();
  const abort = useRef<AbortController | undefined>(undefined);
  useEffect(() => () => abort.current?.abort(), []);
  const search = async (text: string, earlier?: Found) => {
    abort.current?.abort();
    const { signal } = (abort.current = new AbortController());
    let result: Found = { text, matches: earlier?.matches ?? [], cursor: earlier?.cursor, isRunning: true };
    const enough = result.matches.length + matchesPerSearch;
    setFound(text ? result : undefined);
    for (let requests = 1; text && result.isRunning; requests++) {
      try {
        const part = await request<Schemas["JobOutputMatchList"]>("GET", withParams(path + "/output/search", { file: name, q: text, cursor: result.cursor }), undefined, signal);
        const matches = [...result.matches, ...part.items];
        result = { text, matches, cursor: part.next_cursor, isRunning: !!part.next_cursor && matches.length < enough && requests < requestsPerSearch };
      } catch (thrown) {
        result = { ...result, isRunning: false, error: thrown as ApiError };
      }
      if (signal.aborted) {
        return;
      }
      setFound(result);
    }
  };
  const submit = (event: SubmitEvent) => {
    event.preventDefault();
    search(new FormData(event.target as HTMLFormElement).get("search") as string);
  };
  const isDone = found && !found.isRunning && !found.cursor && !found.error;
  return (
    <div>
      <form class="output-bar row" onSubmit={submit}>
        <input type="search" name="search" maxLength={128} placeholder="Search the whole file" aria-label="Search the whole file" onInput={(event) => event.currentTarget.value || search("")} />
        <span class="small muted" role="status">
          {found && (found.error?.message ?? `${formatCount(found.matches.length)} found${isDone ? "" : " so far"}`)}
        </span>
        {found && !isDone && !found.isRunning && <button type="button" onClick={() => search(found.text, found)}>Search further</button>}
        <span class="spacer" />
        {children}
      </form>
      {found && found.matches.length > 0 && (
        <ul class="output-matches" aria-label="Matches">
          {found.matches.map((match) => (
            <li key={match.offset}>
              <button class="mono" title={match.text} onClick={() => onChoose(match.offset)}>{match.text}</button>
            </li>
          ))}
        </ul>
      )}
    </div>
  );
}
