package rpc

import (
	"testing"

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
