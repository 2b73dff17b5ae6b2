// Where the user gets messages about her jobs, as with muster notify.
import { BellOff, Pencil, Send, Trash2 } from "lucide-preact";
import { useState } from "preact/hooks";
import { send, useResource, type Schemas } from "../../api";
import { Action } from "../../components/actions";
import { Card, Facts, Page } from "../../components/layout";
import { Empty, Load, Notice } from "../../components/states";
import { Time } from "../../components/status";
import { formatDuration, pluralize } from "../../format";

type Destination = Schemas["Destination"];

const kinds: Record<string, { label: string; address: string }> = {
  mail: { label: "Mail", address: "Leave it empty for your usual address." },
  slack: { label: "Slack", address: "The URL of an incoming webhook." },
  teams: { label: "Teams", address: "The URL of a workflow that starts with a Teams webhook request." },
  ntfy: { label: "ntfy", address: "The URL of a topic." },
};

const offeredKinds = (d: Destination) => Object.keys(kinds).filter((kind) => (kind === "mail" ? d.has_mail : d.webhook_hosts.length > 0));

export function MessagesView() {
  const resource = useResource<Destination>("/destination");
  const destination = resource.data;
  const actions = destination && (
    <>
      {destination.kind !== "none" && <Test />}
      {offeredKinds(destination).length > 0 && <Choose destination={destination} />}
      {destination.kind !== "none" && <Delete />}
    </>
  );
  return (
    <Page title="Messages" subtitle="Muster tells you when a job fails, a long job or a pipeline ends, a budget runs low, or your GPUs are idle." actions={actions}>
      <Card>
        <Load resource={resource}>{(data) => (data.kind === "none" ? <NoDestination destination={data} /> : <Status destination={data} />)}</Load>
      </Card>
    </Page>
  );
}

function NoDestination({ destination }: { destination: Destination }) {
  return (
    <Empty icon={BellOff} title="You have no destination">
      {offeredKinds(destination).length === 0 && "This cluster has no mail program and allows no webhooks. An administrator can set user_webhook_hosts in [notify]."}
    </Empty>
  );
}

function Status({ destination: d }: { destination: Destination }) {
  const isFailing = d.failure && (!d.sent_time || d.sent_time < d.failure_time!);
  return (
    <div class="stack">
      {d.problem && <Notice tone="bad">No message can be sent: {d.problem}</Notice>}
      {isFailing && <Notice tone="warn">The latest delivery failed <Time at={d.failure_time} relative />: {d.failure}</Notice>}
      <Facts
        items={[
          ["Destination", [kinds[d.kind].label, d.place].filter(Boolean).join(", ")],
          ["A job is long after", d.longer_than_seconds !== undefined && formatDuration(d.longer_than_seconds)],
          ["Last delivered", d.sent_time ? <Time at={d.sent_time} /> : "Never"],
          ["Waiting", d.queued > 0 && pluralize(d.queued, "message")],
        ]}
      />
    </div>
  );
}

function Test() {
  const test = async () => {
    await send("POST", "/destination/test");
    return "A test message is on its way. This page shows its outcome.";
  };
  return (
    <Action run={test}>
      <Send size={15} /> Send a test
    </Action>
  );
}

function Choose({ destination }: { destination: Destination }) {
  const save = async (form: FormData) => {
    const settings = { kind: String(form.get("kind")), address: String(form.get("address")).trim(), longer_than_seconds: Math.round(60 * Number(form.get("minutes"))) };
    await send("PUT", "/destination", settings satisfies Schemas["DestinationSettings"]);
    return "The destination was saved.";
  };
  return (
    <Action run={save} confirm={{ title: "Choose a destination", body: <Settings destination={destination} />, button: "Save destination" }}>
      <Pencil size={15} /> {destination.kind === "none" ? "Choose a destination" : "Change"}
    </Action>
  );
}

function Settings({ destination }: { destination: Destination }) {
  const offered = offeredKinds(destination);
  const [kind, setKind] = useState(offered.includes(destination.kind) ? destination.kind : offered[0]);
  const isMail = kind === "mail";
  return (
    <>
      <p>Messages can quote a job's output, so choose a channel whose readers may see that. {destination.kind !== "none" && "This replaces your current destination."}</p>
      <label class="field">
        <span>Kind</span>
        <select name="kind" value={kind} onChange={(event) => setKind(event.currentTarget.value)}>
          {offered.map((name) => (
            <option value={name}>{kinds[name].label}</option>
          ))}
        </select>
      </label>
      <label class="field">
        <span>Address</span>
        <input key={isMail} name="address" required={!isMail} autocomplete="off" defaultValue={isMail && destination.kind === "mail" ? destination.place : ""} />
        <small>
          {kinds[kind].address} {!isMail && `It is never shown again, and must be on ${new Intl.ListFormat("en-US", { type: "disjunction" }).format(destination.webhook_hosts)}.`}
        </small>
      </label>
      <label class="field">
        <span>Minutes after which a job is long</span>
        <input name="minutes" type="number" min={0} step="any" required defaultValue={(destination.longer_than_seconds ?? 600) / 60} />
      </label>
    </>
  );
}

function Delete() {
  const remove = async () => {
    await send("DELETE", "/destination");
    return "The destination was deleted.";
  };
  return (
    <Action danger run={remove} confirm={{ title: "Delete your destination?", body: <p>You get no further messages there. Mail that a job asks for with --mail-type is not affected.</p>, button: "Delete destination" }}>
      <Trash2 size={15} /> Delete
    </Action>
  );
}
