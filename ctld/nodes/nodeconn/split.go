package nodeconn

import (
	"google.golang.org/protobuf/proto"

	"muster/api/pb"
)

// maxLaunchBytes bounds the launches in one message. Users control their size and number, and an
// oversized message would break the stream, including a relay stream that all of a follower's
// nodes share.
const maxLaunchBytes = 4 << 20

// launchBytes estimates the encoded size of launches. It does not iterate over a job's nodes,
// because there may be thousands of launches with thousands of nodes each.
func launchBytes(list ...*pb.Launch) (bytes int) {
	for _, l := range list {
		bytes += proto.Size(l.Info) + proto.Size(l.Script) + proto.Size(l.Scratch) + len(l.NodeList.GetHostlist()) + 4*len(l.Groups) + 64*len(l.Nodes) + envBytes(l.ProgramEnv)
	}
	return bytes
}

func envBytes(env [][]byte) (bytes int) {
	for _, variable := range env {
		bytes += len(variable) + 4
	}
	return bytes
}

// attemptBytes estimates the encoded size of the bulky parts of desired values.
func attemptBytes(list ...*pb.DesiredAttempt) (bytes int) {
	for _, a := range list {
		bytes += envBytes(a.EpilogEnv.GetEnv()) + len(a.NodeList.GetHostlist())
	}
	return bytes
}

// takeBulky removes the bulky parts from the desired values in d, unless they are small. It returns the complete values.
func takeBulky(d *pb.DesiredState) (complete []*pb.DesiredAttempt) {
	if attemptBytes(d.Attempts...) <= maxLaunchBytes/4 {
		return nil
	}
	for _, a := range d.Attempts {
		if attemptBytes(a) > 0 {
			complete = append(complete, proto.CloneOf(a))
			a.EpilogEnv = nil
			a.NodeList = nil
		}
	}
	return complete
}

// countFitting returns how many of the leading launches fit in one message. It is at least 1 for a
// non-empty list.
func countFitting(list []*pb.Launch) int {
	bytes := 0
	for i, l := range list {
		bytes += launchBytes(l)
		if bytes > maxLaunchBytes && i > 0 {
			return i
		}
	}
	return len(list)
}

// SendDesired sends m, which must have a desired state, to out. Launches that do not fit are sent
// first in separate messages, and bulky desired values afterwards.
func SendDesired(out Outbox, m *pb.ToNode) {
	d := m.Desired
	var later []*pb.ToNode
	for _, a := range takeBulky(d) {
		later = append(later, &pb.ToNode{Term: m.Term, Index: m.Index, EntryMs: m.EntryMs, LeaderTimeMs: m.LeaderTimeMs, Desired: &pb.DesiredState{Attempts: []*pb.DesiredAttempt{a}}})
	}
	for n := countFitting(d.Launch); n < len(d.Launch); n = countFitting(d.Launch) {
		ahead := d.Launch[:n:n]
		out.Send(&pb.ToNode{Term: m.Term, Index: m.Index, EntryMs: m.EntryMs, LeaderTimeMs: m.LeaderTimeMs, Config: m.Config, Desired: &pb.DesiredState{Launch: ahead}})
		m.Config = nil
		d.Launch = d.Launch[n:]
	}
	out.Send(m)
	for _, next := range later {
		out.Send(next)
	}
}
