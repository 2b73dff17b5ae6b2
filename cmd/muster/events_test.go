package main

import (
	"bytes"
	"errors"
	"slices"
	"testing"
	"testing/synctest"

	"muster/api"
	"muster/event"
	"muster/health"
	"muster/internal/taskset"
	"muster/job"
)

func TestEventStream_FollowsThroughOutages(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		unavailable := api.Errorf(api.ErrUnavailable, "no leader")
		denied := api.Denied("token expired")
		failures := []error{nil, unavailable, &api.NoAgentError{}, nil, denied}
		var asked []uint64
		warnings := 0
		s := &eventStream{
			fetch: func(q *api.EventQuery) (*api.EventList, error) {
				asked = append(asked, q.After)
				return &api.EventList{Next: q.After + 10}, failures[len(asked)-1]
			},
			print: func(*api.EventList) error { return nil },
			warn:  func(error) { warnings++ },
		}
		err := s.run(api.EventQuery{Wait: true})
		if want := []uint64{0, 10, 10, 10, 20}; !errors.Is(err, denied) || !slices.Equal(asked, want) || warnings != 1 {
			t.Errorf("got error %v, cursors %v and %d warnings; want %v, %v and 1", err, asked, warnings, denied, want)
		}
	})
}

func TestWriteEvents(t *testing.T) {
	const at = job.Time(1_700_000_000_250)
	xid := health.Finding{Check: health.CheckXid, ErrorCode: 79, Device: "gpu3", Severity: health.SeverityBroken, Summary: "Xid 79"}
	page := &api.EventList{Events: []event.Event{
		{Cursor: 1, At: at, Type: event.Dropped, Dropped: event.Jobs},
		{Cursor: 2, At: at, Type: event.JobSubmitted, Job: &event.Job{ID: 7, ArrayID: 7, Tasks: taskset.Range(0, 10), State: job.Pending, Name: "a\nb", User: "alice", Partition: "main"}},
		{Cursor: 3, At: at, Type: event.JobEnded, Job: &event.Job{ID: 8, Name: "x", User: "bob", Partition: "main", Nodes: "n1", State: job.Completed}},
		{Cursor: 4, At: at, Type: event.NodeDrained, Node: &event.Node{Name: "n1", Reason: "fan", User: "root"}},
		{Cursor: 5, At: at, Type: event.HealthType(health.Raised), Health: &health.Transition{
			Node: "n2", Jobs: []job.ID{9}, Condition: &health.Condition{Finding: xid, Action: health.ActionFail, First: at, Last: at, Count: 1}}},
		{Cursor: 6, At: at, Type: event.ControllerElected, Controller: &event.Controller{Leader: "c2", Since: at - 900}},
	}}
	for asJSON, want := range map[bool]string{
		false: `2023-11-14T22:13:20.250      1  dropped               job events up to this point are no longer retained
2023-11-14T22:13:20.250      2  job.submitted         "job 7_[0-9] (a\nb) of alice"
2023-11-14T22:13:20.250      3  job.ended             job 8 (x) of bob on n1: COMPLETED, exit code 0:0
2023-11-14T22:13:20.250      4  node.drained          n1: fan (by root)
2023-11-14T22:13:20.250      5  health.raised         n2 gpu3: Xid 79 [xid, broken, fail]
2023-11-14T22:13:20.250      6  controller.elected    c2 is the leader, after 900ms without one
`,
		true: `{"cursor":1,"time":"2023-11-14T22:13:20.250Z","type":"dropped","message":"job events up to this point are no longer retained","category":"job"}
{"cursor":2,"time":"2023-11-14T22:13:20.250Z","type":"job.submitted","message":"job 7_[0-9] (a\nb) of alice","job_id":7,"job":{"id":"7","name":"a\nb","user":"alice","uid":0,"partition":"main","state":"PENDING","restarts":0,"array_job_id":7,"array_tasks":"0-9"}}
{"cursor":3,"time":"2023-11-14T22:13:20.250Z","type":"job.ended","message":"job 8 (x) of bob on n1: COMPLETED, exit code 0:0","job_id":8,"job":{"id":"8","name":"x","user":"bob","uid":0,"partition":"main","state":"COMPLETED","restarts":0,"nodes":"n1","exit_code":0}}
{"cursor":4,"time":"2023-11-14T22:13:20.250Z","type":"node.drained","message":"n1: fan (by root)","node":"n1","reason":"fan","user":"root"}
{"cursor":5,"time":"2023-11-14T22:13:20.250Z","type":"health.raised","message":"n2 gpu3: Xid 79 [xid, broken, fail]","node":"n2","condition":{"check":"xid","code":79,"device":"gpu3","severity":"broken","summary":"Xid 79","evidence":"","owner":"","first_time":"2023-11-14T22:13:20.250Z","last_time":"2023-11-14T22:13:20.250Z","count":1,"action":"fail"},"affected_job_ids":[9]}
{"cursor":6,"time":"2023-11-14T22:13:20.250Z","type":"controller.elected","message":"c2 is the leader, after 900ms without one","leader":"c2","outage_start_time":"2023-11-14T22:13:19.350Z"}
`,
	} {
		var out bytes.Buffer
		if err := writeEvents(&out, page, asJSON); err != nil {
			t.Fatal(err)
		}
		if got := out.String(); got != want {
			t.Errorf("output with asJSON=%t:\n%s\nwant:\n%s", asJSON, got, want)
		}
	}
}
