package accounting

import (
	"testing"

	"muster/internal/wiretest"
	"muster/job"
)

// fakeInUse is an InUseSource backed by a map.
type fakeInUse map[UsageKey]InUse

// InUse implements InUseSource.
func (h fakeInUse) InUse(k UsageKey) InUse { return h[k] }

// add counts a running job of user ann in account lab.
func (h fakeInUse) add(a *job.Allocation) fakeInUse {
	use := AllocationInUse(a)
	for k := range UsageKeys("lab", "ann", "main", "q", "") {
		have := h[k]
		h[k] = have.Plus(&use)
	}
	return h
}

func alloc(cpus uint32) *job.Allocation {
	return &job.Allocation{Partition: "main", CPUs: cpus, MemoryMB: 100, Nodes: []job.Share{{CPUs: cpus, GRES: []job.GRESShare{{Name: "gpu", Type: "a", Count: 1}}}}}
}

// newTestRegistry returns the tree root > dept > lab > ann with a QOS q that ann may use, after
// applying changes.
func newTestRegistry(t *testing.T, changes ...Change) *Registry {
	t.Helper()
	base := []Change{
		{Account: &Account{Name: "dept"}}, {Assoc: &Association{Account: "dept", Parent: "root", Shares: 1}},
		{Account: &Account{Name: "lab"}}, {Assoc: &Association{Account: "lab", Parent: "dept", Shares: 1}},
		{User: &User{Name: "ann", DefaultAccount: "lab"}}, {QOS: &QOS{Name: "q"}},
		{Assoc: &Association{Account: "lab", User: "ann", Shares: 1, QOS: []string{"+q"}}},
	}
	reg, err := NewRegistry().With(append(base, changes...))
	if err != nil {
		t.Fatal(err)
	}
	return reg
}

