package views

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"strings"
	"time"

	"muster/accounting"
	"muster/api"
	"muster/api/convert"
	"muster/api/pages"
	"muster/api/viewrpc"
	"muster/ctld/read/readmodel"
	"muster/ctld/service"
	"muster/gres"
	"muster/job"
	"muster/sched/quota"
	"muster/state"
)

func teamMethods() []service.Method {
	h := &teamsHandler{}
	return []service.Method{service.View(viewrpc.MethodTeams, h.listTeams)}
}

// teamsHandler builds one unfiltered table for each TRES, which all callers share.
type teamsHandler struct {
	usage  dailyUsage
	tables service.PacedCache[string, *teamTable]
}

func (h *teamsHandler) listTeams(ctx context.Context, core service.Core, r *service.Request, q *pages.TeamsQuery) (*pages.Teams, error) {
	snap := core.Snapshot()
	choices := teamTRESChoices(snap)
	tres := q.TRES
	if tres == "" {
		tres = choices[0]
	}
	if !slices.Contains(choices, tres) {
		return nil, api.Errorf(api.ErrInvalid, "unknown TRES %.64q; want one of %s", tres, strings.Join(choices, ", "))
	}
	table, err := h.tables.Get(snap, tres, func() (*teamTable, error) {
		days, usageErr := h.usage.read(ctx, core)
		table := newTeamTable(snap, readmodel.NewLoads(core, snap), tres, readmodel.Guarantees(core, snap).Balances[tres], days, usageErr)
		table.budgets = readmodel.Budgets(snap, core.Now())
		return table, ctx.Err()
	})
	if err != nil {
		return nil, err
	}

	access := newTeamAccess(snap, r)
	priority := &snap.Cluster().Policy.Priority
	teams := &pages.Teams{
		TRES: tres, TRESChoices: choices, Capacity: table.capacity, Days: table.days, UsageError: table.usageError,
		FairShareEnabled: priority.Multifactor && priority.FairShare > 0,
		IsPartial:        !access.accounts.SeesAll() || !access.usage.SeesAll(),
		Accounts:         []pages.Team{},
		Users:            []pages.TeamUser{},
		Budgets:          convert.Budgets(readmodel.VisibleBudgets(snap, r, table.budgets)).Items,
	}
	selected := strings.ToLower(q.Account)
	teams.Usage = table.history.chart(selected, access)
	if !teams.IsPartial {
		teams.Borrowing = &table.borrowing
	}
	for _, team := range table.accounts {
		if !access.canSeeAccount(team.Account) {
			continue
		}
		access.redact(&team.TeamUsage, team.Account, "")
		teams.Accounts = append(teams.Accounts, team)
		if team.Account == selected {
			teams.Users = access.visibleUsers(selected, table.users[selected])
		}
	}
	return teams, nil
}

// teamTRESChoices returns the resources that Teams can describe, with the default first.
func teamTRESChoices(snap *state.Snapshot) []string {
	var choices []string
	for _, name := range gres.AcceleratorNames() {
		if snap.HasGRES(name) {
			choices = append(choices, "gres/"+name)
		}
	}
	choices = append(choices, "cpu")
	if tree := quota.New(snap.Registry(), nil, 0); tree != nil {
		for _, tres := range tree.TRES() {
			if !slices.Contains(choices, tres) {
				choices = append(choices, tres)
			}
		}
	}
	return choices
}

// teamAccess applies PrivateData as muster quota, sshare, sreport and squeue do to the same figures.
type teamAccess struct {
	accounts, users, usage, jobs service.Visibility
	memberOf                     map[string]bool
}

func newTeamAccess(snap *state.Snapshot, r *service.Request) *teamAccess {
	access := &teamAccess{
		accounts: r.Visibility(snap, "accounts"),
		users:    r.Visibility(snap, "users"),
		usage:    r.Visibility(snap, "usage"),
		jobs:     r.Visibility(snap, "jobs"),
		memberOf: map[string]bool{},
	}
	for _, a := range snap.Registry().UserAssocs(r.Caller.User) {
		access.memberOf[a.Account] = true
	}
	return access
}

