// Creating and deleting maintenance reservations.
import { Wrench } from "lucide-preact";
import { send, type Schemas } from "../../api";
import { Action } from "../../components/actions";
import { NodesField } from "../nodes/actions";

export function PlanMaintenance({ nodes }: { nodes?: string }) {
  const create = async (form: FormData) => {
    const name = String(form.get("name"));
    await send("POST", "/reservations", {
      name,
      nodes: String(form.get("nodes")).trim(),
      start_time: new Date(String(form.get("start"))).toISOString(),
      duration_seconds: 60 * Number(form.get("minutes")),
      ignore_jobs: form.has("ignore_jobs"),
    } satisfies Schemas["MaintenanceRequest"]);
    return `Reserved the nodes for ${name}.`;
  };
  const body = (
    <>
      <p>A job starts on these nodes only if it will end before the maintenance begins. Enter ALL for the whole cluster.</p>
      <label class="field">
        <span>Name</span>
        <input name="name" required autocomplete="off" placeholder="firmware-update" />
      </label>
      <NodesField nodes={nodes} />
      <label class="field">
        <span>Start</span>
        <input name="start" type="datetime-local" required />
        <small>In your browser's time zone.</small>
      </label>
      <label class="field">
        <span>Duration in minutes</span>
        <input name="minutes" type="number" min={1} required defaultValue="120" />
      </label>
      <label>
        <input name="ignore_jobs" type="checkbox" /> Even if running jobs may not have ended by then. They keep running.
      </label>
    </>
  );
  return (
    <Action run={create} confirm={{ title: "Plan maintenance", body, button: "Reserve nodes" }}>
      <Wrench size={15} />
      Plan maintenance
    </Action>
  );
}

export function DeleteReservation({ name }: { name: string }) {
  const remove = async () => {
    await send("DELETE", `/reservations/${encodeURIComponent(name)}`);
    return `Deleted the reservation ${name}.`;
  };
  return (
    <Action danger run={remove} confirm={{ title: `Delete ${name}?`, body: <p>Other jobs can then use its nodes.</p>, button: "Delete reservation" }}>
      Delete
    </Action>
  );
}
