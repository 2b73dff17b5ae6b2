package nodeconn

import (
	"google.golang.org/protobuf/proto"

	"muster/api/pb"
)

// maxLaunchBytes bounds the launches in one message. Users decide how long and how many they are,
// and a message that is too long ends the stream, also one that a follower has for all its nodes.
const maxLaunchBytes = 4 << 20

// launchBytes estimates the length of launches. It does not go through the nodes of a job, which
// may be thousands for each of thousands.
func launchBytes(list ...*pb.Launch) (bytes int) {
	for _, l := range list {
		bytes += proto.Size(l.Info) + proto.Size(l.Script) + proto.Size(l.Scratch) + 4*len(l.Groups) + 64*len(l.Nodes) + len(l.NodeList)
	}
	return bytes
}

// fitting is how many launches go into the next message.
func fitting(list []*pb.Launch) int {
	bytes := 0
	for i, l := range list {
		bytes += launchBytes(l)
		if bytes > maxLaunchBytes && i > 0 {
			return i
		}
	}
	return len(list)
}

// SendDesired sends what should run on a node. Launches that do not fit go ahead in messages of
// their own.
func SendDesired(out Outbox, m *pb.ToNode) {
	d := m.Desired
	for n := fitting(d.Launch); n < len(d.Launch); n = fitting(d.Launch) {
		ahead := d.Launch[:n:n]
		if d.Full {
			for _, l := range ahead {
				d.Keep = append(d.Keep, l.Attempt)
			}
		}
		out.Send(&pb.ToNode{Term: m.Term, Index: m.Index, LeaderTimeMs: m.LeaderTimeMs, Welcome: m.Welcome, Desired: &pb.Desired{Launch: ahead}})
		m.Welcome = nil
		d.Launch = d.Launch[n:]
	}
	out.Send(m)
}
