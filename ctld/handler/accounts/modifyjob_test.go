package accounts

import (
	"context"
	"errors"
	"slices"
	"strings"
	"testing"

	"muster/accounting"
	"muster/accounting/rollup"
	"muster/api"
	"muster/ctld/service"
	"muster/health"
	"muster/job"
	"muster/state"
	"muster/test/framework/handlertest"
)

// historyCore is a fake controller whose ledger holds finished jobs.
type historyCore struct {
	*handlertest.Core
	past fakeLedger
}

func (c *historyCore) Ledger() service.Ledger { return c.past }

type fakeLedger []*job.Job

func (p fakeLedger) Incidents(context.Context, job.Time, func(*job.Incident) bool) error {
	return nil
}

func (p fakeLedger) HealthHistory(context.Context, job.Time, job.Time, func(uint64, *health.Transition) bool) error {
	return nil
}

func (p fakeLedger) Audits(context.Context, job.Time, job.Time, func(*accounting.Audit) bool) error {
	return nil
}

func (p fakeLedger) JobIDs(_ context.Context, sluids []uint64) ([]job.ID, error) {
	var ids []job.ID
	for _, j := range p {
		if slices.Contains(sluids, j.RecordSLUID()) {
			ids = append(ids, j.ID)
		}
	}
	return ids, nil
}

func (p fakeLedger) JobsBackward(context.Context, service.HistoryScan, func(uint64, *job.Job)) (service.HistoryPosition, error) {
	return service.HistoryPosition{}, nil
}

func (p fakeLedger) JobsByNumber(context.Context, []uint64, func(uint64, *job.Job) bool) error {
	return nil
}

func (p fakeLedger) UsageRollup(context.Context, job.Time, job.Time, rollup.Live) (*rollup.Report, error) {
	return nil, nil
}

func (p fakeLedger) Jobs(_ context.Context, lookup accounting.Lookup, f func(*job.Job) bool) error {
	for _, j := range p {
		for _, id := range lookup.IDs {
			if j.ID == id && !f(j) {
				return nil
			}
		}
	}
	return nil
}

func (p fakeLedger) Scan(_ context.Context, _ *state.Snapshot, scan accounting.Scan, f func(*job.Job) bool) error {
	for _, j := range p {
		if !f(j) {
			return nil
		}
	}
	return nil
}

// Checks who may modify which fields of finished jobs, and that the messages match Slurm's
// sacctmgr.
func TestModifyJob_Permissions(t *testing.T) {
	ended := func(id job.ID, uid uint32, user string) *job.Job {
		return &job.Job{ID: id, SLUID: uint64(id), Owner: &job.Owner{UID: uid, User: user}, Request: &job.Request{WCKey: "*w"}, Account: "phys",
			Times: job.Times{Submit: 1_795_000_000_000, Start: 1_795_000_000_000, End: 1_795_000_100_000}}
	}
	c := &historyCore{newAccountingCore(t), fakeLedger{ended(7, 1000, "alice"), ended(8, 1001, "bob"), ended(8, 1001, "bob")}}
	c.past[2].Attempt.Number = 1
	const denied = " Modified jobs...\nsacctmgr: error: Your user doesn't have privilege to perform this action\n Error with request: Access/permission denied"
	for _, x := range []struct {
		uid        uint32
		line, want string
		records    int
	}{
		{1000, "jobid=7 set comment=mine derivedexitcode=49", " Modified jobs...\n  7 submitted at 2026-11-18T11:06:40\n", 1},
		{1000, "jobid=8 set comment=mine", denied, 0},
		{1000, "user=bob set comment=mine", denied, 0},
		{1000, "jobid=7 set admincomment=mine", denied, 0},
		{1000, "jobid=7 set systemcomment=mine", denied, 0},
		{0, "user=bob set admincomment=seen", "  8 submitted at", 1},
		{0, "wckey=w set newwckey=x", "  7 submitted at 2026-11-18T11:06:40\n  8 submitted at", 1},
		{0, "jobid=9 set comment=x", " Error with request: Data has not changed since time specified", 0},
		{0, "jobid=x set comment=x", "Bad job/step specified: x", 0},
		{0, "jobid=7 set bogus=x", " Unknown option: bogus=x\n", 0},
		{0, "bogus=7 set comment=x", " Unknown condition: bogus=7\n", 0},
		{0, "jobid=7 set derivedexitcode=x", "Invalid value for DerivedExitCode (x)\n You didn't give me anything to set", 0},
		{0, "jobid=7 set tres=cpu=9,mem=4G,energy=100", "  7 submitted at", 1},
		{1000, "jobid=7 set tres=cpu=9", denied, 0},
		{0, "jobid=7 set tres=gres/gpu=1", " TRES=gres/gpu=1: only cpu, mem, billing and energy", 0},
		{0, "jobid=7 set tres=cpu", "want a list of cpu", 0},
		{0, "jobid=7", " You didn't give me anything to set", 0},
		{0, "set comment=x", " Without a condition", 0},
	} {
		req := &api.AccountingChange{Verb: "modify", Entity: "job", Commit: true}
		into := &req.Where
		for _, w := range strings.Fields(x.line) {
			if w == "set" {
				into = &req.Set
				continue
			}
			key, value, _ := strings.Cut(w, "=")
			*into = append(*into, api.Pair{Name: key, Value: value})
		}
		_, before := c.Snapshot().OutboxRange()
		reply := &api.AccountingChangeReply{}
		err := c.CallOn(t, c, x.uid, api.MethodAccountingChange, req, reply)
		got := reply.Text
		if refused := (*api.Error)(nil); errors.As(err, &refused) {
			got = refused.Output + refused.Text
		}
		if !strings.Contains(got, x.want) {
			t.Errorf("%s: %q, want %q", x.line, got, x.want)
		}
		records := 0
		for _, r := range c.Snapshot().Outbox(before) {
			if r.Correction != nil {
				records++
				for _, a := range r.Correction.Attempts {
					if a.ID == 8 && a.Number != 1 {
						t.Errorf("%s: modified an attempt other than the last", x.line)
					}
				}
			}
		}
		if records != x.records {
			t.Errorf("%s: %d corrections, want %d", x.line, records, x.records)
		}
	}
}

