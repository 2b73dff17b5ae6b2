package priority

import (
	"slices"
	"testing"

	"muster/accounting"
	"muster/job"
	"muster/test/framework/accounts"
)

// The earliest jobs get the free accrual slots, and a full QOS does not block other QOS.
func TestStartAccruing(t *testing.T) {
	rules := accounting.NewRules(accounts.RegistryWithQOS(t, accounting.QOS{Limits: accounting.Limits{GrpJobsAccrue: accounting.AtMost(2)}}), []string{"limits"})
	var queue []*job.Job
	submit := func(f func(*job.Job)) job.ID {
		j := &job.Job{ID: job.ID(len(queue) + 1), State: job.Pending, Owner: &job.Owner{User: "root"}, Account: "root", QOS: "q",
			Request: &job.Request{}, Times: job.Times{Eligible: 1000}}
		if f != nil {
			f(j)
		}
		queue = append(queue, j)
		return j.ID
	}
	a := submit(nil)
	b := submit(nil)
	submit(nil)
	other := submit(func(j *job.Job) { j.QOS = accounting.DefaultQOS })
	submit(func(j *job.Job) { j.Times.Eligible = 9000 })
	submit(func(j *job.Job) { j.Times.Accrue = 1000 })
	slices.Reverse(queue)
	if got, want := StartAccruing(rules, accounts.NoUsage{}, slices.Values(queue), 5000), []job.ID{a, b, other}; !slices.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
}