func (a *teamAccess) canSeeAccount(account string) bool {
	return a.memberOf[account] || a.accounts.CanSeeAccount(account) && a.usage.CanSeeAccount(account)
}

// canSeeHours reports whether the caller may see both the name and the usage of an account or a user.
func (a *teamAccess) canSeeHours(m member) bool {
	if m.user != "" {
		return a.users.CanSeeUsage(m.account, m.user) && a.usage.CanSeeUsage(m.account, m.user)
	}
	return a.canSeeAccount(m.account) && a.usage.CanSeeAccount(m.account)
}

// redact removes the private figures of a user in an account, or of the account itself if user is "".
func (a *teamAccess) redact(u *pages.TeamUsage, account, user string) {
	canSee := func(v service.Visibility) bool {
		return v.CanSeeAccount(account) || user != "" && v.CanSeeUsage(account, user)
	}
	if !canSee(a.jobs) {
		u.Jobs = nil
		u.IdleGPUs = nil
	}
	if !canSee(a.usage) {
		u.Hours = nil
		u.IdleGPUs = nil
	}
}

func (a *teamAccess) visibleUsers(account string, users []pages.TeamUser) []pages.TeamUser {
	visible := []pages.TeamUser{}
	for _, u := range users {
		if a.canSeeHours(member{account, u.User}) {
			a.redact(&u.TeamUsage, account, u.User)
			visible = append(visible, u)
		}
	}
	return visible
}

// teamTable holds the figures of all accounts and users in one TRES. It is immutable.
type teamTable struct {
	capacity   uint64
	days       []string
	usageError string
	history    *usageHistory
	borrowing  pages.Borrowing
	accounts   []pages.Team
	users      map[string][]pages.TeamUser // by account
	budgets    []api.BudgetRecord          // of all TRES
}

// member identifies a user in an account, or the whole account if user is "".
type member struct{ account, user string }

func newTeamTable(snap *state.Snapshot, loads *readmodel.Loads, tres string, balances map[string]quota.Balance, days []usageDay, usageErr error) *teamTable {
	registry := snap.Registry().ForJobs()
	table := &teamTable{days: []string{}, users: map[string][]pages.TeamUser{}}
	table.capacity, _ = snap.Capacity().Get(tres)
	for _, day := range days {
		table.days = append(table.days, day.start.Format(time.DateOnly))
	}
	if usageErr != nil {
		table.usageError = usageErr.Error()
	}

	table.history = newUsageHistory(days, tres)
	sums := sumTeamUsage(snap, loads, tres)
	awaitsNodes := loads.AwaitsNodes()
	isRootPool := false
	listed := map[member]bool{}
	for _, share := range snap.Shares() {
		a := share.Assoc
		key := member{a.Account, a.User}
		if listed[key] || registry.IsImplicit(a.Holder()) {
			continue // a user's further association, for another partition, or a user who is in no team
		}
		listed[key] = true
		sum := sums.of(key)
		usage := pages.TeamUsage{Used: sum.used, Jobs: &sum.jobs}
		if sum.heldGPUs == 0 || sum.gpus.Measured > 0 && !awaitsNodes {
			usage.IdleGPUs = &sum.gpus.Idle
		}
		if usageErr == nil {
			usage.Hours = new(toHours(table.history.totals[key]))
		}
		usage.FairShare = toTeamFairShare(share)
		if a.User != "" {
			table.users[a.Account] = append(table.users[a.Account], pages.TeamUser{User: a.User, TeamUsage: usage})
			continue
		}
		if a.Account == accounting.RootAccount {
			_, isRootPool = a.GuaranteedTRES.Get(tres)
		}
		balance, isCounted := balances[a.Account]
		if isCounted {
			usage.Used = balance.Used
		}
		team := pages.Team{
			Account: a.Account, Parent: a.Parent, Depth: share.Depth, Description: registry.Account(a.Account).Description,
			Guaranteed: balance.Guaranteed, Blocked: balance.Blocked, Borrowed: balance.Borrowed, Lent: balance.Lent, TeamUsage: usage,
		}
		if limit, ok := a.Limits.GrpTRES.Get(tres); ok {
			team.Limit = &limit
		}
		table.accounts = append(table.accounts, team)
	}
	table.borrowing = sumBorrowing(table.accounts, isRootPool)
	return table
}

