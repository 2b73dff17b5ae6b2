// The bars of the Teams view.
import type { Schemas } from "../../api";
import { seriesColor } from "../../components/chart";
import { Legend } from "../../components/layout";
import { formatPercent, missing } from "../../format";
import type { Unit } from "./units";

type Team = Schemas["Team"];

function percentOf(value: number, total: number): string {
  return `${total > 0 ? (100 * value) / total : 0}%`;
}

/** Describes an account's use of its guarantee in words. */
export function describeBalance(team: Team, { format }: Unit): string {
  const parts = [team.guaranteed > 0 ? `${format(team.used)} of ${format(team.guaranteed)} guaranteed` : `${format(team.used)} in use`];
  if (team.blocked > 0) {
    parts.push(`${format(team.blocked)} blocked by CPUs or memory`);
  }
  if (team.borrowed > 0) {
    parts.push(`borrows ${format(team.borrowed)}`);
  }
  if (team.lent > 0) {
    parts.push(`lends ${format(team.lent)}`);
  }
  if (team.limit !== undefined) {
    parts.push(`limit ${format(team.limit)}`);
  }
  return parts.join(" · ");
}

/** Draws use, borrowing and lending against the guarantee. scale is the amount that fills the width. */
export function BalanceBar({ team, unit, scale }: { team: Team; unit: Unit; scale: number }) {
  const unused = Math.max(team.guaranteed - team.used - team.lent, 0);
  const parts = { used: team.used - team.borrowed, borrowed: team.borrowed, lent: team.lent, unused };
  return (
    <div class="teams-balance">
      <div class="teams-bar" aria-hidden="true">
        {Object.entries(parts).map(([kind, amount]) => amount > 0 && <span class={`teams-${kind}`} style={{ width: percentOf(amount, scale) }} />)}
        {team.guaranteed > 0 && <i style={{ left: percentOf(team.guaranteed, scale) }} />}
      </div>
      <span class="small muted">{describeBalance(team, unit)}</span>
    </div>
  );
}

export function BalanceLegend() {
  return (
    <ul class="legend">
      <li><i class="teams-used" />In use</li>
      <li><i class="teams-borrowed" />Borrowed</li>
      <li><i class="teams-lent" />Lent</li>
      <li><i class="teams-unused" />Unused</li>
      <li><i class="teams-mark" />Guarantee</li>
    </ul>
  );
}

/** Usage within this fraction of the target counts as on target. */
const targetTolerance = 0.1;

interface FairShareProps {
  share?: Schemas["TeamFairShare"];
  affectsPriority: boolean;
  /** Whether any competing account or user has been charged. Until then, all of them rank alike. */
  isContested: boolean;
}

/** Compares usage with the target share, and names the effect on priority. */
export function FairShare({ share, affectsPriority, isContested }: FairShareProps) {
  if (!share) {
    return <span class="muted">{missing}</span>;
  }
  const { usage_percent: usage, target_percent: target } = share;
  let verdict = <span>On target</span>;
  if (!isContested) {
    verdict = <span>No usage charged yet</span>;
  } else if (usage > target * (1 + targetTolerance)) {
    verdict = <span class="teams-verdict tone-warn">Over its share{affectsPriority && ": lower priority"}</span>;
  } else if (usage < target * (1 - targetTolerance)) {
    verdict = <span class="teams-verdict tone-ok">Under its share{affectsPriority && ": higher priority"}</span>;
  }
  return (
    <>
      {verdict}
      <div class="small muted">
        used {formatShare(usage)}, target {formatShare(target)}
      </div>
    </>
  );
}

/** Keeps the small shares of hundreds of accounts apart. */
function formatShare(percent: number): string {
  return percent < 10 ? `${Number(percent.toFixed(1))}%` : formatPercent(percent);
}

const dayFormat = new Intl.DateTimeFormat("en-US", { month: "short", day: "numeric", timeZone: "UTC" });

/** Draws one stacked column for each day. days holds dates such as 2026-10-31, and ends with today. */
export function UsageChart({ days, usage, unit }: { days: string[]; usage: Schemas["UsageChart"]; unit: Unit }) {
  const { series: shown, hours_by_day: totals } = usage;
  const highest = Math.max(...totals);
  return (
    <div class="stack">
      <div class="teams-days">
        {days.map((date, day) => (
          <div key={date}>
            <div class="teams-column">
              {totals[day] > 0 && <b>{unit.formatHours(totals[day])}</b>}
              {shown.map((s, i) => (
                <span title={`${s.label}: ${unit.formatHours(s.hours_by_day[day])}`} style={{ height: percentOf(s.hours_by_day[day], highest), background: `var(${seriesColor(i)})` }} />
              ))}
            </div>
            <span class="small muted">{day === days.length - 1 ? "Today" : dayFormat.format(new Date(date))}</span>
          </div>
        ))}
      </div>
      <Legend items={shown.map((s, i) => ({ label: s.label, color: seriesColor(i), value: unit.formatHours(s.hours) }))} />
    </div>
  );
}
