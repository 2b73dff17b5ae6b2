package pages

import v1 "muster/api/v1"

// TeamsQuery selects the resource of Teams, and the account whose users it lists.
type TeamsQuery struct {
	TRES    string `query:"tres" doc:"One of the resources in tres_choices. The default is the first."`
	Account string `query:"account" doc:"List the users of this account."`
}

// Teams describes the accounts that the caller may see. Amounts are in units of TRES, with memory in MiB.
type Teams struct {
	TRES             string     `json:"tres"`
	TRESChoices      []string   `json:"tres_choices" doc:"gres/gpu if the cluster has GPUs, cpu, and every TRES with a guarantee."`
	Capacity         uint64     `json:"capacity" doc:"The amount in service, without unhealthy devices."`
	FairShareEnabled bool       `json:"fair_share_enabled" doc:"Fair share has a weight in the priority of jobs."`
	Days             []string   `json:"days" doc:"The dates of the usage in the cluster's time zone, such as 2026-10-31. The last is today."`
	UsageError       string     `json:"usage_error,omitempty" doc:"Why the ledger could not be read. days is then empty."`
	IsPartial        bool       `json:"is_partial" doc:"Accounts or usage are private, so other accounts may be missing."`
	Accounts         []Team     `json:"accounts" doc:"In tree order."`
	Users            []TeamUser `json:"users" doc:"The users of the requested account."`

	Borrowing *Borrowing `json:"borrowing,omitempty" doc:"Omitted if is_partial."`
	Usage     UsageChart `json:"usage" doc:"Of the requested account, or else of the cluster."`

	Budgets []v1.Budget `json:"budgets" doc:"Of all accounts and users, and all TRES, in tree order."`
}

// Borrowing sums up the use beyond guarantees. A GPU counts once, even if it exceeds the guarantees of both an account and its parent.
type Borrowing struct {
	Amount    uint64   `json:"amount"`
	Borrowers []string `json:"borrowers" doc:"Accounts, and \"(no account)\"."`
}

// UsageChart divides the allocated TRES-hours of each day. The cluster's are divided as by muster report --by account, and an account's
// among its sub-accounts and its own users. Accounts and users that have since been deleted are included.
type UsageChart struct {
	Series     []UsageSeries `json:"series" doc:"The largest first. The last may sum up the small and the private ones."`
	HoursByDay []float64     `json:"hours_by_day" doc:"The sums of the series."`
}

// UsageSeries is one part of a UsageChart.
type UsageSeries struct {
	Label      string    `json:"label"`
	HoursByDay []float64 `json:"hours_by_day"`
	Hours      float64   `json:"hours" doc:"On all days."`
}

// Team describes an account. Its figures include its sub-accounts.
type Team struct {
	Account     string  `json:"account"`
	Parent      string  `json:"parent"`
	Depth       int     `json:"depth" doc:"0 for the root account."`
	Description string  `json:"description"`
	Guaranteed  uint64  `json:"guaranteed" doc:"Its GuaranteedTRES, or else the sum of its sub-accounts'."`
	Blocked     uint64  `json:"blocked" doc:"The part of used that jobs make unusable without holding it."`
	Borrowed    uint64  `json:"borrowed" doc:"The part of used beyond the guarantee."`
	Lent        uint64  `json:"lent" doc:"The unused part of the guarantee that other accounts occupy."`
	Limit       *uint64 `json:"limit,omitempty" doc:"Its GrpTRES."`
	TeamUsage
}

// TeamUser describes a user in an account.
type TeamUser struct {
	User string `json:"user"`
	TeamUsage
}

// TeamUsage holds the figures that accounts and users have in common.
type TeamUsage struct {
	Used      uint64         `json:"used" doc:"Allocated to running jobs. For an account and a TRES with guarantees, what counts against those."`
	IdleGPUs  *uint32        `json:"idle_gpus,omitempty" doc:"The GPUs that running jobs have not used for a minute, as in muster top. Omitted if jobs or usage are private, or if the jobs hold GPUs but the readings are missing."`
	Jobs      *TeamJobs      `json:"jobs,omitempty" doc:"Omitted if the jobs are private."`
	FairShare *TeamFairShare `json:"fair_share,omitempty" doc:"Omitted for root and with Fairshare=parent."`
	Hours     *float64       `json:"hours,omitempty" doc:"The allocated TRES-hours on all of the days. Omitted if they are private or unknown."`
}

// TeamJobs counts jobs. Each array task counts as a job.
type TeamJobs struct {
	Running   uint64 `json:"running"`
	Pending   uint64 `json:"pending"`
	Requested uint64 `json:"requested" doc:"The least amount that the pending jobs request."`
}

// TeamFairShare compares a target share with the decayed usage. Both are relative to the parent account
// with Fair Tree, and to the cluster with the classic algorithm.
type TeamFairShare struct {
	TargetPercent float64 `json:"target_percent" doc:"NormShares in sshare."`
	UsagePercent  float64 `json:"usage_percent" doc:"EffectvUsage in sshare."`
}
