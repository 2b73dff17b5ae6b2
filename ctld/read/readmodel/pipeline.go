package readmodel

import (
	"context"
	"errors"
	"slices"
	"strconv"

	"muster/accounting"
	"muster/api"
	"muster/api/why"
	"muster/ctld/service"
	"muster/job"
	"muster/job/pipeline"
	"muster/slurm"
	"muster/state"
)

// Pipelines follows dependencies among the jobs that a caller may see, in memory and in the ledger.
type Pipelines struct {
	*pipeline.Graph
	ctx  context.Context
	jobs *Jobs
	r    *service.Request
	vis  service.Visibility
}

// NewPipelines returns the dependencies as of snap, for one request.
func NewPipelines(ctx context.Context, core service.Core, snap *state.Snapshot, r *service.Request) *Pipelines {
	p := &Pipelines{ctx: ctx, jobs: NewJobs(core, snap, 0), r: r, vis: r.Visibility(snap, "jobs")}
	p.Graph = pipeline.NewGraph(p.load, snap.Cluster().Policy.KillsOnInvalidDep)
	return p
}

func (p *Pipelines) load(id job.ID) ([]*job.Job, error) {
	if err := p.ctx.Err(); err != nil {
		return nil, err
	}
	records, err := p.jobs.latestRecords(p.ctx, &api.JobRef{ID: id}, p.vis)
	if rejection, ok := errors.AsType[*api.Error](err); ok && rejection.Kind == api.ErrNotFound {
		return nil, nil
	}
	return records, err
}

// Find returns the stage of a job, or an error.
func (p *Pipelines) Find(id job.ID) (*pipeline.Stage, error) {
	s := p.Stage(id)
	if s == nil && p.Err() == nil {
		return nil, api.Reject(api.ErrNotFound, api.CodeNoSuchJob).WithHint("job " + id.String() + " does not exist or is private to another user")
	}
	return s, p.Err()
}

// LinkQueued links the jobs in memory that have the same owner as j.
func (p *Pipelines) LinkQueued(j *job.Job) {
	for other := range p.jobs.snap.JobsByUser(j.Owner.UID) {
		if pipeline.HasLinks(other) && other.Owner.User == j.Owner.User {
			p.Link(other)
		}
	}
}

// LinkAll is like LinkQueued, and also links those that have left memory since j was submitted.
func (p *Pipelines) LinkAll(j *job.Job) error {
	p.LinkQueued(j)
	scan := accounting.Scan{From: j.Times.Submit, Users: []string{strconv.FormatUint(uint64(j.Owner.UID), 10)}, Match: func(other *job.Job) bool {
		return pipeline.HasLinks(other) && other.Owner.UID == j.Owner.UID && other.Owner.User == j.Owner.User
	}}
	scan.Hints.HasLinks = true
	return p.jobs.core.Ledger().Scan(p.ctx, p.jobs.snap, scan, func(other *job.Job) bool {
		p.Link(other)
		return true
	})
}

// Connected links and returns the stages that dependencies and reruns connect with the given ones, by ID.
func (p *Pipelines) Connected(from ...*pipeline.Stage) ([]*pipeline.Stage, error) {
	// The oldest job of each owner bounds the search of the history.
	oldest := map[uint32]*job.Job{}
	for _, s := range slices.Concat(from, p.Ancestors(from...)) {
		if j := s.Records[0]; oldest[j.Owner.UID] == nil || j.Times.Submit < oldest[j.Owner.UID].Times.Submit {
			oldest[j.Owner.UID] = j
		}
	}
	for _, s := range from {
		if j := oldest[s.Records[0].Owner.UID]; j != nil {
			delete(oldest, j.Owner.UID)
			if err := p.LinkAll(j); err != nil {
				return nil, err
			}
		}
	}
	return p.Pipeline(from...), p.Err()
}

// Describe returns a cause as the caller may know it.
func (p *Pipelines) Describe(c *pipeline.Cause) *api.DependencyCause {
	out := &api.DependencyCause{Kind: c.Kind, Via: c.Via, Links: uint32(c.Links)}
	root := p.Stage(c.Root)
	if root == nil || len(root.Records) == 0 {
		return out
	}
	j := why.Decisive(root.Records)
	if root.IsArray && !c.Tasks.Empty() {
		j = root.Records[slices.IndexFunc(root.Records, func(j *job.Job) bool { return j.Tasks().Overlaps(c.Tasks) })]
		out.Tasks, out.IsPlural = slurm.AbbreviateIndices(c.Tasks), c.Tasks.Len() > 1
	}
	out.Root, out.State, out.HasFailed, out.IsOwn = root.ID, j.State, !c.Tasks.Empty(), p.r.OwnsJob(j)
	if reruns, rest := p.Reruns(root, c.Tasks); len(reruns) > 0 && rest.Empty() {
		out.RerunAs = reruns[0].Stage.ID
	}
	return out
}

