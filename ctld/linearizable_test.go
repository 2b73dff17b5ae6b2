package ctld

import (
	"slices"
	"testing"
	"time"

	"muster/api"
	"muster/api/identity"
	"muster/internal/wire"
)

var bobCaller = api.Caller{UID: 1002, GID: 1002, User: "bob", Group: "bob"}

// A linearizable read on any controller includes writes that were acknowledged to other clients
// via other controllers.
func TestLinearizableRead_SeesAcknowledgedWrites(t *testing.T) {
	t.Parallel()
	tc := newTestCluster(t, 3)
	tc.start(tc.names...)
	tc.waitLeader()
	for n := range byte(12) {
		id, _ := tc.submit(n+1, tc.names[int(n)%len(tc.names)])
		for _, name := range tc.names {
			r := api.Call{Method: api.MethodJobs.Name, Read: api.ReadLinearizable}
			query := &api.JobQuery{AnyState: true, Jobs: []api.JobRef{{ID: id}}}
			client := tc.client(identity.Login, "login", name)
			var chunks [][]byte
			var end *api.End
			tc.waitFor("the query is answered", func() bool { // a busy machine may cause an election
				chunks, end = call(t, client, bobCaller, r, query)
				return end.Err == nil || !end.Err.IsRetryable()
			})
			if end.Err != nil {
				t.Fatalf("query for acknowledged job %d on %s: %+v", id, name, end.Err)
			}
			var list api.JobList
			for _, c := range chunks {
				if err := wire.Decode(c, &list); err != nil {
					t.Fatal(err)
				}
			}
			if !slices.ContainsFunc(list.Jobs, func(j api.JobRecord) bool { return j.ID == id }) {
				t.Fatalf("%s does not list job %d, which was just acknowledged", name, id)
			}
		}
	}
}

// Without a quorum, linearizable reads fail and local reads still succeed.
func TestLinearizableRead_FailsWithoutQuorum(t *testing.T) {
	t.Parallel()
	tc := newTestCluster(t, 3)
	tc.start(tc.names...)
	leader, followers := tc.waitLeader()
	tc.stop(leader.cfg.Name)
	tc.stop(followers[0].cfg.Name)
	c := tc.client(identity.Login, "login", followers[1].cfg.Name)
	_, end := call(t, c, bobCaller, api.Call{Method: api.MethodJobs.Name, Read: api.ReadLinearizable}, &api.JobQuery{})
	if end.Err == nil || end.Err.Kind != api.ErrUnavailable {
		t.Errorf("linearizable read: got %+v, want ErrUnavailable", end.Err)
	}
	_, end = call(t, c, bobCaller, api.Call{Method: api.MethodJobs.Name}, &api.JobQuery{})
	if end.Err != nil {
		t.Errorf("local read: %+v", end.Err)
	}
}

// A leader that has lost its quorum must not reject a write based on its possibly stale state.
func TestWrite_NotRejectedWithoutQuorum(t *testing.T) {
	t.Parallel()
	tc := newTestCluster(t, 3)
	tc.start(tc.names...)
	leader, followers := tc.waitLeader()
	c := tc.client(identity.Login, "login", leader.cfg.Name)
	hold := api.Call{Method: api.MethodControlJob.Name, RequestID: api.NewRequestID(), FirstTry: time.Now().UnixMilli()}
	body := &api.ControlRequest{Verb: "hold", Jobs: []string{"999"}}
	if chunks, end := call(t, c, bobCaller, hold, body); end.Err != nil || len(chunks) != 1 {
		t.Fatalf("with a quorum: got %+v and %d chunks, want one chunk reporting an unknown job", end.Err, len(chunks))
	}
	for _, f := range followers {
		tc.stop(f.cfg.Name)
	}
	chunks, end := call(t, c, bobCaller, hold, body)
	if end.Err == nil { // a follower's last heartbeat response can confirm one request
		chunks, end = call(t, c, bobCaller, hold, body)
	}
	if end.Err == nil || end.Err.Kind != api.ErrUnavailable || len(chunks) > 0 {
		t.Errorf("without a quorum: got %+v and %d chunks, want ErrUnavailable and none", end.Err, len(chunks))
	}
}

// An agent remembers the index of each user's last write, which a cluster that was restored from a backup has not reached.
func TestRead_IgnoresIndexFromBeforeRestore(t *testing.T) {
	t.Parallel()
	tc := newTestCluster(t, 3)
	tc.start(tc.names...)
	tc.waitLeader()
	for _, name := range tc.names {
		client := tc.client(identity.Login, "login", name)
		for _, level := range []api.ReadLevel{api.ReadLocal, api.ReadLinearizable} {
			tc.waitFor(name+" answers", func() bool {
				_, end := call(t, client, alice, api.Call{Method: api.MethodJobs.Name, Read: level, MinIndex: 1 << 40}, &api.JobQuery{})
				return end.Err == nil
			})
		}
	}
}

// A leader that has been replaced does not know the newest jobs. Its answer would fail their srun or end a wait early.
func TestLongPoll_JobIsNotUnknownWithoutQuorum(t *testing.T) {
	t.Parallel()
	for _, request := range []*api.Call{
		api.MethodStep.NewCall(&api.StepRequest{Job: 999}),
		api.MethodDiagnoseStep.NewCall(&api.DiagnoseStepRequest{Job: 999}),
		api.MethodWaitJob.NewCall(&api.WaitRequest{Job: 999}),
		api.MethodReady.NewCall(&api.ReadyRequest{Job: 999}),
	} {
		t.Run(request.Method, func(t *testing.T) {
			t.Parallel()
			tc := newTestCluster(t, 3)
			tc.start(tc.names...)
			leader, followers := tc.waitLeader()
			c := tc.client(identity.Login, "login", leader.cfg.Name)
			request.RequestID, request.FirstTry = api.NewRequestID(), time.Now().UnixMilli()
			if _, end := call(t, c, bobCaller, *request, nil); end.Err != nil && end.Err.Kind != api.ErrNotFound {
				t.Fatalf("with a quorum: got %+v, want an unknown job", end.Err)
			}
			for _, f := range followers {
				tc.stop(f.cfg.Name)
			}
			_, end := call(t, c, bobCaller, *request, nil)
			if end.Err == nil || end.Err.Kind == api.ErrNotFound { // a follower's last heartbeat response can confirm one request
				_, end = call(t, c, bobCaller, *request, nil)
			}
			if end.Err == nil || end.Err.Kind != api.ErrUnavailable {
				t.Errorf("without a quorum: got %+v, want ErrUnavailable", end.Err)
			}
		})
	}
}
