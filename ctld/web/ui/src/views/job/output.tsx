// The output of a job's batch script, followed through server-sent events.
import { ArrowDown, FileClock, FileX } from "lucide-preact";
import { useEffect, useLayoutEffect, useRef, useState } from "preact/hooks";
import { request, withParams, type ApiError, type Schemas } from "../../api";
import { Card, Segmented } from "../../components/layout";
import { Empty, Load } from "../../components/states";
import { Badge } from "../../components/status";
import { useQuery } from "../../query";
import { emptyScreen, screenText, write, type Screen } from "./terminal";

type Chunk = Schemas["JobOutput"];

const retryMs = 3000;
/** The server sends an event every few seconds. A longer silence means that its host is gone. */
const silenceMs = 30_000;
/** A viewer that is further behind skips to the end of the file. */
const maxLagBytes = 2 << 20;

interface Output {
  screen: Screen;
  /** The latest chunk. */
  file?: Chunk;
  error?: ApiError;
}

function append({ screen, file }: Output, chunk: Chunk): Output {
  if (file && chunk.path === file.path && chunk.offset === file.next_offset) {
    return { screen: write(screen, chunk.text), file: chunk };
  }
  const isPartial = chunk.offset > 0;
  const firstLineEnd = chunk.text.slice(0, -1).indexOf("\n");
  return { screen: write({ ...emptyScreen, isPartial }, isPartial ? chunk.text.slice(firstLineEnd + 1) : chunk.text), file: chunk };
}

/** Follows an output file while the tab is visible, and resumes after any interruption. */
function useOutput(path: string, stream: string) {
  const [output, setOutput] = useState<Output>({ screen: emptyScreen });
  const reload = useRef(() => {});
  useEffect(() => {
    let source: EventSource | undefined;
    let timer: number | undefined;
    let offset: number | undefined;
    let abort = new AbortController();

    const close = () => {
      source?.close();
      abort.abort();
      clearTimeout(timer);
    };
    const openAfter = (ms: number) => {
      clearTimeout(timer);
      timer = setTimeout(open, ms);
    };
    // An EventSource does not say why it failed, but a plain request does.
    const diagnose = async () => {
      close();
      const { signal } = (abort = new AbortController());
      const error = await request("GET", withParams(path + "/output", { stream, limit: 4 }), undefined, signal).then(
        () => undefined,
        (thrown) => thrown as ApiError,
      );
      if (signal.aborted) {
        return;
      }
      setOutput((old) => ({ ...old, error }));
      if (!error || error.status === 0 || error.status === 429 || error.status >= 500) {
        openAfter(retryMs * (0.5 + Math.random()));
      }
    };
    const receive = (event: MessageEvent<string>) => {
      const chunk: Chunk = JSON.parse(event.data);
      setOutput((old) => append(old, chunk));
      offset = chunk.next_offset;
      openAfter(silenceMs);
      if (chunk.complete) {
        close();
      } else if (chunk.size - offset > maxLagBytes) {
        offset = undefined;
        open();
      }
    };
    const open = () => {
      close();
      if (document.hidden) {
        return; // browsers allow few connections to one host
      }
      source = new EventSource("/api/v1" + withParams(path + "/output/follow", { stream, offset }));
      source.addEventListener("output", receive);
      source.addEventListener("ping", () => openAfter(silenceMs));
      source.addEventListener("renew", open);
      source.onerror = diagnose;
      openAfter(silenceMs);
    };
    reload.current = open;
    open();
    document.addEventListener("visibilitychange", open);
    return () => {
      document.removeEventListener("visibilitychange", open);
      close();
    };
  }, [path, stream]);
  return { ...output, reload: () => reload.current() };
}

export function OutputCard({ path, page }: { path: string; page: Schemas["JobPage"] }) {
  const [query, setQuery] = useQuery();
  const { stdout, stderr } = page.request;
  const hasErrorFile = !!stderr && stderr !== stdout;
  const stream = hasErrorFile && query.stream === "stderr" ? "stderr" : "stdout";
  const actions = hasErrorFile && (
    <Segmented label="Stream" value={stream} options={[["stdout", "stdout"], ["stderr", "stderr"]]} onChange={(value) => setQuery({ stream: value === "stderr" ? value : undefined })} />
  );
  // A new attempt may have truncated the file, so the viewer starts over.
  const key = `${stream} ${page.summary.restarts} ${page.summary.start_time}`;
  return (
    <Card title="Output" actions={actions} flush>
      <Viewer key={key} path={path} stream={stream} hasEnded={!!page.summary.end_time} />
    </Card>
  );
}

function Viewer({ path, stream, hasEnded }: { path: string; stream: string; hasEnded: boolean }) {
  const { screen, file, error, reload } = useOutput(path, stream);
  if (!file && error?.status === 409) {
    return <Empty icon={FileX} title={error.message} />;
  }
  return (
    <Load resource={{ data: file, error, reload, stale: false }}>
      {({ exists, size, complete, path }) => {
        if (size === 0) {
          const title = hasEnded ? (exists ? "The job wrote no output" : "The output file does not exist") : "No output yet";
          return (
            <Empty icon={hasEnded ? FileX : FileClock} title={title}>
              <span class="mono output-path">{path}</span>
            </Empty>
          );
        }
        return <Log screen={screen} path={path} isLive={!complete} error={error} />;
      }}
    </Load>
  );
}

/** Keeps the end of the output in view. While the user has scrolled up, the text does not change. */
function Log({ screen, path, isLive, error }: { screen: Screen; path: string; isLive: boolean; error?: ApiError }) {
  const log = useRef<HTMLPreElement>(null);
  const [frozen, setFrozen] = useState<Screen>();
  useLayoutEffect(() => {
    if (!frozen) {
      log.current!.scrollTop = log.current!.scrollHeight;
    }
  }, [screen, frozen]);
  const onScroll = () => {
    const { scrollTop, scrollHeight, clientHeight } = log.current!;
    const isAtEnd = scrollHeight - scrollTop - clientHeight < 12;
    setFrozen((old) => (isAtEnd ? undefined : (old ?? screen)));
  };
  const shown = frozen ?? screen;
  return (
    <div class="output">
      <pre ref={log} tabIndex={0} role="log" aria-live="off" aria-label="Job output" onScroll={onScroll}>
        {shown.isPartial && <span class="muted">{"Earlier output is not shown.\n"}</span>}
        {screenText(shown)}
      </pre>
      <footer class="row small">
        <span class="muted mono output-path">{error?.message ?? path}</span>
        <span class="spacer" />
        {frozen && (
          <button class="quiet" onClick={() => setFrozen(undefined)}>
            <ArrowDown size={14} />
            Jump to the end
          </button>
        )}
        {isLive && <Badge tone={error ? "bad" : frozen ? "warn" : "ok"}>{error ? "Interrupted" : frozen ? "Paused" : "Following"}</Badge>}
      </footer>
    </div>
  );
}
