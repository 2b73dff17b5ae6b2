// The controls that narrow down the Jobs view. They keep their state in the URL.
import { Search, UserRound, X } from "lucide-preact";
import { useEffect, useRef, useState } from "preact/hooks";
import type { Schemas } from "../../api";
import { formatCount, formatTime, humanize } from "../../format";
import { useSession } from "../../session";
import { addSeconds, currentMinute, parseTime, type Timestamp } from "../../time";

export type ChangeQuery = (changes: Record<string, string | undefined>) => void;

interface FilterProps {
  query: Record<string, string | undefined>;
  onChange: ChangeQuery;
}

const chipNames = ["user", "account", "partition", "node", "reason", "array", "since", "until"];

/** The change that removes every filter except the state. */
export const clearedFilters = Object.fromEntries([...chipNames, "q", "mine", "idle", "period"].map((name) => [name, undefined]));

const periods = [
  { name: "1h", label: "Last hour", minutes: 60 },
  { name: "24h", label: "Last 24 hours", minutes: 24 * 60 },
  { name: "7d", label: "Last 7 days", minutes: 7 * 24 * 60 },
  { name: "30d", label: "Last 30 days", minutes: 30 * 24 * 60 },
];

/** Returns when a named period began, rounded to a minute so that browsers share the server's cache. */
export function periodStart(name?: string): Timestamp | undefined {
  const period = periods.find((p) => p.name === name);
  return period && addSeconds(currentMinute(), -60 * period.minutes);
}

export function FilterBar({ query, onChange }: FilterProps) {
  // The address names the user, so that a colleague who opens it sees the same jobs.
  const { user } = useSession();
  const isMine = query.user === user || query.mine === "true";
  return (
    <div class="row job-filters">
      <SearchBox text={query.q ?? ""} onSearch={(q) => onChange({ q })} />
      <button class="job-toggle" aria-pressed={isMine} onClick={() => onChange({ user: isMine ? undefined : user, mine: undefined })}>
        <UserRound size={15} /> Mine
      </button>
      <button class="job-toggle" aria-pressed={query.idle === "true"} onClick={() => onChange(query.idle ? { idle: undefined, sort: undefined } : { idle: "true", sort: "-idle" })}>
        Idle GPUs
      </button>
      <select aria-label="Period" value={query.period ?? ""} onChange={(event) => onChange({ period: event.currentTarget.value, since: undefined, until: undefined })}>
        <option value="">Any time</option>
        {periods.map(({ name, label }) => (
          <option value={name}>{label}</option>
        ))}
      </select>
    </div>
  );
}

const debounceMs = 200;

function SearchBox({ text, onSearch }: { text: string; onSearch(text: string): void }) {
  // The draft holds typed text that has not reached the URL yet.
  const [draft, setDraft] = useState<string>();
  const search = useRef(onSearch);
  search.current = onSearch;

  useEffect(() => {
    if (draft === undefined) {
      return;
    }
    if (draft === text) {
      setDraft(undefined);
      return;
    }
    const timer = setTimeout(() => search.current(draft), debounceMs);
    return () => clearTimeout(timer);
  }, [draft, text]);

  return (
    <div class="job-search" role="search">
      <Search size={16} />
      <input type="search" aria-label="Search jobs" aria-keyshortcuts="/" placeholder="Search by ID, name or user" maxLength={256} value={draft ?? text} onInput={(event) => setDraft(event.currentTarget.value)} />
      <kbd aria-hidden="true">/</kbd>
    </div>
  );
}

export function FilterChips({ query, onChange }: FilterProps) {
  const active = chipNames.filter((name) => query[name]);
  if (active.length === 0) {
    return null;
  }
  return (
    <div class="row">
      {active.map((name) => {
        const time = name === "since" || name === "until" ? parseTime(query[name]) : undefined;
        const value = time ? formatTime(time) : query[name];
        return (
          <button key={name} class="job-chip" aria-label={`Remove the filter ${name} ${value}`} onClick={() => onChange({ [name]: undefined })}>
            {humanize(name)} <b>{value}</b> <X size={14} />
          </button>
        );
      })}
    </div>
  );
}

const tabStates = ["running", "pending", "completed", "failed", "cancelled"] as const;

export function StateTabs({ query, list, onChange }: FilterProps & { list?: Schemas["JobTable"] }) {
  const state = query.state ?? "";
  // The counts of an older part of the history would misrepresent the tabs, which lead to the newest.
  const counts = list?.older ? undefined : list?.counts;
  const tab = (name: string, count: number | undefined) => {
    const isPartial = list?.truncated && name !== "running" && name !== "pending";
    // The other tabs drop the reason, so its counts do not apply to them.
    const hasCount = count !== undefined && (!query.reason || name === "pending");
    return (
      <button key={name} aria-pressed={name === state} onClick={() => onChange(name === "pending" ? { state: name } : { state: name, reason: undefined })}>
        {humanize(name || "all")}
        {hasCount && <span class="job-count">{formatCount(count) + (isPartial ? "+" : "")}</span>}
      </button>
    );
  };
  return (
    <div class="job-tabs" role="group" aria-label="State">
      {tab("", counts && list?.all)}
      {tabStates.map((name) => tab(name, counts?.[name]))}
      {state === "finished" && tab(state, counts && list?.total)}
    </div>
  );
}
