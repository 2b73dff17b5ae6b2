package admit

import (
	"context"
	"strconv"
	"testing"
	"time"

	"muster/api"
	"muster/ctld/service"
	"muster/job"
	"muster/sched/explain"
	"muster/test/framework/handlertest"
)

// countingCore counts the analyses, none of which finishes.
type countingCore struct {
	*handlertest.Core
	analyses int
}

func (c *countingCore) Explain(context.Context, uint32, job.ID) (*explain.Explanation, bool, error) {
	c.analyses++
	return nil, false, service.ErrUnfinished
}

func TestSubmit_AnalyzesFewJobsAndOnlyNearAMaintenance(t *testing.T) {
	c := &countingCore{Core: newCore(t)}
	id, err := c.Submit(t, 0, func(j *api.SubmitJob) { j.Request.Timing.Limit = 60 })
	if err != nil {
		t.Fatal(err)
	}
	request := *c.Snapshot().Job(id).Request
	submit := func(times, want int) {
		t.Helper()
		c.analyses = 0
		for range times {
			req := &api.SubmitRequest{Script: []byte("#!/bin/sh\n"), Jobs: []api.SubmitJob{{Request: request}}}
			var reply api.SubmitReply
			if err := c.CallOn(t, c, 0, api.MethodSubmit, req, &reply); err != nil || len(reply.Messages) > 0 {
				t.Fatalf("got %v and the messages %q", err, reply.Messages)
			}
		}
		if c.analyses != want {
			t.Errorf("got %d analyses, want %d", c.analyses, want)
		}
	}
	reserve := func(name string, after time.Duration, flags string) {
		t.Helper()
		start := strconv.FormatInt(c.Time.Add(after).Std().Unix(), 10)
		if _, err := c.Reserve(t, "create", name, "Nodes=ALL", "Users=root", "Duration=60", "StartTime="+start, "Flags="+flags); err != nil {
			t.Fatal(err)
		}
	}
	submit(1, 0)
	reserve("course", 5*time.Hour, "IGNORE_JOBS")
	reserve("distant", 7*24*time.Hour, "MAINT")
	submit(1, 0)
	reserve("soon", 30*time.Minute, "MAINT")
	submit(2*maxExaminations, maxExaminations)
	c.Time = c.Time.Add(examinationWindow)
	submit(1, 1)
}
