package job

import (
	"errors"
	"fmt"
	"slices"
)

// An elastic job (--elastic) changes its number of nodes while it runs. A resize is a planned recovery: the job gets a
// checkpoint warning, and its script restarts in the new allocation. With --on-node-fail=continue it gets a new node list
// instead. docs/internals/recovery.md describes the protocol.

// Tenure says who can take a node from an elastic job without ending the job.
type Tenure uint8

// Tenures. The values are persisted; never reorder them.
const (
	Required Tenure = iota // nobody: it counts toward the job's minimum, or the job is not elastic
	Optional               // a job that could preempt or reclaim the whole job
	Grown                  // any job, because the node was idle when it joined
)

// ResizeCause is the reason for a change of an elastic job's size.
type ResizeCause uint8

// Causes of a resize. The values are persisted; never reorder them.
const (
	ResizeGrowth     ResizeCause = iota + 1 // nodes were idle
	ResizeTakeBack                          // another job can use nodes that the job had grown into
	ResizeReclaim                           // another account is guaranteed the nodes, or has borrowed less
	ResizePreemption                        // a job of a higher QOS or partition tier needs the nodes
	ResizeDrain                             // nodes are leaving service, and no others are free
	ResizeFailure                           // nodes have failed, and no others are free
)

// resizeCauses holds the name and the description of each cause.
var resizeCauses = [...]struct{ name, clause string }{
	ResizeGrowth:     {"growth", "nodes were idle"},
	ResizeTakeBack:   {"take_back", "another job could use the nodes that it had grown into"},
	ResizeReclaim:    {"reclaim", "borrowed nodes were reclaimed"},
	ResizePreemption: {"preemption", "nodes were preempted"},
	ResizeDrain:      {"drain", "nodes were leaving service"},
	ResizeFailure:    {"failure", "failed nodes had no replacement"},
}

// String returns the name of the cause, such as "reclaim".
func (c ResizeCause) String() string {
	if c == 0 || int(c) >= len(resizeCauses) {
		return "unknown"
	}
	return resizeCauses[c].name
}

// Clause returns the words that follow "because".
func (c ResizeCause) Clause() string {
	if c == 0 || int(c) >= len(resizeCauses) {
		return "of an unknown cause"
	}
	return resizeCauses[c].clause
}

// Resize records one change of an elastic job's number of nodes, not counting spares.
type Resize struct {
	At    Time        `wire:"1"`
	From  uint32      `wire:"2"`
	To    uint32      `wire:"3"`
	Cause ResizeCause `wire:"4"`
}

// MaxResizes bounds Job.Resizes. Accounting has a record of each size.
const MaxResizes = 16

// String returns a phrase such as "grew from 2 to 4 nodes because nodes were idle".
func (r Resize) String() string {
	verb := "shrank"
	if r.To > r.From {
		verb = "grew"
	}
	return fmt.Sprintf("%s from %d to %d nodes because %s", verb, r.From, r.To, r.Cause.Clause())
}

// PendingResize is a resize that has been announced to the job's current attempt.
type PendingResize struct {
	Cause    ResizeCause `wire:"1"`
	WarnedAt Time        `wire:"2"` // the latest warning
	Since    Time        `wire:"5"` // the first warning
	Warnings uint32      `wire:"3"` // in this attempt
	// Deadline is when nodes are taken by force, or when idle nodes are no longer kept for a job that should grow. Such a
	// job is not asked again.
	Deadline Time `wire:"4"`
}

// IsGrowth reports whether the job has been asked to restart on more nodes. p may be nil.
func (p *PendingResize) IsGrowth() bool { return p != nil && p.Cause == ResizeGrowth }

// Size returns the number of nodes that run the job's tasks once its shrinks and recoveries are complete.
func (a *Allocation) Size() (n uint32) {
	for i := range a.Nodes {
		if a.Nodes[i].isStaying() {
			n++
		}
	}
	return n
}

// ReturnDeadline returns when the first of the nodes that a job still has to give up is taken, or 0 if there is none.
func (a *Allocation) ReturnDeadline() (first Time) {
	for i := range a.Nodes {
		if s := &a.Nodes[i]; s.IsReturning() && s.HoldsResources() && !s.MustStop() && (first == 0 || s.ReturnBy < first) {
			first = s.ReturnBy
		}
	}
	return first
}

