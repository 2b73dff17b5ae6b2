import { ChartColumn, SearchX, Users } from "lucide-preact";
import { useResource, withParams, type Schemas } from "../../api";
import { Card, Page, Segmented, Stat } from "../../components/layout";
import { Empty, Load, Notice } from "../../components/states";
import { Table, type Column } from "../../components/table";
import { formatCount, missing, pluralize } from "../../format";
import { useQuery } from "../../query";
import { Budgets } from "./budgets";
import { BalanceBar, BalanceLegend, FairShare, UsageChart } from "./graphics";
import "./teams.css";
import { unitOf } from "./units";

type Teams = Schemas["Teams"];
type Team = Schemas["Team"];
type TeamUser = Schemas["TeamUser"];

/** With more accounts than this, the table has a search field and shows one page at a time. */
const pageSize = 25;

export function TeamsView() {
  const [query, setQuery] = useQuery();
  const account = query.account?.toLowerCase();
  const resource = useResource<Teams>(withParams("/ui/teams", { tres: query.tres, account }));
  const teams = resource.data;
  const selected = teams?.accounts.find((team) => team.account === account);
  const choices = teams?.tres_choices ?? [];
  const actions = (
    <>
      {teams && choices.length > 1 && (
        <Segmented label="Resource" options={choices.map((tres) => [tres, unitOf(tres).name])} value={teams.tres} onChange={(tres) => setQuery({ tres })} />
      )}
      {choices.length > 0 && choices[0] !== "cpu" && <a class="button" href="/usage?report=gpus">Where GPU hours went</a>}
      <a class="button" href="/usage">Other periods and cost</a>
      {selected && <a class="button" href={withParams("/jobs", { account })}>View jobs</a>}
    </>
  );
  return (
    <Page
      title={account ?? "Teams"}
      subtitle={account ? selected?.description !== account && selected?.description : "Budgets, guarantees, fair share and usage of each account"}
      parent={account ? { href: withParams("/teams", { tres: query.tres }), label: "Teams" } : undefined}
      actions={actions}
    >
      <div class="stack teams">
        <Load resource={resource}>{(data) => (account ? <TeamPage teams={data} team={selected} isLoading={resource.stale} /> : <AllTeams teams={data} isLoading={resource.stale} />)}</Load>
      </div>
    </Page>
  );
}

function AllTeams({ teams, isLoading }: { teams: Teams; isLoading: boolean }) {
  const root = teams.accounts.find((team) => team.depth === 0);
  const accounts = teams.accounts.filter((team) => team !== root);
  if (accounts.length === 0) {
    return <NoAccounts isPartial={teams.is_partial} />;
  }
  const names = new Set(accounts.map((team) => team.account));
  const topLevel = accounts.filter((team) => !names.has(team.parent));
  const hasGuarantees = accounts.some((team) => team.guaranteed > 0);
  const unit = unitOf(teams.tres);
  return (
    <>
      {teams.is_partial && <Notice tone="neutral">Accounts are private on this cluster. You see the accounts that you belong to or coordinate.</Notice>}
      {root && (
        <div class="stats">
          <Stat label={`${unit.name} in use`} value={unit.format(root.used)} detail={`${unit.format(teams.capacity)} are on nodes in service`} />
          {hasGuarantees && <Stat label="Guaranteed" value={unit.format(root.guaranteed)} detail={`to ${pluralize(topLevel.filter((team) => team.guaranteed > 0).length, "top-level account")}`} />}
          {hasGuarantees && teams.borrowing && <Stat label="Borrowed" value={unit.format(teams.borrowing.amount)} detail={describeBorrowers(teams.borrowing.borrowers)} />}
          <DemandStat team={root} teams={teams} />
        </div>
      )}
      <Accounts title="Accounts" teams={teams} accounts={accounts} />
      <Budgets budgets={teams.budgets.filter((budget) => !budget.user)} />
      {!hasGuarantees && !teams.is_partial && (
        <Notice tone="neutral">
          No account has a guarantee of {teams.tres}. A guarantee is a team's own share of the cluster, which others may borrow while it is unused:{" "}
          <code>sacctmgr modify account NAME set GuaranteedTRES={teams.tres}=16</code>
        </Notice>
      )}
      <Usage teams={teams} isLoading={isLoading} />
    </>
  );
}

