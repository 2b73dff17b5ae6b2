package history

import (
	"context"

	"google.golang.org/grpc"

	"muster/api/pb"
)

// ServeRecords streams the requested records to a controller whose ledger lacks
// them. If stop is canceled first, it returns the cause.
func (l *Ledger) ServeRecords(stop context.Context, req *pb.LedgerRequest, stream grpc.ServerStreamingServer[pb.LedgerChunk]) error {
	return l.ReadEncoded(stream.Context(), req.First, req.Last, func(first uint64, records [][]byte) error {
		if stop.Err() != nil {
			return context.Cause(stop)
		}
		return stream.Send(&pb.LedgerChunk{First: first, Records: records})
	})
}
