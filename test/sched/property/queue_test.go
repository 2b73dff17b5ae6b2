package property

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"muster/job"
)

// feature is a cluster setting or job option under which a random queue is run.
type feature struct {
	conf            string    // extra cluster.toml lines, starting in [policy]
	options         []options // half of the jobs get one of these
	reservation     string    // fields of a reservation that starts in 30 minutes
	limit           string    // see enforceLimit
	hetero          bool      // some jobs have a second component
	unlimited       bool      // half of the jobs have no time limit
	allowOvertaking bool      // see testCluster
}

func features() map[string]feature {
	const other = "\n[[partition]]\nname = \"other\"\nnodes = \"a[1-4]\"\n"
	const preempt = "preempt = \"partition_prio\"\n"
	inOther := []options{{"partition=other": 0}}
	return map[string]feature{
		"default":                     {},
		"arrays":                      {options: []options{{"array=1-": 3}}},
		"time-min":                    {options: []options{{"time-min": 1}}},
		"two partitions":              {conf: other, options: []options{{"partition=other": 0}, {"partition=main,other": 0}}},
		"shared cores":                {conf: other + `oversubscribe = "FORCE:2"`, options: inOther},
		"least loaded":                {conf: other + `lln = true`, options: inOther},
		"single threads":              {conf: `allocate_cores = false`},
		"shared memory":               {conf: `track_memory = false`},
		"reserved nodes":              {reservation: "Nodes=a[1-2],t1"},
		"reserved cores":              {reservation: "Nodes=a2 CoreCnt=4"},
		"reserved license":            {reservation: "Nodes=s1 Licenses=foo:3"},
		"time-min before reservation": {reservation: "Nodes=ALL", options: []options{{"time-min": 1}}},
		"exempt time":                 {conf: preempt + `preempt_exempt_time = "5m"` + other + `priority_tier = 2`, options: inOther, allowOvertaking: true},
		"heterogeneous":               {hetero: true},
		"balanced":                    {conf: `order = "balanced"`},
		"requeue":                     {conf: preempt + other + `priority_tier = 2`, options: inOther, allowOvertaking: true},
		"suspend":                     {conf: preempt + `preempt_mode = "SUSPEND"` + other + `priority_tier = 2`, options: inOther, allowOvertaking: true},
	}
}

// Every job gets what it requested by its promised time, and the state machine accepts every
// start.
func TestQueue_RunsAsPromised(t *testing.T) {
	for name, f := range features() {
		t.Run(name, func(t *testing.T) { forEachCluster(t, 12, f.conf, f.run) })
	}
}

// All jobs run even if many have no time limit, so that others have no planned start and only keep
// their place in the queue.
func TestQueue_DrainsWithoutTimeLimits(t *testing.T) {
	for name, f := range features() {
		f.unlimited = true
		f.allowOvertaking = true
		t.Run(name, func(t *testing.T) { forEachCluster(t, 7, f.conf, f.run) })
	}
}

// All jobs run under account limits: jobs do not deadlock waiting for each other's share of a
// limit.
func TestQueue_DrainsUnderAccountLimits(t *testing.T) {
	for name, f := range features() {
		f.limit = "account science set grpjobs=3 grptres=node=12"
		f.allowOvertaking = true
		t.Run(name, func(t *testing.T) { forEachCluster(t, 2, f.conf, f.run) })
	}
}

func (f feature) run(tc *testCluster, r *rand.Rand) {
	const jobs, minutes = 20, 2000 // long enough to run all jobs one after another
	tc.allowOvertaking = f.allowOvertaking
	if f.limit != "" {
		tc.enforceLimit(f.limit)
		tc.quickCycleFirst = true
	}
	if f.reservation != "" {
		fields := fmt.Sprint(f.reservation, " Users=root Duration=20 StartTime=", (tc.Time/60_000+30)*60)
		if _, err := tc.Reserve(tc.t, "create", "r", strings.Fields(fields)...); err != nil {
			tc.t.Fatal(err)
		}
	}
	for i := range jobs {
		components := []options{randomOptions(r)}
		if len(f.options) > 0 && r.IntN(2) == 0 {
			components[0].addOneOf(r, f.options...)
		}
		if f.hetero && r.IntN(2) == 0 {
			components = append(components, options{"ntasks": 1 + r.IntN(2), "gres=gpu:": 1, "time": components[0]["time"]})
		}
		if f.unlimited && r.IntN(2) == 0 {
			for _, o := range components {
				delete(o, "time")
			}
		}
		tc.submit(components...)
		if i%2 == 1 {
			tc.advanceMinute()
		}
	}
	unfinished := func() []*job.Job {
		return slices.AppendSeq(slices.Collect(tc.Snapshot().PendingJobs()), tc.Snapshot().AllocatedJobs())
	}
	for i := 0; i < minutes && len(unfinished()) > 0; i++ {
		tc.advanceMinute()
	}
	for _, j := range unfinished() {
		tc.t.Errorf("job %v never finished: %v", tc.jobOptions(j.ID), j.State)
	}
}
