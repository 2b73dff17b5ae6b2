package rpc

import (
	"google.golang.org/grpc"
	"google.golang.org/grpc/encoding"
	protocodec "google.golang.org/grpc/encoding/proto"
	"google.golang.org/grpc/mem"
	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/proto"

	"muster/api/pb"
)

// Fields of pb.StepStreamRequest.
const startField, inputField protowire.Number = 1, 3

// ShareStepInput is an option for pb.NodeClient.Step with which a request's Start and Input are sent without a copy. They must
// not be modified afterwards.
func ShareStepInput() grpc.CallOption {
	return grpc.ForceCodecV2(sharingCodec{encoding.GetCodecV2(protocodec.Name)})
}

// sharingCodec is the codec of step streams. It refers to a request's start message or input, which gRPC's own codec would
// copy for every node.
type sharingCodec struct{ encoding.CodecV2 }

// Marshal implements encoding.CodecV2 for a *pb.StepStreamRequest.
func (sharingCodec) Marshal(v any) (mem.BufferSlice, error) {
	m := v.(*pb.StepStreamRequest)
	field, shared := inputField, m.Input
	if len(m.Start) > 0 {
		field, shared = startField, m.Start
	}
	head, err := proto.Marshal(&pb.StepStreamRequest{Node: m.Node, Resume: m.Resume, FenceSeq: m.FenceSeq})
	return appendShared(head, field, shared), err
}

// appendShared returns the encoded fields in head, followed by a field that refers to shared.
func appendShared(head []byte, field protowire.Number, shared []byte) mem.BufferSlice {
	head = protowire.AppendTag(head, field, protowire.BytesType)
	head = protowire.AppendVarint(head, uint64(len(shared)))
	return mem.BufferSlice{mem.SliceBuffer(head), mem.SliceBuffer(shared)}
}