// Why explains a job in any state and of any age, with its place in a pipeline, within what the caller may see. For a job
// that is pending, or waits for nodes while it runs, it calls core.Explain.
func Why(ctx context.Context, core service.Core, r *service.Request, q *api.WhyRequest) (*api.WhyReply, error) {
	reply, found, err := explainJob(ctx, core, r, q)
	if err != nil {
		return nil, err
	}
	p := NewPipelines(ctx, core, core.Snapshot(), r)
	// Only a failure is worth a search of the history, for its reruns and for the jobs that it has canceled.
	if slices.ContainsFunc(found, func(j *job.Job) bool { return j.HasFailed() || pipeline.IsDropped(j) }) {
		if err := p.LinkAll(found[0]); err != nil {
			return nil, err
		}
	} else {
		p.LinkQueued(found[0])
	}
	if !slices.ContainsFunc(found, p.IsLinked) { // loading a large array again is costly
		return reply, nil
	}
	s := p.Stage(found[0].ID)
	if s == nil {
		return reply, p.Err()
	}
	place := new(api.WhyPipeline)
	if cause := p.explainUpstream(place, s, found, reply.State); cause != nil {
		place.Cause = p.Describe(cause)
		reply.Never = reply.Never || reply.State == job.Pending && place.SomeTasks == ""
		p.quoteRoot(place.Cause, cause, q.Zone)
	}
	p.explainDownstream(place, s)
	reply.Pipeline = place
	return reply, p.Err()
}

// explainUpstream says what the records of a stage wait for, and returns why they can never start, or nil.
func (p *Pipelines) explainUpstream(place *api.WhyPipeline, s *pipeline.Stage, records []*job.Job, state job.State) *pipeline.Cause {
	if state != job.Pending {
		if pipeline.IsDropped(why.Decisive(records)) && state == job.Cancelled {
			return p.DropCause(s)
		}
		return nil
	}
	pending := pipeline.TasksOf(records...).Intersect(s.Pending)
	block := p.Blocked(s)
	if blocked := pending.Intersect(block.Tasks); !blocked.Empty() {
		if blocked.Len() < pending.Len() {
			place.SomeTasks = slurm.AbbreviateIndices(blocked)
		}
		return block.Cause
	}
	if first, links := p.Awaited(s); links > 1 {
		place.Awaited, place.AwaitedPending = first.ID, first.Pending.Len() == first.Tasks.Len()
	}
	return nil
}

// quoteRoot adds the explanation of the job, or of the first task, that has failed. It is optional, so an error leaves it out.
func (p *Pipelines) quoteRoot(out *api.DependencyCause, c *pipeline.Cause, zone string) {
	if !out.HasFailed {
		return
	}
	ref := api.JobRef{ID: c.Root, HasTask: out.Tasks != ""}
	if ref.HasTask {
		ref.Task = uint32(c.Tasks.Next(0))
	}
	if reply, _, err := explainJob(p.ctx, p.jobs.core, p.r, &api.WhyRequest{Job: ref, Zone: zone}); err == nil {
		out.Sentence = why.Summarize(reply).Sentence
	}
}

// maxNamedDependents bounds each list of jobs behind the one that is explained.
const maxNamedDependents = 5

func (p *Pipelines) explainDownstream(place *api.WhyPipeline, s *pipeline.Stage) {
	if reruns, rest := p.Reruns(s, s.Failed); len(reruns) > 0 {
		place.RerunAs, place.IsReplaced = reruns[0].Stage.ID, rest.Empty()
	}
	add := func(sample *api.JobSample, id job.ID) {
		if sample.Count++; len(sample.First) < maxNamedDependents {
			sample.First = append(sample.First, id)
		}
	}
	isCause := func(c *pipeline.Cause) bool { return c != nil && c.Root == s.ID }
	isUnfinished := s.Completed.Len()+s.Failed.Len() < s.Tasks.Len()
	for _, behind := range p.Downstream(s) {
		block := p.Blocked(behind)
		_, dropped := p.Reruns(behind, behind.Dropped)
		switch {
		case isCause(block.Cause):
			add(&place.Blocked, behind.ID)
		case !dropped.Empty() && isCause(p.DropCause(behind)):
			add(&place.Dropped, behind.ID)
		case p.Outcome(behind, behind.Tasks, true) == pipeline.Failed:
			add(&place.Failed, behind.ID)
		case isUnfinished && !behind.Pending.Empty():
			add(&place.Waiting, behind.ID)
		}
	}
}
