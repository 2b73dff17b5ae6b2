package nodeconn

import (
	"testing"

	"google.golang.org/protobuf/proto"

	"muster/api/pb"
)

// Routine heartbeats are batched intact, and all other messages are sent individually.
func TestHeartbeatBatcher_BatchesRoutineHeartbeats(t *testing.T) {
	routine := &pb.FromNode{Heartbeat: &pb.Heartbeat{LoadHundredths: 150, FreeMemoryMb: 1000, ConfigSerial: 7}}
	b := newHeartbeatBatcher()
	if !b.add(streamID{node: "n1"}, routine) || !b.add(streamID{node: "n2"}, routine) {
		t.Fatal("a routine heartbeat was not batched")
	}
	<-b.ready
	list := b.take()
	if len(list) != 2 || list[0].Node != "n1" || list[1].Node != "n2" {
		t.Fatalf("got batch %v, want n1 and n2", list)
	}
	if got := list[0].Heartbeat; !proto.Equal(got, routine.Heartbeat) {
		t.Errorf("got heartbeat %v, want %v", got, routine)
	}
	for _, m := range []*pb.FromNode{
		{Report: &pb.Report{Number: 1}},
		{SignalResult: &pb.SignalResult{Id: 1}},
		{Heartbeat: &pb.Heartbeat{HasRunning: true}},
		{Heartbeat: &pb.Heartbeat{SentNs: 1}},
		{Heartbeat: &pb.Heartbeat{Usage: []*pb.AttemptUsage{{}}}},
	} {
		if b.add(streamID{node: "n1"}, m) {
			t.Errorf("%v was batched, want it sent individually", m)
		}
	}
}