function describeBorrowers(borrowers: string[]): string {
  if (borrowers.length === 0) {
    return "No account exceeds its guarantee";
  }
  return `by ${borrowers.length <= 2 ? borrowers.join(" and ") : pluralize(borrowers.length, "account")}`;
}

function NoAccounts({ isPartial }: { isPartial: boolean }) {
  return (
    <Card>
      {isPartial ? (
        <Empty icon={Users} title="You belong to no account">
          Accounts are private on this cluster. Ask an administrator to add you to your team's account.
        </Empty>
      ) : (
        <Empty icon={Users} title="This cluster has no accounts yet">
          <p>An account groups the users of a team, and gives them a fair share and guaranteed GPUs. An administrator creates it with:</p>
          <pre class="teams-example">{"sacctmgr add account vision GuaranteedTRES=gres/gpu=8\nsacctmgr add user alice Account=vision"}</pre>
        </Empty>
      )}
    </Card>
  );
}

function TeamPage({ teams, team, isLoading }: { teams: Teams; team?: Team; isLoading: boolean }) {
  if (!team) {
    return <Empty icon={SearchX} title="No such account">It does not exist, or it is private.</Empty>;
  }
  const unit = unitOf(teams.tres);
  const subtree = new Set([team.account]);
  for (const other of teams.accounts) {
    if (subtree.has(other.parent)) {
      subtree.add(other.account);
    }
  }
  const above = new Set([team.parent]);
  for (const other of teams.accounts.toReversed()) {
    if (above.has(other.account)) {
      above.add(other.parent);
    }
  }
  const accounts = teams.accounts.filter((other) => subtree.has(other.account));
  const users = isLoading ? [] : teams.users;
  const userColumns: Column<TeamUser>[] = [
    { header: "User", cell: (user) => <a href={withParams("/jobs", { account: team.account, user: user.user })}>{user.user}</a> },
    { header: `${unit.name} in use`, layout: "numeric", cell: (user) => unit.format(user.used) },
    ...usageColumns<TeamUser>(teams, (user) => ({ account: team.account, user: user.user })),
  ];
  return (
    <>
      <div class="stats">
        <Stat label={`${unit.name} in use`} value={unit.format(team.used)} detail={team.jobs && `by ${pluralize(team.jobs.running, "job")}`} />
        <Stat label="Guaranteed" value={team.guaranteed > 0 ? unit.format(team.guaranteed) : missing} detail={team.limit !== undefined && `may borrow up to a total of ${unit.format(team.limit)}`} />
        {team.lent > 0 ? <Stat label="Lent" value={unit.format(team.lent)} detail="used by other accounts" /> : <Stat label="Borrowed" value={unit.format(team.borrowed)} detail="beyond the guarantee" />}
        <DemandStat team={team} teams={teams} />
      </div>
      <Accounts title={accounts.length > 1 ? "Account and sub-accounts" : "Account"} teams={teams} accounts={accounts} />
      <Budgets budgets={teams.budgets.filter((budget) => (budget.user ? budget.account === team.account : subtree.has(budget.account) || above.has(budget.account)))} />
      {users.length > 0 && (
        <Card title="Users" flush>
          <Table label="Users" columns={userColumns} rows={users} rowKey={(user) => user.user} />
        </Card>
      )}
      <Usage teams={teams} isLoading={isLoading} />
    </>
  );
}

function DemandStat({ team, teams }: { team: Team; teams: Teams }) {
  if (!team.jobs) {
    return null;
  }
  return <Stat label="Pending demand" value={unitOf(teams.tres).format(team.jobs.requested)} detail={`from ${pluralize(team.jobs.pending, "job")}`} />;
}

