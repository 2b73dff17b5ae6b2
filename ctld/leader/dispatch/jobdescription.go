package dispatch

import (
	"muster/api/pb"
	"muster/ctld/leader/prolog"
	"muster/internal/hostlist"
	"muster/job"
	"muster/state"
)

// jobDescription holds the parts of a launch that are the same on all nodes of a job. Each part is
// built on first use and shared by the messages to the other nodes.
//
// Only the batch script's environment needs the per-node allocation list. Sending it to every node
// would be quadratic in the size of the job.
type jobDescription struct {
	snap *state.Snapshot
	job  *job.Job

	full, brief *pb.JobInfo
	nodes       []*pb.AllocatedNode
	env         [][]byte
	working     *pb.NodeList
}

// describeJob returns the description of j in snap. Only the most recent one is cached.
func (d *Dispatcher) describeJob(snap *state.Snapshot, j *job.Job) *jobDescription {
	if d.lastDescription.snap != snap || d.lastDescription.job != j {
		d.lastDescription = jobDescription{snap: snap, job: j}
	}
	return &d.lastDescription
}

// addFull adds the complete job description to l.
func (d *jobDescription) addFull(l *pb.Launch) {
	if d.full == nil {
		request := *d.job.Request
		request.Invocation = nil
		if d.snap.Cluster().Policy.KillsStepOnOOM(&request) { // the node does not know the cluster's default
			request.OOMKillStep = job.Yes
		}
		request.Batch.Append = openMode(d.snap, d.job)
		d.full = newJobInfo(d.snap, d.job, &request)
		d.full.SpareNodes = hostlist.Compress(d.job.Alloc.SpareNames())
		d.nodes = allocatedNodes(d.job)
		if lead := d.snap.Job(d.job.Het.Leader); lead != nil {
			for _, id := range lead.Het.IDs {
				d.full.Het = append(d.full.Het, newHetComponent(d.snap, id))
			}
		}
	}
	l.Info = d.full
	l.Nodes = d.nodes
}

// addBrief adds to l only what a node that does not run the batch script needs. Steps bring their
// own environment.
func (d *jobDescription) addBrief(l *pb.Launch) {
	if d.brief == nil {
		request := *d.job.Request
		// Each of these fields may list thousands of nodes.
		request.Placement.Nodes = nil
		request.Placement.Exclude = nil
		request.SubmitLine = ""
		request.Invocation = nil
		d.brief = newJobInfo(d.snap, d.job, &request)
	}
	l.Info = d.brief
}

// programEnv returns the job's environment for the site's programs on its nodes.
func (d *jobDescription) programEnv() [][]byte {
	if d.env == nil {
		for _, variable := range prolog.NodeEnv(d.snap, d.job.AsStopped()) {
			d.env = append(d.env, []byte(variable))
		}
	}
	return d.env
}

// nodeList returns the working nodes of a job with --on-node-fail=continue, and nil for any other job.
// Every node receives the list, so the traffic is quadratic in the size of the job if its node names do
// not compress.
func (d *jobDescription) nodeList() *pb.NodeList {
	if d.working != nil || d.job.NodeFailAction() != job.NodeFailContinue {
		return d.working
	}
	var names []string
	for i := range d.job.Alloc.Nodes {
		if share := &d.job.Alloc.Nodes[i]; share.IsWorking() && !share.IsReturning() {
			names = append(names, share.Name)
		}
	}
	signal := d.job.Request.Recovery.NodeChangeSignal
	d.working = &pb.NodeList{
		Version: d.job.Alloc.NodeListVersion(), Hostlist: hostlist.Compress(names),
		Signal: uint32(signal.Number), Shell: signal.Shell,
	}
	return d.working
}