// IsResizable reports whether the job is elastic, running, and neither starting nor ending.
func (j *Job) IsResizable() bool { return j.State == Running && j.canReturnNodes() }

// canReturnNodes also holds for a suspended job, or its user could keep nodes by suspending it. A job that preemption has
// suspended lends its cores as a whole.
func (j *Job) canReturnNodes() bool {
	isActive := j.Request.Recovery.Elastic && j.State.IsActive() && j.Attempt.Cancel == nil && j.Flags&Configuring == 0
	return isActive && (j.State == Running || !j.Alloc.Nodes[0].PreemptSuspended)
}

// RestartsToResize reports whether a resize of a running elastic job takes a restart of its script.
func (j *Job) RestartsToResize() bool {
	return j.NodeFailAction() != NodeFailContinue || j.Alloc.Recovery.StopsAllNodes()
}

// MayGrow reports whether the job is elastic, below its maximum and not busy with another change.
func (j *Job) MayGrow() bool {
	if !j.IsResizable() || j.IsRecovering() || j.Alloc.Resize != nil || j.Alloc.IsStagingIn() {
		return false
	}
	return j.Alloc.Size() < j.Request.Size.MaxNodes
}

// AwaitsGrowth reports whether the job has stopped in order to grow, and lacks only its new nodes.
func (j *Job) AwaitsGrowth() bool {
	if !j.IsResizable() || !j.IsRecovering() {
		return false
	}
	r := j.Alloc.Recovery
	return j.Attempt.Ending.Cause == CauseResize && r.Fenced && j.Alloc.Resize.IsGrowth() && len(j.Alloc.Vacancies()) == 0
}

// AllowsSize reports whether a job that has --nodes may run on the given number of nodes.
func (q *Request) AllowsSize(nodes uint32) bool {
	isInRange := q.Size.MinNodes != 0 && q.Size.MinNodes <= nodes && (q.Size.MaxNodes == 0 || nodes <= q.Size.MaxNodes)
	isListed := len(q.Size.NodeCounts) == 0 || slices.Contains(q.Size.NodeCounts, nodes)
	return isInRange && isListed && (q.Placement.Segment == 0 || nodes%q.Placement.Segment == 0)
}

// PartOf returns which part of a job a share belongs to. Part 0 lasts as long as the job. Each other part is a node or a
// segment that an elastic job can give up by itself.
func (j *Job) PartOf(s *Share) uint32 {
	switch {
	case s.Tenure == Required || !s.isStaying() || !j.canReturnNodes():
		return 0
	case j.Request.Placement.Segment > 1:
		return s.Segment + 1
	}
	return uint32(s.Node)
}

// SharesToReturn returns the indexes of the shares that an elastic job gives up in order to do without some nodes: those,
// the rest of their segments, and as many of its last nodes as it takes to reach an allowed size. It returns nil if the job
// has none of the nodes or cannot do without them.
func (j *Job) SharesToReturn(nodes []NodeID) []int {
	if !j.canReturnNodes() {
		return nil
	}
	shares := j.Alloc.Nodes
	unitOf := func(s *Share) uint32 {
		if j.Request.Placement.Segment > 1 {
			return s.Segment
		}
		return uint32(s.Node)
	}
	units := map[uint32]bool{}
	for _, id := range nodes {
		if at := j.Alloc.ShareIndex(id); at >= 0 && shares[at].isStaying() {
			units[unitOf(&shares[at])] = true
		}
	}
	var staying, returned []int
	for i := range shares {
		switch s := &shares[i]; {
		case !s.isStaying():
		case units[unitOf(s)]:
			returned = append(returned, i)
		default:
			staying = append(staying, i)
		}
	}
	for len(staying) > 0 && !j.Request.AllowsSize(uint32(len(staying))) {
		returned = append(returned, staying[len(staying)-1])
		staying = staying[:len(staying)-1]
	}
	losesScript := !j.RestartsToResize() && slices.Contains(returned, j.Alloc.ShareIndex(j.Alloc.BatchNode))
	if len(units) == 0 || len(staying) == 0 || losesScript {
		return nil
	}
	return returned
}