func toTeamFairShare(share *accounting.Share) *pages.TeamFairShare {
	if share.Depth == 0 || share.Assoc.Shares == accounting.SharesOfParent {
		return nil
	}
	target, _ := share.NormShares.Float64()
	usage, _ := share.EffectiveUsage.Float64()
	return &pages.TeamFairShare{TargetPercent: roundHundredths(100 * target), UsagePercent: roundHundredths(100 * usage)}
}

// teamSum describes the present jobs of a member.
type teamSum struct {
	used, heldGPUs uint64
	gpus           api.GPULoad
	jobs           pages.TeamJobs
}

func (s *teamSum) add(part *teamSum) {
	s.used += part.used
	s.heldGPUs += part.heldGPUs
	s.gpus.Add(&part.gpus)
	s.jobs.Running += part.jobs.Running
	s.jobs.Pending += part.jobs.Pending
	s.jobs.Requested += part.jobs.Requested
}

type teamSums map[member]*teamSum

func (s teamSums) of(key member) *teamSum {
	if s[key] == nil {
		s[key] = &teamSum{}
	}
	return s[key]
}

// sumTeamUsage returns the figures of each user, and of each account with its sub-accounts.
func sumTeamUsage(snap *state.Snapshot, loads *readmodel.Loads, tres string) teamSums {
	users := teamSums{}
	for j := range snap.AllocatedJobs() {
		if !j.State.IsActive() {
			continue
		}
		inUse := accounting.AllocationInUse(j.Alloc)
		part := teamSum{used: inUse.Get(tres), heldGPUs: j.Alloc.GPUs(), jobs: pages.TeamJobs{Running: 1}}
		if part.heldGPUs > 0 {
			part.gpus = loads.Job(j).Load.GPUs
		}
		users.of(member{j.Account, j.Owner.User}).add(&part)
	}
	for j := range snap.PendingJobs() {
		sum := users.of(member{j.Account, j.Owner.User})
		sum.jobs.Pending += uint64(j.TaskCount())
		sum.jobs.Requested += uint64(j.TaskCount()) * requestedTRES(snap, j, tres)
	}

	registry := snap.Registry().ForJobs()
	all := maps.Clone(users)
	for key, sum := range users {
		// As in the reports, the root includes jobs without an account.
		own := cmp.Or(registry.Assoc(key.account, "", ""), registry.Assoc(accounting.RootAccount, "", ""))
		for a := own; a != nil && key.user != ""; a = registry.ParentAssoc(a) {
			all.of(member{account: a.Account}).add(sum)
		}
	}
	return all
}

// requestedTRES returns the least amount of a TRES that one task of a pending job needs.
func requestedTRES(snap *state.Snapshot, j *job.Job, tres string) uint64 {
	if tres == gres.GPUTRES { // the usual case, without the cost of the others
		q := j.Request.WithSpares()
		return q.CountGRESOn(gres.GPU, q.Size.LeastNodes())
	}
	if len(j.Request.Partitions) == 0 {
		return 0
	}
	p := snap.Partition(j.Request.Partitions[0])
	if p == nil {
		return 0
	}
	requested := accounting.MinRequested(j.Request, p, &snap.Cluster().Policy)
	return requested.Get(tres)
}