func TestCheckStart_Limits(t *testing.T) {
	cpu := TRESList{{"cpu", 3}}
	ann := func(l Limits) Change {
		return Change{Assoc: &Association{Account: "lab", User: "ann", Shares: 1, QOS: []string{"+q"}, Limits: l}}
	}
	dept := func(l Limits) Change {
		return Change{Assoc: &Association{Account: "dept", Parent: "root", Shares: 1, Limits: l}}
	}
	q := func(q QOS) Change {
		q.Name = "q"
		return Change{QOS: &q}
	}
	for _, c := range []struct {
		name   string
		change Change
		wall   job.Minutes
		want   job.Reason
	}{
		{"nothing set", q(QOS{}), 10, job.ReasonNone},
		{"QOS jobs of a user", q(QOS{PerUser: MemberLimits{Jobs: AtMost(1)}}), 10, job.ReasonQOSMaxJobsPerUserLimit},
		{"QOS jobs of an account", q(QOS{PerAccount: MemberLimits{Jobs: AtMost(1)}}), 10, job.ReasonMaxJobsPerAccount},
		{"QOS jobs", q(QOS{Limits: Limits{GrpJobs: AtMost(1)}}), 10, job.ReasonQOSGrpJobsLimit},
		{"QOS CPUs", q(QOS{Limits: Limits{GrpTRES: cpu}}), 10, job.ReasonQOSGrpCpuLimit},
		{"QOS CPUs of a user", q(QOS{PerUser: MemberLimits{TRES: cpu}}), 10, job.ReasonQOSMaxCpuPerUserLimit},
		{"QOS typed GRES per user", q(QOS{PerUser: MemberLimits{TRES: TRESList{{"gres/gpu:a", 1}}}}), 10, job.ReasonQOSMaxGRESPerUser},
		{"QOS CPUs of a job, enough", q(QOS{Limits: Limits{MaxTRES: cpu}}), 10, job.ReasonNone},
		{"QOS CPUs of a job", q(QOS{Limits: Limits{MaxTRES: TRESList{{"cpu", 1}}}}), 10, job.ReasonQOSMaxCpuPerJobLimit},
		{"QOS time", q(QOS{Limits: Limits{MaxWall: AtMost(9)}}), 10, job.ReasonQOSMaxWallDurationPerJobLimit},
		{"QOS time, just enough", q(QOS{Limits: Limits{MaxWall: AtMost(10)}}), 10, job.ReasonNone},
		{"QOS time and no limit", q(QOS{Limits: Limits{MaxWall: AtMost(10)}}), job.Unlimited, job.ReasonQOSMaxWallDurationPerJobLimit},
		{"QOS minimum CPUs", q(QOS{MinTRES: cpu}), 10, job.ReasonQOSMinCpuNotSatisfied},
		{"jobs of a user", ann(Limits{MaxJobs: AtMost(1)}), 10, job.ReasonAssocMaxJobsLimit},
		{"jobs of users of an account, inherited", dept(Limits{MaxJobs: AtMost(1)}), 10, job.ReasonAssocMaxJobsLimit},
		{"GrpJobs=0 on an ancestor", dept(Limits{GrpJobs: AtMost(0)}), 10, job.ReasonAssocGrpJobsLimit},
		{"CPUs of an ancestor", dept(Limits{GrpTRES: cpu}), 10, job.ReasonAssocGrpCpuLimit},
		{"time inherited", dept(Limits{MaxWall: AtMost(5)}), 10, job.ReasonAssocMaxWallDurationPerJobLimit},
		{"CPUs of a job", ann(Limits{MaxTRES: TRESList{{"cpu", 1}}}), 10, job.ReasonAssocMaxCpuPerJobLimit},
	} {
		t.Run(c.name, func(t *testing.T) {
			r := NewRules(newTestRegistry(t, c.change), []string{"limits", "qos"})
			req := LimitRequest{Account: "lab", User: "ann", Partition: "main", QOS: "q", Want: AllocationInUse(alloc(2)), Wall: c.wall}
			if got := r.CheckStart(fakeInUse{}.add(alloc(2)), &req); got.Reason != c.want {
				t.Errorf("got %v (%s), want %v", got.Reason, got.Detail, c.want)
			}
			r.Limits = false
			if got := r.CheckStart(fakeInUse{}.add(alloc(2)), &req); got.Refused() {
				t.Errorf("job refused although limits are not enforced: %v", got.Reason)
			}
		})
	}
}

// A QOS limit overrides the association's.
func TestCheckStart_QOSOverridesAssociation(t *testing.T) {
	reg := newTestRegistry(t, Change{QOS: &QOS{Name: "q", PerUser: MemberLimits{Jobs: AtMost(5)}}},
		Change{Assoc: &Association{Account: "lab", User: "ann", QOS: []string{"+q"}, Limits: Limits{MaxJobs: AtMost(1)}}})
	req := LimitRequest{Account: "lab", User: "ann", Partition: "main", QOS: "q", Want: AllocationInUse(alloc(2))}
	if got := NewRules(reg, []string{"limits"}).CheckStart(fakeInUse{}.add(alloc(2)), &req); got.Refused() {
		t.Errorf("refused with %v", got.Reason)
	}
}

func TestCheckAccess(t *testing.T) {
	reg := newTestRegistry(t)
	for _, c := range []struct {
		user, account, qos string
		enforce            []string
		want               job.Reason
	}{
		{"ann", "lab", "q", []string{"qos"}, job.ReasonNone},
		{"ann", "lab", "normal", []string{"qos"}, job.ReasonNone},
		{"ann", "dept", "q", []string{"associations"}, job.ReasonInvalidAccount},
		{"bea", "lab", "q", []string{"limits"}, job.ReasonInvalidAccount},
		{"bea", "lab", "q", nil, job.ReasonNone},
		{"ann", "lab", "other", []string{"qos"}, job.ReasonInvalidQOS},
		{"ann", "lab", "other", []string{"associations"}, job.ReasonNone},
		{"root", "root", "q", []string{"qos"}, job.ReasonInvalidQOS},
	} {
		req := LimitRequest{User: c.user, Account: c.account, QOS: c.qos}
		if got := NewRules(reg, c.enforce).CheckAccess(&req); got.Reason != c.want {
			t.Errorf("%s in %s with %s, enforcing %v: got %v, want %v", c.user, c.account, c.qos, c.enforce, got.Reason, c.want)
		}
	}
}

