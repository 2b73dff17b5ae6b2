import { NotebookPen } from "lucide-preact";
import { useResource, withParams, type Schemas } from "../../api";
import { Page } from "../../components/layout";
import { Load } from "../../components/states";
import { useQuery } from "../../query";
import { Attention } from "./attention";
import { ControllerNotice, Controllers } from "./controllers";
import { Events } from "./events";
import { GPUTypes } from "./gpus";
import { OwnJobs, Partitions, Queue } from "./jobs";
import { Headlines, LoadChart, parseRange, rangeSeconds } from "./load";
import { Health, NodeStates } from "./nodes";
import "./overview.css";

export function OverviewView() {
  const [query] = useQuery();
  const resource = query.resource === "cpu" ? "cpu" : undefined;
  const overview = useResource<Schemas["Overview"]>(withParams("/ui/overview", { history_seconds: rangeSeconds[parseRange(query.range)], resource, all_events: query.events === "all" }));
  // A separate request, because it must succeed when the cluster has no leader.
  const controllers = useResource<Schemas["ControllerList"]>("/controllers", { isHidden: true }); // it is not shown after a failure
  const status = controllers.error ? undefined : controllers.data;
  const actions = (
    <>
      {status && <Controllers status={status} />}
      <a class="button" href="/jobs/new?template=jupyter">
        <NotebookPen size={16} /> Notebook or editor
      </a>
    </>
  );
  return (
    <Page title="Overview" actions={actions}>
      {status && <ControllerNotice status={status} />}
      <Load resource={overview}>{(data) => <Dashboard overview={data} />}</Load>
    </Page>
  );
}

function Dashboard({ overview }: { overview: Schemas["Overview"] }) {
  const { load, history, nodes, queue, partitions } = overview;
  return (
    <>
      <Attention attention={overview.attention} />
      <Headlines overview={overview} />
      {load?.gpu_types && <GPUTypes counts={load.gpu_types} kept={overview.kept_gpus} />}
      <div class="overview-grid">
        {load && history && <LoadChart load={load} history={history} now={overview.time} />}
        <Queue queue={queue} />
      </div>
      <div class="overview-grid">
        <div class="stack">
          <OwnJobs own={overview.own_jobs} />
          {partitions.length > 0 && <Partitions partitions={partitions} />}
        </div>
        {nodes && (
          <div class="stack">
            <Health nodes={nodes} />
            <NodeStates nodes={nodes} />
          </div>
        )}
      </div>
      <Events events={overview.events} hasMore={overview.has_more_events} />
    </>
  );
}
