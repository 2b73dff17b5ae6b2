package nodeconn

import (
	"testing"

	"muster/api/pb"
)

func TestSendDesired_SplitsLargeLaunches(t *testing.T) {
	const jobs = 100
	info := &pb.JobInfo{Request: make([]byte, 500<<10)}
	d := &pb.DesiredState{Full: true}
	for id := range uint32(jobs) {
		d.Launch = append(d.Launch, &pb.Launch{Attempt: &pb.Attempt{Job: id}, Info: info})
	}
	b := NewMailbox()
	SendDesired(b, &pb.ToNode{Config: &pb.NodeConfig{}, Desired: d})
	list, _ := b.Take()
	launched := 0
	for i, m := range list {
		launched += len(m.Desired.Launch)
		if n := len(m.Desired.Launch) * len(info.Request); n > maxLaunchBytes || (m.Config != nil) != (i == 0) || m.Desired.Full != (i == len(list)-1) {
			t.Errorf("message %d: %d bytes, has config %t, full %t", i, n, m.Config != nil, m.Desired.Full)
		}
	}
	if listed := len(d.Keep) + len(d.Launch); launched != jobs || listed != jobs {
		t.Errorf("%d attempts launched and %d in the full desired state, want %d of each", launched, listed, jobs)
	}
}
