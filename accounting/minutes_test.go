package accounting

import (
	"testing"

	"muster/job"
)

// A job of two CPUs asks to start where ann has used an hour of them.
func TestLimitsOnMinutes(t *testing.T) {
	assoc := func(l Limits) Change {
		return Change{Assoc: &Association{Account: "lab", User: "ann", Shares: 1, QOS: []string{"+q"}, Limits: l}}
	}
	dept := func(l Limits) Change {
		return Change{Assoc: &Association{Account: "dept", Parent: "root", Shares: 1, Limits: l}}
	}
	qos := func(l Limits) Change { return Change{QOS: &QOS{Name: "q", Limits: l}} }
	cpu := func(n uint64) Amounts { return Amounts{{"cpu", n}} }
	used := minutesBy{"q": 120, "ann": 120}
	// A job of 20 CPU minutes counts for 40.
	factored := func(f QOSFlags, minutes uint64) Change {
		return Change{QOS: &QOS{Name: "q", Flags: f, UsageFactor: AtMost(2000), Limits: Limits{GrpTRESMins: cpu(minutes)}}}
	}
	free := Change{QOS: &QOS{Name: "q", UsageFactor: AtMost(0)}}
	for _, c := range []struct {
		name    string
		enforce string
		change  []Change
		wall    job.Minutes
		want    job.Reason
	}{
		{"nothing set", "limits", nil, 10, job.ReasonNone},
		{"the account above has used all", "limits", []Change{dept(Limits{GrpTRESMins: cpu(120)})}, 10, job.ReasonAssocGrpCPUMinutesLimit},
		{"a minute is left", "limits", []Change{dept(Limits{GrpTRESMins: cpu(121)})}, 10, job.ReasonNone},
		{"a minute is left, and safe", "safe", []Change{dept(Limits{GrpTRESMins: cpu(121)})}, 10, job.ReasonAssocGrpCPUMinutesLimit},
		{"just enough is left, and safe", "safe", []Change{dept(Limits{GrpTRESMins: cpu(140)})}, 10, job.ReasonNone},
		{"the user has used all", "limits", []Change{assoc(Limits{GrpTRESMins: cpu(100)})}, 10, job.ReasonAssocGrpCPUMinutesLimit},
		{"the QOS has used all", "limits", []Change{qos(Limits{GrpTRESMins: cpu(120)})}, 10, job.ReasonQOSGrpCPUMinutesLimit},
		{"the QOS hides it", "limits", []Change{qos(Limits{GrpTRESMins: cpu(500)}), assoc(Limits{GrpTRESMins: cpu(1)})}, 10, job.ReasonNone},
		{"of what the job does not ask for", "limits", []Change{qos(Limits{GrpTRESMins: Amounts{{"license/x", 0}}})}, 10, job.ReasonNone},
		{"of energy, which none asks for", "limits", []Change{qos(Limits{GrpTRESMins: Amounts{{Energy, 120}}})}, 10, job.ReasonQOSGrpEnergyMinutes},
		{"of energy, in an account", "safe", []Change{dept(Limits{GrpTRESMins: Amounts{{Energy, 120}}})}, 10, job.ReasonAssocGrpEnergyMinutes},
		{"a minute of energy is left", "safe", []Change{dept(Limits{GrpTRESMins: Amounts{{Energy, 121}}})}, 10, job.ReasonNone},
		{"what counts for nothing is held by nothing", "limits", []Change{dept(Limits{GrpTRESMins: cpu(1)}), free}, 10, job.ReasonNone},
		{"GrpWall of the QOS", "limits", []Change{qos(Limits{GrpWall: AtMost(60)})}, 10, job.ReasonQOSGrpWallLimit},
		{"GrpWall, a minute left", "limits", []Change{qos(Limits{GrpWall: AtMost(61)})}, 10, job.ReasonNone},
		{"GrpWall, a minute left, and safe", "safe", []Change{assoc(Limits{GrpWall: AtMost(61)})}, 10, job.ReasonAssocGrpWallLimit},
		{"a factor counts with UsageFactorSafe", "safe", []Change{factored(UsageFactorSafe, 160)}, 10, job.ReasonNone},
		{"and a minute less is too little", "safe", []Change{factored(UsageFactorSafe, 159)}, 10, job.ReasonQOSGrpCPUMinutesLimit},
		{"it does not without the flag", "safe", []Change{factored(0, 140)}, 10, job.ReasonNone},
		{"nor without safe limits", "limits", []Change{factored(UsageFactorSafe, 121)}, 10, job.ReasonNone},
		{"a job of 20 CPU minutes", "limits", []Change{qos(Limits{MaxTRESMins: cpu(19)})}, 10, job.ReasonQOSMaxCpuMinutesPerJobLimit},
		{"just enough", "limits", []Change{qos(Limits{MaxTRESMins: cpu(20)})}, 10, job.ReasonNone},
		{"inherited", "limits", []Change{dept(Limits{MaxTRESMins: cpu(19)})}, 10, job.ReasonAssocMaxCpuMinutesPerJobLimit},
		{"nearer goes first", "limits", []Change{dept(Limits{MaxTRESMins: cpu(1)}), assoc(Limits{MaxTRESMins: cpu(20)})}, 10, job.ReasonNone},
		{"without a time limit", "limits", []Change{assoc(Limits{MaxTRESMins: cpu(1 << 30)})}, job.Unlimited, job.ReasonAssocMaxCpuMinutesPerJobLimit},
	} {
		t.Run(c.name, func(t *testing.T) {
			r := RulesOf(book(t, c.change...), []string{c.enforce})
			r.Used = used
			k := LimitRequest{Account: "lab", User: "ann", Partition: "main", QOS: "q", Want: UseOf(alloc(2)), Wall: c.wall}
			if got := r.Start(held{}, &k); got.Reason != c.want {
				t.Errorf("got %v (%s), want %v", got.Reason, got.Detail, c.want)
			}
		})
	}
}

