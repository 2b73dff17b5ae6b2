// The fields that replace a script's options.
import type { ComponentChildren, InputHTMLAttributes } from "preact";
import type { Schemas } from "../../api";
import { describeFree, gpuTypeName } from "../../components/gpus";
import { formatDuration } from "../../format";
import type { Draft, Values } from "./submission";

/** The option of sbatch for each field whose text the server parses. */
const fieldOptions = {
  name: "job-name", partition: "partition", account: "account", node_count: "nodes", cpus_per_task: "cpus-per-task", mem: "mem", time: "time", container_image: "container-image",
};

export function fieldText(values: Values, name: string): string | undefined {
  return values[name]?.trim() || undefined;
}

/** Returns what the fields change. An empty field changes nothing. */
export function readOverrides(values: Values): Schemas["JobOverrides"] {
  const gpus = Number(fieldText(values, "gpus_per_node"));
  return {
    options: Object.entries(fieldOptions).flatMap(([name, option]) => (fieldText(values, name) ? [`--${option}=${fieldText(values, name)}`] : [])),
    gpus_per_node: Number.isSafeInteger(gpus) && gpus >= 0 ? gpus : undefined, // the browser does not submit a form with another value
    gpu_type: fieldText(values, "gpu_type"),
  };
}

type Choice = [value: string, text: string];

/** The children are further fields. */
export function Fields({ choices, draft, children }: { choices: Schemas["SubmitChoices"]; draft: Draft; children?: ComponentChildren }) {
  const partitions = choices.partitions.map((p): Choice => [p.name, p.max_time_seconds ? `${p.name} (up to ${formatDuration(p.max_time_seconds)})` : p.name]);
  const gpuTypes = (choices.gpu_types ?? []).filter((count) => count.type || count.gres !== "gpu");
  return (
    <div class="job-fields">
      <p class="wide small muted">A field replaces every option for its resource. An empty field changes nothing.</p>
      <Field label="Name" wide>
        <Input draft={draft} name="name" />
      </Field>
      <Field label="Partition">
        <Select draft={draft} name="partition" choices={partitions} />
      </Field>
      <Field label="Account">
        <Select draft={draft} name="account" choices={choices.accounts.map((name) => [name, name])} />
      </Field>
      <Field label="Nodes">
        <Input draft={draft} name="node_count" type="number" min={1} />
      </Field>
      <Field label="GPUs per node">
        <Input draft={draft} name="gpus_per_node" type="number" min={0} max={1_000_000} />
      </Field>
      {(gpuTypes.length > 0 || draft.values.gpu_type) && (
        <Field label="GPU type" help={choices.gpu_types?.map((count) => `${gpuTypeName(count)}: ${describeFree(count)}`).join(" · ")} wide>
          <Select draft={draft} name="gpu_type" choices={gpuTypes.map((count) => [count.type ? `${count.gres}:${count.type}` : count.gres, gpuTypeName(count)])} />
        </Field>
      )}
      <Field label="CPUs per task">
        <Input draft={draft} name="cpus_per_task" type="number" min={1} />
      </Field>
      <Field label="Memory per node">
        <Input draft={draft} name="mem" placeholder="Such as 16G" />
      </Field>
      <Field label="Time limit" help="A shorter limit often starts sooner." wide>
        <Input draft={draft} name="time" placeholder="Minutes, H:MM:SS or DAYS-HOURS" />
      </Field>
      {children}
      <Field label="Container image" wide>
        <Input draft={draft} name="container_image" placeholder="Such as ubuntu:24.04" />
      </Field>
    </div>
  );
}

export function Field({ label, help, wide, children }: { label: string; help?: string; wide?: boolean; children: ComponentChildren }) {
  return (
    <label class={wide ? "field wide" : "field"}>
      <span>{label}</span>
      {children}
      {help && <small>{help}</small>}
    </label>
  );
}

type InputProps = { draft: Draft; name: string; type?: "number" } & Pick<InputHTMLAttributes<HTMLInputElement>, "min" | "max" | "placeholder" | "required">;

export function Input({ draft, name, type, ...attributes }: InputProps) {
  const common = { ...attributes, name, value: draft.values[name] ?? "", onInput: (event: Event) => draft.set(name, (event.target as HTMLInputElement).value) };
  return type ? <input type="number" {...common} /> : <input autocapitalize="off" {...common} />;
}

/** A list of choices, or a text field if the server lists none. */
function Select({ draft, name, choices }: { draft: Draft; name: string; choices: Choice[] }) {
  const value = draft.values[name] ?? "";
  if (choices.length === 0) {
    return <Input draft={draft} name={name} />;
  }
  const isListed = !value || choices.some(([choice]) => choice === value); // a draft may be older than the list
  return (
    <select name={name} value={value} onChange={(event) => draft.set(name, event.currentTarget.value)}>
      <option value="">Unchanged</option>
      {!isListed && <option>{value}</option>}
      {choices.map(([choice, text]) => (
        <option value={choice}>{text}</option>
      ))}
    </select>
  );
}
