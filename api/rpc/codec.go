package rpc

import (
	"fmt"

	"google.golang.org/grpc/encoding"
	protocodec "google.golang.org/grpc/encoding/proto"
	"google.golang.org/grpc/mem"
	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"

	"muster/api/pb"
)

// maxFields bounds the fields of a host's message, with all elements of lists. An empty element has
// two bytes, and is a whole struct when it is decoded.
const maxFields = 1 << 18

// boundedCodec is gRPC's codec, but for counting the fields of long messages from hosts before it
// decodes them.
type boundedCodec struct{ encoding.CodecV2 }

func newBoundedCodec() boundedCodec { return boundedCodec{encoding.GetCodecV2(protocodec.Name)} }

// Unmarshal implements encoding.CodecV2.
func (c boundedCodec) Unmarshal(data mem.BufferSlice, v any) error {
	switch v.(type) {
	case *pb.FromNode, *pb.CallsUp:
		if data.Len() > 2*maxFields && countFields(data.Materialize(), v.(proto.Message).ProtoReflect().Descriptor()) > maxFields {
			return fmt.Errorf("a message with more than %d fields", maxFields)
		}
	}
	return c.CodecV2.Unmarshal(data, v)
}

// countFields counts up to what is malformed, or until there are too many. No message type contains
// itself, which bounds the depth.
func countFields(b []byte, of protoreflect.MessageDescriptor) (count int) {
	for ; len(b) > 0 && count <= maxFields; count++ {
		number, kind, size := protowire.ConsumeField(b)
		if size < 0 {
			break
		}
		if f := of.Fields().ByNumber(number); f != nil && f.Message() != nil && kind == protowire.BytesType {
			_, _, tag := protowire.ConsumeTag(b)
			inner, _ := protowire.ConsumeBytes(b[tag:])
			count += countFields(inner, f.Message())
		}
		b = b[size:]
	}
	return count
}
