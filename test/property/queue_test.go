package property

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"muster/job"
)

// feature is something that jobs meet with besides each other.
type feature struct {
	conf       string    // lines of the cluster file, from within [policy] on
	options    []options // half of the jobs get one of these
	reserve    string    // fields of a reservation that begins in half an hour
	limit      string    // see limitBy
	hetero     bool      // some jobs have a second component
	unlimited  bool      // half of the jobs have no time limit
	overtaking bool      // see site
}

func features() map[string]feature {
	const other = "\n[[partition]]\nname = \"other\"\nnodes = \"a[1-4]\"\n"
	const preempt = "preempt = \"partition_prio\"\n"
	inOther := []options{{"partition=other": 0}}
	return map[string]feature{
		"nothing":          {},
		"arrays":           {options: []options{{"array=1-": 3}}},
		"shorter limits":   {options: []options{{"time-min": 1}}},
		"two partitions":   {conf: other, options: []options{{"partition=other": 0}, {"partition=main,other": 0}}},
		"shared cores":     {conf: other + `oversubscribe = "FORCE:2"`, options: inOther},
		"least loaded":     {conf: other + `lln = true`, options: inOther},
		"single threads":   {conf: `allocate_cores = false`},
		"shared memory":    {conf: `track_memory = false`},
		"reserved nodes":   {reserve: "Nodes=a[1-2],t1"},
		"reserved cores":   {reserve: "Nodes=a2 CoreCnt=4"},
		"reserved licence": {reserve: "Nodes=s1 Licenses=foo:3"},
		"time to spare":    {reserve: "Nodes=ALL", options: []options{{"time-min": 1}}},
		"exempt time":      {conf: preempt + `preempt_exempt_time = "5m"` + other + `priority_tier = 2`, options: inOther, overtaking: true},
		"components":       {hetero: true},
		"balanced":         {conf: `order = "balanced"`, overtaking: true},
		"requeue":          {conf: preempt + other + `priority_tier = 2`, options: inOther, overtaking: true},
		"suspend":          {conf: preempt + `preempt_mode = "SUSPEND"` + other + `priority_tier = 2`, options: inOther, overtaking: true},
	}
}

// Each job gets what it asks for, by the time that it was told, and state takes each start.
func TestAQueueRunsAsPromised(t *testing.T) {
	for name, f := range features() {
		t.Run(name, func(t *testing.T) { eachSite(t, 12, f.conf, f.run) })
	}
}

// The same where many have no planned start, and keep their turn.
func TestAQueueWithoutLimitsRunsThrough(t *testing.T) {
	for name, f := range features() {
		f.unlimited = true
		f.overtaking = true
		t.Run(name, func(t *testing.T) { eachSite(t, 7, f.conf, f.run) })
	}
}

// The same under limits of the account: no jobs wait for each other's turns.
func TestAQueueUnderAccountLimitsRunsThrough(t *testing.T) {
	for name, f := range features() {
		f.limit = "account science set grpjobs=3 grptres=node=12"
		f.overtaking = true
		t.Run(name, func(t *testing.T) { eachSite(t, 2, f.conf, f.run) })
	}
}

func (f feature) run(s *site, r *rand.Rand) {
	const jobs, minutes = 20, 2000 // enough for all of them one after the other
	s.overtaking = f.overtaking
	if f.limit != "" {
		s.limitBy(f.limit)
		s.quickFirst = true
	}
	if f.reserve != "" {
		fields := fmt.Sprint(f.reserve, " Users=root Duration=20 StartTime=", (s.Time/60_000+30)*60)
		if _, err := s.Reserve(s.t, "create", "r", strings.Fields(fields)...); err != nil {
			s.t.Fatal(err)
		}
	}
	for i := range jobs {
		components := []options{randomOptions(r)}
		if len(f.options) > 0 && r.IntN(2) == 0 {
			components[0].oneOf(r, f.options...)
		}
		if f.hetero && r.IntN(2) == 0 {
			components = append(components, options{"ntasks": 1 + r.IntN(2), "gres=gpu:": 1, "time": components[0]["time"]})
		}
		if f.unlimited && r.IntN(2) == 0 {
			for _, o := range components {
				delete(o, "time")
			}
		}
		s.submit(components...)
		if i%2 == 1 {
			s.minute()
		}
	}
	left := func() []*job.Job {
		return slices.AppendSeq(slices.Collect(s.Snapshot().PendingJobs()), s.Snapshot().AllocatedJobs())
	}
	for i := 0; i < minutes && len(left()) > 0; i++ {
		s.minute()
	}
	for _, j := range left() {
		s.t.Errorf("never done: %v: %v", s.optionsOf(j.ID), j.State)
	}
}
