package dispatch

import (
	"muster/api/pb"
	"muster/internal/hostlist"
	"muster/job"
	"muster/state"
)

// description is what the launches of a job say of it as a whole. Each form is built when the first
// node needs it, and shared by the messages to the others.
//
// Only the environment of the script is made of the parts of all nodes. Sending them to every node
// would cost the square of their number.
type description struct {
	snap *state.Snapshot
	job  *job.Job

	full, brief *pb.JobInfo
	parts       []*pb.NodePart
	hostList    string
}

// describe gives the description of a job in the root that is being followed.
func (d *Dispatcher) describe(snap *state.Snapshot, j *job.Job) *description {
	if d.described.snap != snap || d.described.job != j {
		d.described = description{snap: snap, job: j}
	}
	return &d.described
}

// addFull puts all that is known of the job into a launch.
func (d *description) addFull(l *pb.Launch) {
	if d.full == nil {
		d.full = info(d.snap, d.job, d.job.Request)
		d.parts = nodeParts(d.snap, d.job.Alloc)
		if lead := d.snap.Job(d.job.Het.Leader); lead != nil {
			for _, id := range lead.Het.IDs {
				d.full.Het = append(d.full.Het, hetPart(d.snap, id))
			}
		}
	}
	l.Info = d.full
	l.Nodes = d.parts
}

// addBrief puts into a launch what a node needs that runs no script. Steps bring their own
// environment, so the other nodes are named only where the launch has programs of the site.
func (d *description) addBrief(l *pb.Launch) {
	if d.brief == nil {
		request := *d.job.Request
		// each may name thousands of nodes
		request.Place.Nodes = nil
		request.Place.Exclude = nil
		request.SubmitLine = ""
		d.brief = info(d.snap, d.job, &request)
	}
	l.Info = d.brief
	l.NodeCount = uint32(len(d.job.Alloc.Nodes))
	if l.Programs == nil && l.Scratch.GetStaging() == nil {
		return
	}
	if d.hostList == "" {
		names := make([]string, len(d.job.Alloc.Nodes))
		for i := range names {
			names[i] = d.job.Alloc.Nodes[i].Name
		}
		d.hostList = hostlist.Compress(names)
	}
	l.NodeList = d.hostList
}
