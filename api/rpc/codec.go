package rpc

import (
	"bytes"
	"fmt"

	"google.golang.org/grpc/encoding"
	protocodec "google.golang.org/grpc/encoding/proto"
	"google.golang.org/grpc/mem"
	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"

	"muster/api/pb"
)

// maxFields limits the number of fields, including list elements, in a message from a host. An
// empty element takes two bytes on the wire but a whole struct once decoded.
const maxFields = 1 << 18

// serverCodec wraps gRPC's protobuf codec and enforces maxFields before decoding a large message
// from a host.
type serverCodec struct{ encoding.CodecV2 }

func newServerCodec() serverCodec { return serverCodec{encoding.GetCodecV2(protocodec.Name)} }

// Marshal implements encoding.CodecV2. The event of a *pb.StepStreamReply, which a node retains anyway, is sent without a
// copy, and must not be modified afterwards.
func (c serverCodec) Marshal(v any) (mem.BufferSlice, error) {
	const eventField protowire.Number = 1
	if m, ok := v.(*pb.StepStreamReply); ok {
		return appendShared(nil, eventField, m.Event), nil
	}
	return c.CodecV2.Marshal(v)
}

// Unmarshal implements encoding.CodecV2.
func (c serverCodec) Unmarshal(data mem.BufferSlice, v any) error {
	switch m := v.(type) {
	case *pb.StepStreamRequest:
		if input, ok := bareInput(data); ok {
			*m = pb.StepStreamRequest{Input: input}
			return nil
		}
	case *pb.FromNode, *pb.CallBatch:
		if data.Len() > 2*maxFields && countFields(data.Materialize(), v.(proto.Message).ProtoReflect().Descriptor()) > maxFields {
			return fmt.Errorf("message has more than %d fields", maxFields)
		}
	}
	return c.CodecV2.Unmarshal(data, v)
}

// bareInput returns the input of an encoded pb.StepStreamRequest that has no other field. It copies the input once, while
// gRPC's codec clears two buffers and copies it into both.
func bareInput(data mem.BufferSlice) (input []byte, ok bool) {
	if len(data) == 0 {
		return nil, false
	}
	first := data[0].ReadOnlyData()
	field, kind, tagBytes := protowire.ConsumeTag(first)
	if tagBytes < 0 || field != inputField || kind != protowire.BytesType {
		return nil, false
	}
	size, sizeBytes := protowire.ConsumeVarint(first[tagBytes:])
	if sizeBytes < 0 || size != uint64(data.Len()-tagBytes-sizeBytes) {
		return nil, false
	}
	parts := make([][]byte, len(data))
	for i, buf := range data {
		parts[i] = buf.ReadOnlyData()
	}
	parts[0] = first[tagBytes+sizeBytes:]
	return bytes.Join(parts, nil), true
}

// countFields counts the fields of an encoded message recursively. It stops at malformed data or
// once the count exceeds maxFields. The recursion is bounded because no message type contains
// itself.
func countFields(b []byte, desc protoreflect.MessageDescriptor) (count int) {
	for ; len(b) > 0 && count <= maxFields; count++ {
		number, kind, size := protowire.ConsumeField(b)
		if size < 0 {
			break
		}
		if f := desc.Fields().ByNumber(number); f != nil && f.Message() != nil && kind == protowire.BytesType {
			_, _, tag := protowire.ConsumeTag(b)
			inner, _ := protowire.ConsumeBytes(b[tag:])
			count += countFields(inner, f.Message())
		}
		b = b[size:]
	}
	return count
}