// minutesBy is what was used of CPUs and of energy, in minutes, in half as many minutes of jobs:
// by user, or by QOS.
type minutesBy map[string]uint64

// Usage implements Used.
func (m minutesBy) Usage(_, user, _, qos string) *Usage {
	n := m[user+qos]
	return &Usage{Wall: Over(n/2, 60), TRES: []TRESSpent{{"cpu", Over(n, 60)}, {Energy, Over(n, 60)}}}
}

// Running jobs are ended when what was used has reached a limit, whatever they have left, but
// not with safe limits.
func TestJobsThatMayUseNoMore(t *testing.T) {
	for _, x := range []struct {
		limits  Limits
		enforce string
		want    job.Reason
	}{
		{Limits{GrpTRESMins: Amounts{{"cpu", 120}}}, "limits", job.ReasonAssocGrpCPUMinutesLimit},
		{Limits{GrpTRESMins: Amounts{{"cpu", 121}}}, "limits", job.ReasonNone},
		{Limits{GrpTRESMins: Amounts{{Energy, 120}}}, "limits", job.ReasonAssocGrpEnergyMinutes},
		{Limits{GrpWall: AtMost(60)}, "limits", job.ReasonAssocGrpWallLimit},
		{Limits{GrpWall: AtMost(60)}, "safe", job.ReasonNone},
		{Limits{GrpTRESMins: Amounts{{"cpu", 1}}}, "associations", job.ReasonNone},
		{Limits{MaxTRESMins: Amounts{{"cpu", 59}}}, "limits", job.ReasonAssocMaxCpuMinutesPerJobLimit}, // it has run for 30 minutes
		{Limits{MaxTRESMins: Amounts{{"cpu", 60}}}, "limits", job.ReasonNone},
		{Limits{GrpTRES: Amounts{{"cpu", 1}}, GrpJobs: AtMost(0), MaxWall: AtMost(1)}, "limits", job.ReasonNone}, // for starts alone
	} {
		r := RulesOf(book(t, Change{Assoc: &Association{Account: "lab", Parent: "dept", Shares: 1, Limits: x.limits}}), []string{x.enforce})
		r.Used = minutesBy{"ann": 120}
		k := LimitRequest{Account: "lab", User: "ann", Partition: "main", Want: UseOf(alloc(2)), Wall: 30}
		if got := r.Overspent(&k); got.Reason != x.want {
			t.Errorf("%+v, %s: got %v (%s), want %v", x.limits, x.enforce, got.Reason, got.Detail, x.want)
		}
	}
	// Limits of the account root keep jobs from starting, and end none.
	r := RulesOf(book(t, Change{Assoc: &Association{Account: RootAccount, Shares: 1, Limits: Limits{GrpTRESMins: Amounts{{"cpu", 1}}, GrpWall: AtMost(1)}}}), []string{"limits"})
	r.Used = minutesBy{"ann": 120}
	k := LimitRequest{Account: "lab", User: "ann", Partition: "main", Want: UseOf(alloc(2)), Wall: 30}
	if start, end := r.Start(held{}, &k), r.Overspent(&k); start.Reason != job.ReasonAssocGrpWallLimit || end.Is() {
		t.Errorf("limits of root: a start gets %v, a running job %v", start.Reason, end.Reason)
	}
}

// What was used says nothing about what could ever start.
func TestPastUseDeniesNoSubmit(t *testing.T) {
	r := RulesOf(book(t, Change{QOS: &QOS{Name: "q", Flags: DenyOnLimit, Limits: Limits{GrpTRESMins: Amounts{{"cpu", 100}}, MaxTRESMins: Amounts{{"cpu", 20}}}}}), []string{"limits"})
	r.Used = minutesBy{"q": 100}
	k := LimitRequest{Account: "lab", User: "ann", QOS: "q", Want: UseOf(alloc(2)), Wall: 10}
	if got := r.Possible(&k); got.Is() {
		t.Errorf("refused: %v", got)
	}
	k.Wall = 11
	if got := r.Possible(&k); got.Reason != job.ReasonQOSMaxCpuMinutesPerJobLimit {
		t.Errorf("got %v", got)
	}
}

// Safe limits leave running jobs what they have left: 120 minutes are used, 60 are left
// to them, and the job asks for 20.
func TestSafeLimitsCountRunningJobs(t *testing.T) {
	const now = job.Time(1_000_000_000)
	for _, x := range []struct {
		enforce string
		limit   uint64
		want    job.Reason
	}{
		{"limits", 199, job.ReasonNone},
		{"safe", 199, job.ReasonAssocGrpCPUMinutesLimit},
		{"safe", 200, job.ReasonNone},
	} {
		r := RulesOf(book(t, Change{Assoc: &Association{Account: "dept", Parent: "root", Limits: Limits{GrpTRESMins: Amounts{{"cpu", x.limit}}}}}), []string{x.enforce})
		r.Used = minutesBy{"ann": 120}
		k := LimitRequest{Account: "lab", User: "ann", Partition: "main", QOS: "q", Want: UseOf(alloc(2)), Wall: 10, Now: now}
		uses := held{{Kind: HeldByAccount, Account: "lab"}: UseOf(alloc(2)).EndingAt(now + 30*60_000)}
		if got := r.Start(uses, &k); got.Reason != x.want {
			t.Errorf("%s, %d: got %v (%s), want %v", x.enforce, x.limit, got.Reason, got.Detail, x.want)
		}
	}
}
