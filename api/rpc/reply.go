package rpc

import (
	"google.golang.org/grpc"

	"muster/api"
	"muster/api/pb"
	"muster/internal/wire"
)

// ReceiveReply decodes the response to a Call into reply, which may be nil. If the controller
// rejects the call, the error is an *api.Error.
func ReceiveReply(stream grpc.ServerStreamingClient[pb.CallReply], reply wire.Message) error {
	for {
		m, err := stream.Recv()
		if err != nil {
			return err
		}
		if len(m.Chunk) > 0 && reply != nil {
			if err := wire.Decode(m.Chunk, reply); err != nil {
				return err
			}
		}
		if len(m.End) > 0 {
			var end api.End
			if err := wire.Decode(m.End, &end); err != nil || end.Err == nil {
				return err
			}
			return end.Err
		}
	}
}