// largeLedger is a ledger of one million jobs owned by bob.
type largeLedger struct {
	fakeLedger
	users []string // user filter of the last query
	read  int
}

func (p *largeLedger) Scan(_ context.Context, _ *state.Snapshot, scan accounting.Scan, f func(*job.Job) bool) error {
	p.users = scan.Users
	for p.read < 1_000_000 {
		p.read++
		if !f(&job.Job{ID: job.ID(p.read), Owner: &job.Owner{UID: 1001, User: "bob"}, Request: &job.Request{}}) {
			break
		}
	}
	return nil
}

type largeHistoryCore struct {
	*handlertest.Core
	past *largeLedger
}

func (c *largeHistoryCore) Ledger() service.Ledger { return c.past }

// A request that matches all jobs must not load them all into the leader's memory.
func TestModifyJob_BoundsLedgerScan(t *testing.T) {
	for _, x := range []struct {
		uid       uint32
		condition api.Pair
		most      int
	}{{1000, api.Pair{Name: "endtime", Value: "4000000000"}, 1}, {1000, api.Pair{Name: "user", Value: "bob"}, 1}, {0, api.Pair{Name: "endtime", Value: "4000000000"}, maxAmendedJobs + 1}} {
		c := &largeHistoryCore{newAccountingCore(t), &largeLedger{}}
		req := &api.AccountingChange{Verb: "modify", Entity: "job", Commit: true, Where: []api.Pair{x.condition}, Set: []api.Pair{{Name: "comment", Value: "x"}}}
		if err := c.CallOn(t, c, x.uid, api.MethodAccountingChange, req, &api.AccountingChangeReply{}); err == nil {
			t.Errorf("user %d, %s=%s: request succeeded, want an error", x.uid, x.condition.Name, x.condition.Value)
		}
		if c.past.read > x.most {
			t.Errorf("user %d, %s=%s: read %d jobs, want at most %d", x.uid, x.condition.Name, x.condition.Value, c.past.read, x.most)
		}
		if x.uid != 0 && len(c.past.users) != 1 {
			t.Errorf("user %d: queried jobs of %v, want exactly one user", x.uid, c.past.users)
		}
	}
}

func TestModifyJob_EnforcesWCKeys(t *testing.T) {
	ended := &job.Job{ID: 7, Owner: &job.Owner{UID: 1000, User: "alice"}, Request: &job.Request{WCKey: "a"}, Account: "phys"}
	c := &historyCore{newAccountingCore(t), fakeLedger{ended}}
	cluster := *c.Snapshot().Cluster()
	cluster.Policy.Enforce = []string{"associations", "wckeys"}
	c.MustApply(t, &state.Configure{Cluster: cluster})
	if _, err := c.Sacctmgr(t, 0, "add user alice wckey=a,b"); err != nil {
		t.Fatal(err)
	}
	for key, isAllowed := range map[string]bool{"b": true, "foreign": false} {
		req := &api.AccountingChange{Verb: "modify", Entity: "job", Commit: true,
			Where: []api.Pair{{Name: "jobid", Value: "7"}}, Set: []api.Pair{{Name: "newwckey", Value: key}}}
		err := c.CallOn(t, c, 1000, api.MethodAccountingChange, req, &api.AccountingChangeReply{})
		if isAllowed != (err == nil) || err != nil && !strings.Contains(err.Error(), api.CodeWCKey.Text()) {
			t.Errorf("newwckey=%s: got %v, want allowed=%t", key, err, isAllowed)
		}
	}
}
