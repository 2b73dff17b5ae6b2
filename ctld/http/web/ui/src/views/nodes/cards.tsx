// The map of a few nodes: a card for each node, with a square for each GPU.
import { TriangleAlert, X } from "lucide-preact";
import { useResource, withParams, type Schemas } from "../../api";
import { Meter } from "../../components/status";
import { formatPercent, missing, pluralize } from "../../format";
import { formatCelsius, hasProblem, measurement, nodePath, NodeState, stepColor, stepOf, type Coloring, type Metric } from "./scales";

type NodeRow = Schemas["NodeRow"];
type Reading = Schemas["TelemetryGPU"];

const maxLargeCards = 6;

export function NodeCards({ list, coloring }: { list: Schemas["NodeMap"]; coloring: Coloring }) {
  const reporting = list.nodes.filter((n) => n.reporting && n.gpus_total > 0).map((n) => n.name);
  const needsReadings = coloring !== "state" && reporting.length > 0;
  const telemetry = useResource<Schemas["Telemetry"]>(needsReadings ? withParams("/telemetry", { nodes: reporting.sort().join(), by: "gpu" }) : null);
  const byName = new Map(list.nodes.map((n) => [n.name, n]));
  return (
    <div class={list.matched <= maxLargeCards ? "node-groups large" : "node-groups"}>
      {list.groups.map((group) => (
        <section key={group.name} style={{ "--cards": Math.min(group.names.length, 4) }}>
          {(list.grouping !== "name" || list.groups.length > 1) && (
            <h2>
              {group.name} <span class="muted">{pluralize(group.names.length, "node")}</span>
            </h2>
          )}
          <div class="node-cards">
            {group.names.map((name) => (
              <NodeCard key={name} node={byName.get(name)!} coloring={coloring} readings={telemetry.data?.gpus.filter((g) => g.node === name) ?? []} />
            ))}
          </div>
        </section>
      ))}
    </div>
  );
}

function NodeCard({ node, coloring, readings }: { node: NodeRow; coloring: Coloring; readings: Reading[] }) {
  const problemTone = node.state === "down" ? "tone-bad" : "tone-warn";
  return (
    <a class={hasProblem(node.state, node.condition_count) ? `node-card problem ${problemTone}` : "node-card"} href={nodePath(node.name)}>
      <div class="row">
        <strong>{node.name}</strong>
        <span class="spacer" />
        <NodeState node={node} />
      </div>
      {node.gpus_total === 0 ? (
        <Meter label="Allocated CPUs" total={node.cpus_total} parts={[[node.cpus_allocated, "accent"]]} />
      ) : coloring === "state" ? (
        <GPUStates node={node} />
      ) : (
        <GPUReadings node={node} metric={coloring} readings={readings} />
      )}
      <dl>
        <Figure name="Jobs" value={String(node.job_count)} />
        {node.gpus_total > 0 && <Figure name="GPUs" value={`${node.gpus_allocated}/${node.gpus_total}`} />}
        <Figure name="CPUs" value={`${node.cpus_allocated}/${node.cpus_total}`} />
        <Figure name="Utilization" value={formatPercent(node.utilization_percent)} />
        {node.gpus_total > 0 && <Figure name="Hottest" value={formatCelsius(node.temperature_celsius)} />}
      </dl>
      {node.reason && (
        <p class={`node-reason ${problemTone}`}>
          <TriangleAlert size={14} />
          <span>{node.reason}</span>
        </p>
      )}
    </a>
  );
}

function Figure({ name, value }: { name: string; value: string }) {
  return (
    <div>
      <dt>{name}</dt>
      <dd>{value}</dd>
    </div>
  );
}

function GPUStates({ node }: { node: NodeRow }) {
  return (
    <div class="gpu-squares" aria-hidden="true">
      {node.gpu_marks.map(({ use, faulty }, index) => (
        <span class={faulty ? `${use} faulty` : use} title={`GPU ${index}: ${use.replaceAll("_", " ")}${faulty ? ", faulty" : ""}`}>
          {faulty ? <X size={15} /> : index}
        </span>
      ))}
    </div>
  );
}

function GPUReadings({ node, metric, readings }: { node: NodeRow; metric: Metric; readings: Reading[] }) {
  const values = readings.length > 0 ? readings.map((g) => measurement(metric, g)) : node.gpu_states.map(() => undefined);
  return (
    <div class="gpu-squares">
      {values.map((value) => {
        const step = stepOf(metric, value);
        return (
          <span class={`step-${step}`} style={step > 0 ? { background: `var(${stepColor(metric, step)})` } : undefined}>
            {value ?? missing}
            {step > 0 && <small>{metric === "utilization" ? "%" : "°"}</small>}
          </span>
        );
      })}
    </div>
  );
}