// CheckShrinkTo returns an error if the user of a running elastic job may not reduce it to the given nodes.
func (j *Job) CheckShrinkTo(keep []NodeID) error {
	if !j.Request.Recovery.Elastic {
		return nil
	}
	var size, grown uint32
	for i := range j.Alloc.Nodes {
		if s := &j.Alloc.Nodes[i]; s.isStaying() && slices.Contains(keep, s.Node) {
			size++
			if s.Tenure == Grown {
				grown++
			}
		}
	}
	switch {
	case !j.Request.AllowsSize(size):
		return fmt.Errorf("%d is not one of its sizes; choose one that --nodes and --segment allow", size)
	case size-grown < j.Request.Size.MinNodes: // they may be promised to a pending job
		return fmt.Errorf("nodes that it has grown into cannot be part of its minimum; keep at least %d of the others", j.Request.Size.MinNodes)
	}
	return nil
}

// AssignTenures makes the first nodes of an elastic job's allocation its minimum. a.Nodes must be the caller's own copy.
func (a *Allocation) AssignTenures(q *Request) {
	if !q.Recovery.Elastic {
		return
	}
	required := q.Size.MinNodes
	for i := range a.Nodes {
		switch s := &a.Nodes[i]; {
		case !s.isStaying():
		case required > 0:
			s.Tenure = Required
			required--
		case s.Tenure == Required:
			s.Tenure = Optional
		}
	}
}

// OnShares returns a record with only those shares of a running job that pass keep, to count them against limits. A record
// that is not the job's main part has the Resizing flag and no licenses, and does not count as a job.
func (j *Job) OnShares(isMain bool, keep func(*Share) bool) *Job {
	part := *j
	part.Alloc = &Allocation{Partition: j.Alloc.Partition, Reservation: j.Alloc.Reservation, Priority: j.Alloc.Priority}
	for i := range j.Alloc.Nodes {
		if s := &j.Alloc.Nodes[i]; keep(s) {
			part.Alloc.Nodes = append(part.Alloc.Nodes, *s)
			part.Alloc.CPUs += s.CPUs
			part.Alloc.MemoryMB += s.MemoryMB
		}
	}
	part.Alloc.Billing = j.Alloc.Billing * uint64(len(part.Alloc.Nodes)) / uint64(len(j.Alloc.Nodes))
	if isMain {
		part.Alloc.Licenses = j.Alloc.Licenses
	} else {
		part.Flags |= Resizing
	}
	return &part
}

// ErrElasticRange is the error of a job that is submitted with --elastic and only one size.
var ErrElasticRange = errors.New("--elastic requires a range of nodes, such as --nodes=2-8")

// validateElastic returns an error if --elastic lacks sizes or contradicts another option. It allows a single size, which
// a job has once its user has shrunk it to its minimum.
func (q *Request) validateElastic() error {
	size := &q.Size
	p := &q.Placement
	action := q.Recovery.OnNodeFail
	contradicts := func(option, why string) error { return fmt.Errorf("--elastic contradicts %s, because %s", option, why) }
	switch {
	case !q.Recovery.Elastic:
		return nil
	case q.Interactive || q.Cron.Spec != "" || q.Endpoint != nil:
		return errors.New("--elastic applies only to jobs submitted with sbatch, and without --expose")
	case size.MinNodes == 0 || size.MaxNodes < size.MinNodes:
		return ErrElasticRange
	case action != NodeFailRestartJob && action != NodeFailContinue:
		return contradicts("--on-node-fail="+action.String(), "it resizes the job in place: use restart-job or continue")
	case !q.AllowsSize(size.MinNodes) || !q.AllowsSize(size.MaxNodes):
		return fmt.Errorf("--elastic changes the size by whole segments: set both ends of --nodes to multiples of %d", p.Segment)
	case p.UseMinNodes:
		return contradicts("--use-min-nodes", "it runs the job at the largest size available")
	case len(p.Nodes) > 0:
		return contradicts("--nodelist", "any node may leave the job: use --exclude or --constraint")
	case p.Contiguous:
		return contradicts("--contiguous", "any node may leave the job")
	case p.ConsolidateSegments:
		return contradicts("--consolidate-segments", "the group of blocks would depend on the size")
	case p.Sharing == ExclusiveTopo:
		return contradicts("--exclusive=topo", "no other job could use the nodes that it gives up")
	}
	if err := q.validateUniformShape(); err != nil {
		return fmt.Errorf("--elastic requires the same resources on every node, but %w", err)
	}
	return nil
}
