package query

import (
	"slices"
	"testing"

	"muster/accounting"
	"muster/api"
	"muster/ctld/service"
	"muster/internal/wire"
	"muster/job"
	"muster/partition"
	"muster/state"
)

// Each PrivateData category hides its records from ordinary users but not from root or operators.
func TestPrivateData(t *testing.T) {
	c := newSharesCore(t)
	id := c.submit(t, nil) // owned by UID 1001
	c.mustApply(t, &state.UpdateRegistry{BaseSerial: c.m.Snapshot().Registry().Serial, Changes: []accounting.Change{{User: &accounting.User{Name: "carol", Admin: accounting.Operator}},
		{Account: &accounting.Account{Name: "phys", Coordinators: []string{"bob"}}}}})
	for name, res := range map[string]partition.Reservation{
		"all": {}, "alices": {Users: []string{"alice"}}, "bobs": {Users: []string{"bob"}}, "phys": {Accounts: []string{"phys"}}, "notphys": {Accounts: []string{"-phys"}},
	} {
		res.Name = name
		res.Start = c.now + job.Time(3_600_000)
		res.End = c.now + job.Time(7_200_000)
		res.Nodes = []job.NodeID{1}
		c.mustApply(t, &state.SetReservation{Create: true, Value: res})
	}
	as := func(user string, uid uint32, method string, q, reply wire.Message) string {
		for _, m := range Methods() {
			if m.Name == method {
				r := &service.Request{Call: api.Call{Method: method, Body: wire.Encode(nil, q)}, Caller: api.Caller{Authority: api.AuthorityLogin, UID: uid, User: user}}
				r.Send = func(b []byte) error { return wire.Decode(b, reply) }
				if err := m.Handle(t.Context(), c, r); err != nil {
					return err.Error()
				}
			}
		}
		return ""
	}
	for _, private := range []bool{false, true} {
		cluster := *c.m.Snapshot().Cluster()
		if private {
			cluster.Policy.Permissions.PrivateData = []string{"jobs", "nodes", "partitions", "reservations"}
		}
		c.mustApply(t, &state.Configure{Cluster: cluster})
		for _, caller := range []struct {
			user string
			uid  uint32
		}{{"root", 0}, {"alice", 1000}, {"bob", 1002}, {"carol", 1003}} {
			hidden := private && (caller.user == "alice" || caller.user == "bob")
			wantErr := map[bool]string{true: "Access/permission denied"}[hidden]
			var nodes api.NodeList
			if got := as(caller.user, caller.uid, api.MethodNodes.Name, &api.NodeQuery{}, &nodes); got != wantErr {
				t.Errorf("nodes, private %v, %s: %q", private, caller.user, got)
			}
			var parts api.PartitionList
			if got := as(caller.user, caller.uid, api.MethodPartitions.Name, &api.PartitionQuery{}, &parts); got != wantErr {
				t.Errorf("partitions, private %v, %s: %q", private, caller.user, got)
			}
			var jobs api.JobList
			as(caller.user, caller.uid, api.MethodJobs.Name, &api.JobQuery{AnyState: true}, &jobs)
			if seen := slices.ContainsFunc(jobs.Jobs, func(j api.JobRecord) bool { return j.ID == id }); seen == (hidden && caller.user != "bob") { // bob coordinates its account
				t.Errorf("another user's job, private %v, %s: seen %v", private, caller.user, seen)
			}
			var list api.ReservationList
			as(caller.user, caller.uid, api.MethodReservations.Name, &api.NameQuery{}, &list)
			var names []string
			for _, r := range list.Reservations {
				names = append(names, r.Name)
			}
			slices.Sort(names)
			want := []string{"alices", "all", "bobs", "notphys", "phys"}
			if hidden {
				want = []string{caller.user + "s", "phys"}
			}
			if !slices.Equal(names, want) {
				t.Errorf("reservations, private %v, %s: %q", private, caller.user, names)
			}
		}
	}
}

func TestVisibility_NoCoordinatorRightsFromComputeNode(t *testing.T) {
	c := newSharesCore(t)
	c.mustApply(t, &state.UpdateRegistry{BaseSerial: c.Snapshot().Registry().Serial, Changes: []accounting.Change{{Account: &accounting.Account{Name: "phys", Coordinators: []string{"bob"}}}}})
	cluster := *c.Snapshot().Cluster()
	cluster.Policy.Permissions.PrivateData = []string{"jobs"}
	c.mustApply(t, &state.Configure{Cluster: cluster})
	for plain, authority := range map[bool]api.Authority{false: api.AuthorityLogin, true: api.AuthorityUser} {
		r := &service.Request{Caller: api.Caller{UID: 1002, User: "bob", Authority: authority}}
		if vis := r.Visibility(c.Snapshot(), "jobs").CanSeeJob(&job.Job{Owner: &job.Owner{}, Account: "phys"}); vis == plain {
			t.Errorf("from a compute node: %t, sees another's job: %t", plain, vis)
		}
	}
}

// activeUsersCore reports requests by alice and bob.
type activeUsersCore struct{ *fakeCore }

func (activeUsersCore) Counters() service.Counters {
	return service.Counters{Users: map[uint32]service.UserCount{1000: {User: "alice"}, 1002: {User: "bob"}}}
}

func TestPrivateData_HidesOtherUsersInStats(t *testing.T) {
	alice := api.Caller{Authority: api.AuthorityLogin, UID: 1000, User: "alice"}
	for _, tt := range []struct {
		category string
		caller   api.Caller
		want     []string
	}{
		{"nodes", alice, []string{"alice", "bob"}},
		{"users", alice, []string{"alice"}},
		{"jobs", alice, []string{"alice"}},
		{"users", api.Caller{Authority: api.AuthorityLogin, User: "root"}, []string{"alice", "bob"}},
	} {
		c := newSharesCore(t)
		cluster := *c.Snapshot().Cluster()
		cluster.Policy.Permissions.PrivateData = []string{tt.category}
		c.mustApply(t, &state.Configure{Cluster: cluster})
		var reply api.StatsReply
		r := &service.Request{Caller: tt.caller}
		r.Send = func(b []byte) error { return wire.Decode(b, &reply) }
		if err := serve(t.Context(), activeUsersCore{c}, api.MethodStats, r); err != nil {
			t.Fatal(err)
		}
		var got []string
		for _, u := range reply.Users {
			got = append(got, u.User)
		}
		if !slices.Equal(got, tt.want) {
			t.Errorf("private %s: %s sees %q, want %q", tt.category, tt.caller.User, got, tt.want)
		}
	}
}
