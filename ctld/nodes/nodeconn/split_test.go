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
		d.Attempts = append(d.Attempts, &pb.DesiredAttempt{Attempt: &pb.Attempt{Job: id}})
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
	if listed := len(list[len(list)-1].Desired.Attempts); launched != jobs || listed != jobs {
		t.Errorf("%d attempts launched and %d in the full desired state, want %d of each", launched, listed, jobs)
	}
}

func TestSendDesired_SplitsLargeEpilogEnvironments(t *testing.T) {
	const jobs = 100
	d := &pb.DesiredState{Full: true}
	for id := range uint32(jobs) {
		d.Attempts = append(d.Attempts, &pb.DesiredAttempt{Attempt: &pb.Attempt{Job: id}, EpilogEnv: &pb.EpilogEnv{Env: [][]byte{make([]byte, 100<<10)}}})
	}
	want := attemptBytes(d.Attempts...)
	b := NewMailbox()
	SendDesired(b, &pb.ToNode{Desired: d})
	list, _ := b.Take()
	got := 0
	for i, m := range list {
		n := attemptBytes(m.Desired.Attempts...)
		got += n
		if n > maxLaunchBytes || m.Desired.Full && len(m.Desired.Attempts) != jobs {
			t.Errorf("message %d: %d bytes, %d attempts", i, n, len(m.Desired.Attempts))
		}
	}
	if got != want {
		t.Errorf("%d bytes have arrived, want %d", got, want)
	}
}
