package rpc

import (
	"testing"

	"google.golang.org/protobuf/proto"

	"muster/api/pb"
)

func TestSharingCodec_DoesNotCopy(t *testing.T) {
	shared := []byte("shared")
	for _, m := range []*pb.StepStreamRequest{{Start: shared, Node: 3, Resume: &pb.StepPosition{}}, {Input: shared, FenceSeq: 4}} {
		parts, err := sharingCodec{}.Marshal(m)
		got := new(pb.StepStreamRequest)
		if err != nil || proto.Unmarshal(parts.Materialize(), got) != nil || !proto.Equal(got, m) {
			t.Fatalf("%v was decoded as %v; error %v", m, got, err)
		}
		if &parts[1].ReadOnlyData()[0] != &shared[0] {
			t.Errorf("%v was copied", m)
		}
	}
	if fields := new(pb.StepStreamRequest).ProtoReflect().Descriptor().Fields().Len(); fields != 5 {
		t.Errorf("the request has %d fields; add the new ones to sharingCodec", fields)
	}
}
