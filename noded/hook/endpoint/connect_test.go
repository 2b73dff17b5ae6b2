package endpoint

import (
	"testing"

	"muster/api/pb"
	"muster/noded/hook"
)

func TestAdmit_JobsOfOneUserLeaveConnectionsForOthers(t *testing.T) {
	p := NewProvider(t.Context(), "", nil, nil)
	// fill starts a job, and returns how many connections it gets.
	fill := func(id, uid uint32) (n int) {
		attempt := &pb.Attempt{Job: id}
		p.servers[hook.KeyOf(attempt)] = &server{attempt: &hook.Attempt{Launch: &pb.Launch{Uid: uid, Endpoint: &pb.Endpoint{Secret: "s"}}}}
		for ; ; n++ {
			if _, _, err := p.admit(&pb.ConnectRequest{Attempt: attempt, Secret: "s"}); err != nil {
				return n
			}
		}
	}
	if got := [...]int{fill(1, 1000), fill(2, 1000), fill(3, 1001)}; got != [...]int{2048, 0, 1024} {
		t.Errorf("two jobs of one user and one of another got %v connections", got)
	}
}
