package ctld

import (
	"muster/api/pb"
	"muster/api/rpc"
)

// paced answers a read whose work is done in turns. It has none while it sends, so a slow reader
// holds up nobody.
type paced struct {
	replies
	turn *rpc.Turn
}

// pace waits for the first turn of a read.
func pace(stream replies, turn *rpc.Turn) (replies, error) {
	defer giveSigns(stream, signEvery).stop()
	return paced{stream, turn}, turn.Begin(stream.Context())
}

// Send implements replies.
func (p paced) Send(r *pb.CallReply) error {
	if len(r.Chunk) == 0 && len(r.End) == 0 { // a sign, from another goroutine
		return p.replies.Send(r)
	}
	p.turn.End()
	if err := p.replies.Send(r); err != nil || len(r.End) > 0 {
		return err
	}
	return p.turn.Begin(p.Context())
}