func TestSubmitLimits(t *testing.T) {
	reg := newTestRegistry(t, Change{Assoc: &Association{Account: "lab", User: "ann", QOS: []string{"+q"}, Limits: Limits{MaxSubmit: AtMost(3)}}})
	r := NewRules(reg, []string{"limits"})
	req := LimitRequest{Account: "lab", User: "ann", Partition: "main", QOS: "q", Want: InUse{Submitted: 2}}
	if got := r.CheckSubmit(fakeInUse{}.add(alloc(1)), &req); got.Refused() {
		t.Errorf("third job refused: %v", got.Reason)
	}
	req.Want.Submitted = 3 // each array task counts
	if got := r.CheckSubmit(fakeInUse{}.add(alloc(1)), &req); got.Reason != job.ReasonAssocMaxSubmitJobLimit {
		t.Errorf("got %v", got.Reason)
	}
}

func TestRegistry_RejectsInvalidChanges(t *testing.T) {
	reg := newTestRegistry(t)
	for name, c := range map[string]Change{
		"user not in default account": {User: &User{Name: "x", DefaultAccount: "lab"}},
		"unknown account":             {Assoc: &Association{Account: "nope", User: "ann"}},
		"unknown user":                {Assoc: &Association{Account: "lab", User: "nope"}},
		"unknown QOS":                 {Assoc: &Association{Account: "lab", User: "ann", QOS: []string{"+nope"}}},
		"unknown parent":              {Assoc: &Association{Account: "lab", Parent: "nope"}},
		"cycle":                       {Assoc: &Association{Account: "dept", Parent: "lab"}},
		"QOS in use":                  {Delete: true, QOS: &QOS{Name: "q"}},
		"default account lost":        {Delete: true, Assoc: &Association{Account: "lab", User: "ann"}},
		"account without association": {Account: &Account{Name: "new"}},
		"delete unknown account":      {Delete: true, Account: &Account{Name: "nope"}},
		"empty change":                {},
		"account still in tree":       {Delete: true, Account: &Account{Name: "dept"}},
	} {
		if _, err := reg.With([]Change{c}); err == nil {
			t.Errorf("%s: accepted, want an error", name)
		}
	}
	if reg.Serial != 2 || reg.Account("dept") == nil {
		t.Error("a rejected change modified the registry")
	}
}

func TestInUse_AddAndRemove(t *testing.T) {
	a := AllocationInUse(alloc(2))
	b := AllocationInUse(alloc(5))
	sum := a.Plus(&b)
	if sum.CPUs != 7 || sum.Jobs != 2 || sum.Get("gres/gpu") != 2 || sum.Get("gres/gpu:a") != 2 {
		t.Errorf("got %+v", sum)
	}
	left := sum.Clone()
	left.Remove(&b)
	if left.Get("gres/gpu") != 1 || left.CPUs != 2 || left.IsEmpty() {
		t.Errorf("got %+v", left)
	}
	sum.Remove(&a)
	sum.Remove(&b)
	if !sum.IsEmpty() || len(sum.Others) != 0 {
		t.Errorf("got %+v", sum)
	}
}

func TestRoundTrips(t *testing.T) {
	wiretest.RoundTrip(t, &Account{})
	wiretest.RoundTrip(t, &User{})
	wiretest.RoundTrip(t, &Association{})
	wiretest.RoundTrip(t, &QOS{})
	wiretest.RoundTrip(t, &Change{})
}