/** Returns the columns that accounts and users have in common. jobFilter selects a row's jobs. */
function usageColumns<Row extends Team | TeamUser>(teams: Teams, jobFilter: (row: Row) => Record<string, string>): Column<Row>[] {
  const unit = unitOf(teams.tres);
  const isCharged = (row: Team | TeamUser) => (row.fair_share?.usage_percent ?? 0) > 0;
  const chargedParents = new Set(teams.accounts.filter(isCharged).map((team) => team.parent));
  const hasChargedUser = teams.users.some(isCharged);
  const isContested = (row: Team | TeamUser) => ("parent" in row ? chargedParents.has(row.parent) : hasChargedUser);
  const demand = (row: Row) => {
    if (!row.jobs?.pending) {
      return <span class="muted">{missing}</span>;
    }
    return (
      <>
        {unit.format(row.jobs.requested)}
        <div class="small">
          <a href={withParams("/jobs", { ...jobFilter(row), state: "pending" })}>{pluralize(row.jobs.pending, "job")}</a>
        </div>
      </>
    );
  };
  const idle = (row: Row) =>
    row.idle_gpus ? <a href={withParams("/jobs", { ...jobFilter(row), idle: true, sort: "-idle" })}>{formatCount(row.idle_gpus)}</a> : <span class="muted">{row.idle_gpus ?? missing}</span>;
  const hasGPUs = teams.tres_choices[0] !== "cpu";
  const idleColumns: Column<Row>[] = hasGPUs ? [{ header: "Idle GPUs", sortKey: "idle", layout: "numeric", cell: idle }] : [];
  return [
    ...idleColumns,
    { header: "Pending demand", layout: "numeric", cell: demand },
    { header: "Fair share", cell: (row) => <FairShare share={row.fair_share} affectsPriority={teams.fair_share_enabled} isContested={isContested(row)} /> },
    { header: `${unit.hoursName}, 7 days`, layout: "numeric", cell: (row) => (row.hours === undefined ? missing : unit.formatHours(row.hours)) },
  ];
}

function Accounts({ title, teams, accounts }: { title: string; teams: Teams; accounts: Team[] }) {
  const [query, setQuery] = useQuery();
  const unit = unitOf(teams.tres);
  const search = query.search?.toLowerCase() ?? "";
  const matches = accounts.filter((team) => team.account.includes(search));
  if (query.sort) {
    const direction = query.sort === "idle" ? 1 : -1;
    matches.sort((a, b) => direction * ((a.idle_gpus ?? -1) - (b.idle_gpus ?? -1)));
  }
  const changeSort = (next: string) => setQuery({ sort: next === `-${query.sort}` ? undefined : next });
  const limit = Number(query.rows) || pageSize;
  const rows = matches.slice(0, limit);
  const scale = Math.max(...rows.map((team) => Math.max(team.used, team.guaranteed)));
  const topDepth = Math.min(...accounts.map((team) => team.depth));
  const name = (team: Team) => (
    <a class="teams-name" style={{ marginLeft: `${search || query.sort ? 0 : 18 * (team.depth - topDepth)}px` }} href={withParams("/teams", { account: team.account, tres: query.tres })}>
      {team.account}
    </a>
  );
  const columns: Column<Team>[] = [
    { header: "Account", cell: name },
    { header: `${unit.name} in use`, cell: (team) => <BalanceBar team={team} unit={unit} scale={scale} /> },
    ...usageColumns<Team>(teams, (team) => ({ account: team.account })),
  ];
  const actions = (
    <>
      {accounts.some((team) => team.guaranteed > 0) && <BalanceLegend />}
      {(accounts.length > pageSize || search) && (
        <input type="search" aria-label="Find an account" placeholder="Find an account" value={query.search ?? ""} onInput={(event) => setQuery({ search: event.currentTarget.value })} />
      )}
    </>
  );
  return (
    <Card title={title} flush actions={actions}>
      {rows.length > 0 ? <Table label={title} columns={columns} rows={rows} rowKey={(team) => team.account} sort={query.sort} onSort={changeSort} /> : <Empty icon={SearchX} title="No account matches" />}
      <div class="row teams-footer">
        <span class="small muted">
          {teams.fair_share_enabled ? "Fair share compares recent usage with the target share among competing accounts." : "Fair share has no weight in job priority on this cluster."}
        </span>
        <span class="spacer" />
        {matches.length > limit && <button onClick={() => setQuery({ rows: limit + 4 * pageSize })}>Show more ({formatCount(matches.length - limit)} left)</button>}
      </div>
    </Card>
  );
}

/** While isLoading, the chart in teams is that of the previous page. */
function Usage({ teams, isLoading }: { teams: Teams; isLoading: boolean }) {
  const unit = unitOf(teams.tres);
  if (isLoading) {
    return null;
  }
  let content = <UsageChart days={teams.days} usage={teams.usage} unit={unit} />;
  if (teams.usage_error) {
    content = <Notice tone="warn">The usage history is unavailable: {teams.usage_error}</Notice>;
  } else if (teams.usage.series.length === 0) {
    content = <Empty icon={ChartColumn} title="No usage to show for the last 7 days" />;
  }
  return <Card title={`${unit.hoursName} by day`}>{content}</Card>;
}
