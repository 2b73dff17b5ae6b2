package steps

import (
	"context"
	"slices"
	"strconv"

	"muster/api"
	"muster/ctld/service"
	"muster/internal/hostlist"
	"muster/job"
	"muster/slurm/env"
	"muster/state"
)

// stepAction returns the value of api.Grant.OnNodeFail. An interactive shell and the daemons of an
// external launcher are not restarted by default, because they cannot resume their work.
func stepAction(j *job.Job, req *api.StepRequest) job.NodeFailAction {
	action := j.Request.Recovery.OnNodeFail
	isDefault := req.AutoResume == job.Default && !req.Interactive && !req.AllGRES
	switch {
	case action == job.NodeFailRestartJob: // the whole script restarts
		return job.NodeFailDefault
	case req.AutoResume == job.Yes, isDefault && action == job.NodeFailRestartStep:
		return job.NodeFailRestartStep
	case action == job.NodeFailContinue:
		return action
	}
	return job.NodeFailDefault
}

// enableAutoResume makes a job recover in place, and blocks until all its nodes enforce the lease.
// Without the lease, the tasks on a silent node could still run when their step is launched again.
func enableAutoResume(ctx context.Context, core service.Core, r *service.Request, id job.ID) error {
	for {
		snap := core.Snapshot()
		j, err := lookupJob(snap, r, id)
		if err != nil {
			return err
		}
		if err := j.CheckAutoResume(); err != nil {
			return api.Invalid(err.Error())
		}
		switch {
		case j.IsBooting(), j.Alloc.AwaitsLease():
		case j.NodeFailAction().IsInPlace():
			return nil
		default:
			if _, err := proposeRecovery(ctx, core, r, &state.EnableAutoResume{Job: j.ID, Attempt: j.Attempt.Number}); err != nil {
				return err
			}
		}
		if err := service.Await(ctx, core.Changed(snap), 0); err != nil {
			return api.Errorf(api.ErrUnavailable, "waiting for the lease of job %d: %v", id, err)
		}
	}
}

// proposeRecovery commits a command that validates itself against the state, and therefore does not
// use the request's ID.
func proposeRecovery(ctx context.Context, core service.Core, r *service.Request, cmd state.Command) (state.Result, error) {
	return r.Propose(ctx, core, state.NewEnvelope(cmd, r.Actor(), state.RequestID{}))
}

// adaptToRecoveries returns the request in terms of the current allocation. A script's variables and
// options still describe the nodes that its attempt started with.
func adaptToRecoveries(a *job.Allocation, original *api.StepRequest) *api.StepRequest {
	if a.Generation == 0 {
		return original
	}
	req := *original
	// current maps each node that holds or has held a rank to the node that holds it now.
	current := map[string]string{}
	var nodes, tasks uint32
	for _, share := range a.Workers() {
		if !share.HasRank() {
			continue
		}
		nodes++
		tasks += share.Tasks
		current[share.Name] = share.Name
		for _, name := range share.Replaces {
			current[name] = share.Name
		}
	}
	req.Nodes = renameNodes(req.Nodes, current)
	req.Exclude = renameNodes(req.Exclude, current)
	if len(req.Previous) > 0 {
		keepLayout(&req, current, nodes)
		return &req
	}
	if req.MinNodes > nodes && req.MinNodes <= nodes+a.DroppedNodes {
		req.MinNodes = nodes
	}
	if req.TasksFromEnv && req.Tasks > tasks && req.Tasks <= tasks+a.DroppedTasks {
		req.Tasks = tasks
	}
	return &req
}

// renameNodes returns a copy of names with each failed node replaced by the node that now holds its
// rank.
func renameNodes(names []string, current map[string]string) []string {
	renamed := slices.Clone(names)
	for i, name := range names {
		if replacement, ok := current[name]; ok {
			renamed[i] = replacement
		}
	}
	return renamed
}

// keepLayout places a resumed step on its previous nodes or their replacements, which preserves its
// ranks. If a node has no replacement, the step uses another node of the job where its options allow
// that, and otherwise drops that node's tasks. jobNodes is the number of workers in the job.
func keepLayout(req *api.StepRequest, current map[string]string, jobNodes uint32) {
	var kept []string
	var keptTasks, allTasks uint32
	for _, p := range req.Previous {
		allTasks += p.Tasks
		if name, ok := current[p.Node]; ok {
			kept = append(kept, name)
			keptTasks += p.Tasks
		}
	}
	nodes := uint32(len(req.Previous))
	tasks := allTasks
	isConfined := len(req.Nodes)+len(req.Exclude) > 0 || req.Relative > 0
	if len(kept) > 0 && (isConfined || nodes > jobNodes) {
		nodes = uint32(len(kept))
		tasks = keptTasks
	}
	switch {
	case len(kept) == 0: // the original request decides, and fails if it names a lost node
		req.MinNodes = min(req.MinNodes, jobNodes)
		return
	case (&stepLayout{req: req}).isArbitrary(): // the list has an entry for each task
		req.Nodes = slices.DeleteFunc(req.Nodes, func(name string) bool { return current[name] == "" })
	default:
		req.Nodes = kept
	}
	req.Relative = -1
	req.MinNodes = nodes
	req.MaxNodes = nodes
	req.Tasks = min(tasks, maxStepTasks)
}

// nodeVariables returns the value of api.GrantJob.NodeVariables.
func nodeVariables(a *job.Allocation) []string {
	if a.Generation == 0 {
		return nil
	}
	var names []string
	var cpus []uint32
	for _, share := range a.Workers() {
		if share.HasRank() {
			names = append(names, share.Name)
			cpus = append(cpus, a.UsableCPUs(&share))
		}
	}
	list := hostlist.Compress(names)
	return []string{
		"SLURM_JOB_NODELIST=" + list, "SLURM_NODELIST=" + list,
		"SLURM_JOB_NUM_NODES=" + strconv.Itoa(len(names)), "SLURM_JOB_CPUS_PER_NODE=" + env.CompressCounts(cpus),
	}
}

// unreadyReason describes a node of the step that cannot launch tasks yet, or returns "".
func (l *stepLayout) unreadyReason(snap *state.Snapshot) string {
	for i := range l.nodes {
		switch share := l.nodes[i].share; {
		case share.HasFailed():
			return "node " + share.Name + " has failed and is being replaced"
		case snap.Node(share.Node).IsAbsent():
			return "the daemon of node " + share.Name + " is stopped or starting"
		case share.AwaitsInput():
			return "node " + share.Name + " is staging in the job's input, or checking its snapshot"
		}
	}
	return ""
}
