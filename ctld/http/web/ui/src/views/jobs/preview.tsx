// The request that a form would submit, as the server reads it.
import { useEffect, useState } from "preact/hooks";
import { request, type ApiError, type Schemas } from "../../api";
import { Card, Facts } from "../../components/layout";
import { Loading, Notice } from "../../components/states";
import { formatBytes, formatCount, formatDuration, pluralize } from "../../format";

type Preview = Schemas["SubmitPreview"];
type Component = Schemas["RequestPreview"];

const debounceMs = 300;
const retryMs = 3_000;

/** Posts body to path whenever the user pauses. */
export function PreviewCard({ path, body }: { path: string; body: Schemas["JobSubmission"] | Schemas["JobRerun"] }) {
  const input = JSON.stringify(body);
  const [answer, setAnswer] = useState<{ input: string; preview?: Preview; error?: ApiError }>();
  useEffect(() => {
    const abort = new AbortController();
    const load = async () => {
      const outcome = await request<Preview>("POST", path, body, abort.signal).then(
        (preview) => ({ preview, error: undefined }),
        (error: ApiError) => ({ error }),
      );
      if (abort.signal.aborted) {
        return;
      }
      setAnswer({ input, ...outcome });
      if (outcome.error?.isTransient) {
        timer = setTimeout(load, retryMs);
      }
    };
    let timer = setTimeout(load, answer ? debounceMs : 0);
    return () => {
      abort.abort();
      clearTimeout(timer);
    };
  }, [path, input]);

  const isOutdated = answer?.input !== input;
  const { preview, error } = answer ?? {};
  return (
    <Card title="Resulting request" actions={answer && isOutdated && <span class="small muted">Updating…</span>}>
      <div class="stack job-preview" aria-busy={isOutdated}>
        {!answer && <Loading />}
        {error && <Notice tone="warn">The request cannot be shown. {error.message}</Notice>}
        {preview?.problem && <Notice tone="bad">{preview.problem}</Notice>}
        {preview?.components.map((component, i) => (
          <div>
            {preview.components.length > 1 && <h3>Component {i}</h3>}
            <Request component={component} />
          </div>
        ))}
        {preview?.warnings.map((warning) => <Notice tone="warn">{warning}</Notice>)}
      </div>
    </Card>
  );
}

function Request({ component: c }: { component: Component }) {
  const unset = <span class="muted">Default</span>;
  const join = (...parts: (string | number | undefined)[]) => parts.filter(Boolean).join(", ");
  const nodes = c.min_nodes && formatCount(c.min_nodes) + (c.max_nodes && c.max_nodes > c.min_nodes ? `–${formatCount(c.max_nodes)}` : "");
  const devices = c.gres.map(({ name, type, count, per }) => {
    const amount = pluralize(count, [type, name === "gpu" ? "GPU" : name].filter(Boolean).join(" "));
    return per === "job" ? `${amount} in total` : `${amount} per ${per}`;
  });
  return (
    <Facts
      items={[
        ["Name", c.name],
        ["Array", c.array],
        ["Partition", c.partitions?.join(", ") ?? unset],
        ["Account", c.account ?? unset],
        ["Nodes", nodes || <span class="muted">As many as needed</span>],
        ["Tasks", join(c.tasks && formatCount(c.tasks), c.tasks_per_node && `${c.tasks_per_node} per node`)],
        ["GPUs", join(...devices) || <span class="muted">None</span>],
        ["CPUs", join(c.cpus_per_task && `${c.cpus_per_task} per task`, c.cpus_per_gpu && `${c.cpus_per_gpu} per GPU`) || unset],
        ["Memory", !c.memory_per ? unset : c.memory_bytes ? `${formatBytes(c.memory_bytes)} per ${c.memory_per}` : "All of each node's"],
        ["Time limit", c.unlimited ? "None" : c.time_limit_seconds ? formatDuration(c.time_limit_seconds) : unset],
        ["Directory", <span class="mono">{c.working_directory}</span>],
        ["Container", c.container_image && <span class="mono">{c.container_image}</span>],
      ]}
    />
  );
}
