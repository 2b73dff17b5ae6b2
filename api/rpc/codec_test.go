package rpc

import (
	"slices"
	"testing"

	"google.golang.org/grpc/mem"
	"google.golang.org/protobuf/proto"

	"muster/api/pb"
)

func FuzzCountFields(f *testing.F) {
	seed, _ := proto.Marshal(&pb.FromNode{Hello: &pb.Hello{Running: []*pb.Attempt{{}, {Job: 1}}}})
	f.Add(seed)
	f.Fuzz(func(t *testing.T, b []byte) {
		m := new(pb.FromNode)
		count := countFields(b, m.ProtoReflect().Descriptor())
		proto.Unmarshal(b, m) // elements decoded before an error count too
		if n := len(m.GetHello().GetRunning()); count < min(n, maxFields) {
			t.Errorf("%d fields counted, %d elements decoded", count, n)
		}
	})
}

func FuzzServerCodec_DecodesStepRequestsLikeProtobuf(f *testing.F) {
	for _, m := range []*pb.StepStreamRequest{{}, {Input: make([]byte, 300)}, {Input: []byte("input"), FenceSeq: 1}, {Start: []byte("start")}} {
		seed, _ := proto.Marshal(m)
		for split := range uint(5) {
			f.Add(seed, split)
			f.Add(seed[:len(seed)/2], split)
			f.Add(slices.Concat(seed, seed), split)
		}
	}
	f.Fuzz(func(t *testing.T, b []byte, split uint) {
		want, got := new(pb.StepStreamRequest), new(pb.StepStreamRequest)
		wantErr := proto.Unmarshal(b, want)
		split = min(split, uint(len(b)))
		b = slices.Clone(b)
		err := newServerCodec().Unmarshal(mem.BufferSlice{mem.SliceBuffer(b[:split]), mem.SliceBuffer(b[split:])}, got)
		clear(b) // gRPC reuses its buffers
		if (err == nil) != (wantErr == nil) || err == nil && !proto.Equal(got, want) {
			t.Errorf("got %v and error %v, want %v and error %v", got, err, want, wantErr)
		}
	})
}

func TestServerCodec_DoesNotCopyStepEvent(t *testing.T) {
	m := &pb.StepStreamReply{Event: []byte("shared")}
	parts, err := newServerCodec().Marshal(m)
	got := new(pb.StepStreamReply)
	if err != nil || proto.Unmarshal(parts.Materialize(), got) != nil || !proto.Equal(got, m) {
		t.Fatalf("%v was decoded as %v; error %v", m, got, err)
	}
	if &parts[len(parts)-1].ReadOnlyData()[0] != &m.Event[0] {
		t.Error("the event was copied")
	}
	if fields := m.ProtoReflect().Descriptor().Fields().Len(); fields != 1 {
		t.Errorf("the reply has %d fields; add the new ones to serverCodec", fields)
	}
}
