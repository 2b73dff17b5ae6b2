package ctld

import (
	"context"
	"slices"
	"testing"

	"muster/api"
	"muster/ctld/service"
	"muster/gres"
	"muster/internal/wire"
	"muster/job"
	"muster/sched"
	"muster/sched/feed"
	"muster/state"
	"muster/test/handlertest"
)

// nonBlockingCore cancels the request whenever a handler would wait for a state change.
type nonBlockingCore struct {
	*handlertest.Core
	cancel context.CancelFunc
}

func (c nonBlockingCore) Changed(*state.Snapshot) <-chan struct{} {
	c.cancel()
	return nil
}
func (nonBlockingCore) Diagnosis(job.ID) (sched.Diagnosis, bool) { return sched.Diagnosis{}, false }
func (nonBlockingCore) Usage(job.ID) (job.Usage, bool)           { return job.Usage{}, false }

type seedCall struct {
	method string
	body   wire.Message
}

// seedCalls returns RPCs that refer to job 1, which is running, and job 2, a pending array.
func seedCalls() []seedCall {
	rich := handlertest.MinimalSubmit()
	rich.Jobs[0].Array, rich.Jobs[0].Dependency = "1-5:2%2", "after:1"
	q := &rich.Jobs[0].Request
	q.Size = job.Size{MinNodes: 1, MaxNodes: 2, Tasks: 2, CPUsPerTask: 2}
	q.GRES.PerNode = gres.Spec{{Name: "gpu", Count: 1}}
	q.Licenses = "foo:1"
	q.Placement.Constraint = "[fast*1]"
	return []seedCall{
		{api.MethodSubmit, rich},
		{api.MethodAllocate, handlertest.MinimalSubmit()},
		{api.MethodSetCrontab, &api.CrontabRequest{Text: "x", Entries: []api.CrontabEntry{{Job: handlertest.MinimalSubmit().Jobs[0], Script: rich.Script, Cron: job.Cron{Spec: "@daily"}}}}},
		{api.MethodUpdateJob, &api.UpdateRequest{Action: "update", Pairs: []api.Pair{{Name: "JobId", Value: "2_1"}, {Name: "NumNodes", Value: "1-2"}}}},
		{api.MethodCancel, &api.CancelRequest{Jobs: []string{"1.0", "2_[1-2]"}}},
		{api.MethodControlJob, &api.ControlRequest{Verb: "requeue", Jobs: []string{"1"}}},
		{api.MethodComplete, &api.CompleteRequest{Job: 1}},
		{api.MethodWaitJob, &api.WaitRequest{Job: 2}},
		{api.MethodStep, &api.StepRequest{Job: 1, Name: "s"}},
		{api.MethodStepEnd, &api.StepEndRequest{Job: 1}},
		{api.MethodJobs, &api.JobQuery{Jobs: []api.JobRef{{ID: 2, HasTask: true, Task: 1}}}},
		{api.MethodAccountingChange, &api.AccountingChange{Verb: "modify", Entity: "user", Names: []string{"alice"}, Set: []api.Pair{{Name: "defaultaccount", Value: "a"}}}},
	}
}

// FuzzCalls checks that no user input causes a panic in a handler or the state machine, or later
// when the jobs are scheduled and listed.
func FuzzCalls(f *testing.F) {
	seeds := seedCalls()
	for i, s := range seeds {
		f.Add(uint8(i), wire.Encode(nil, s.body))
	}
	f.Fuzz(func(t *testing.T, method uint8, body []byte) {
		tryCall(t, seeds[int(method)%len(seeds)].method, body)
	})
}

func tryCall(t *testing.T, method string, body []byte) {
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	c := nonBlockingCore{handlertest.New(t, allMethods()), cancel}
	c.RunJob(t, "n1")
	if _, err := c.Submit(t, 1000, func(j *api.SubmitJob) { j.Array = "1-3" }); err != nil {
		t.Fatal(err)
	}
	r := &service.Request{Call: api.Call{Method: method, Body: body}, Caller: api.Caller{UID: 1000, User: "alice"}, Send: func([]byte) error { return nil }}
	c.Methods[slices.IndexFunc(c.Methods, func(m service.Method) bool { return m.Name == method })].Handle(ctx, c, r) // errors are expected
	feed.New().Update(c.Snapshot()).Plan(c.Now(), sched.Budget{Steps: 10_000})
	if err := c.CallOn(t, c, 1001, api.MethodJobs, &api.JobQuery{AnyState: true, Fields: ^api.JobFields(0)}, new(api.JobList)); err != nil {
		t.Errorf("another user's listing: %v", err)
	}
}
