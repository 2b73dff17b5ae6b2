package admit

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"slices"
	"strings"

	"muster/api"
	"muster/conf/settings"
	"muster/ctld/leader/members"
	"muster/ctld/service"
	"muster/job"
	"muster/slurm"
	"muster/slurm/opt"
	"muster/slurm/submitfilter"
	"muster/state"
)

// Limits on a submission that are not configurable.
const (
	maxComponents  = 128       // components of a heterogeneous job
	maxRecordBytes = 512 << 10 // request size without script and environment
)

const textPriorityIgnored = "warning: --priority requires operator rights and was ignored"

// submission holds the state needed to validate one job request.
type submission struct {
	core      service.Core
	r         *service.Request
	snap      *state.Snapshot
	cluster   *settings.Cluster
	now       job.Time
	owner     job.Owner           // the job's owner
	held      bool                // the job is submitted held
	immediate bool                // the allocation must be granted immediately or fail
	keep      bool                // the allocation outlives its client
	testOnly  bool                // the job is only tested
	grants    submitfilter.Grants // what the job submit script has set for the current job
	messages  []string            // warnings and notices for the user

	isOfStoredTemplate bool // the job is a replica of a service that was admitted earlier

	// The job that admit works on.
	components        int                      // of its heterogeneous job; otherwise 0 or 1
	old               *job.Job                 // before an update; nil for a new job
	account, qos      string                   // "" selects the default
	tasks             uint64                   // the number of jobs or array tasks with this request
	completeNewJob    func(*job.Request) error // resolves what a submission has besides the request
	hasNewShape       bool                     // see view.Shape
	hasNewOptions     bool                     // an update assigns one of Muster's own options
	hasNewAssociation bool                     // the account, QOS or partitions have changed

	cannotStart string // the first cause given to warnCannotStart

	arriving inUseByKey // see updateCall
}

// submit handles job.submit and interactive allocations. It validates the job and adds it to the
// queue.
func submit(ctx context.Context, core service.Core, r *service.Request, req *api.SubmitRequest) (*api.SubmitReply, error) {
	snap := core.Snapshot()
	r.MatchRetriesOn(req.Fingerprint) // a retry gets only the stored job IDs, and the script is costly to hash
	reply := &api.SubmitReply{Cluster: snap.Cluster().Name}
	if programs := &snap.Cluster().Programs; programs.UseInteractiveStep {
		reply.InteractiveStepOptions = programs.InteractiveStepOptions
	}
	if result, ok := r.PriorResult(core, r.CommandID(0)); ok {
		if err := service.ResultError(result); err != nil {
			return nil, err
		}
		reply.Jobs = result.Jobs
		reply.Submitted = identifyFirst(snap, result.Jobs)
		reply.Messages = announceAddress(snap, r, req, result.Jobs)
		return reply, nil
	}
	for i := range req.Jobs {
		var err error
		if snap, err = members.Enroll(ctx, core, snap, r, req.Jobs[i].Request.Account); err != nil {
			return nil, err
		}
	}
	s := &submission{core: core, r: r, snap: snap, cluster: snap.Cluster(), now: core.Now(), immediate: req.Immediate, keep: req.Keep, testOnly: req.TestOnly,
		components: len(req.Jobs)}
	if err := s.checkRequest(req); err != nil {
		return nil, err
	}
	original, err := s.findResumedOriginal(ctx, req)
	if err != nil {
		return nil, err
	}
	if original != nil {
		return s.resumeInsteadOfCopy(ctx, original, reply)
	}
	for i := range req.Jobs {
		req.Jobs[i].Request.Cron = job.Cron{} // only crontab.set creates recurring jobs
	}
	grants, err := s.runSubmitScript(ctx, req)
	if err != nil {
		return nil, err
	}
	script := newBlob(req.Script)
	env := newBlob(req.Environment)
	cmd := &state.Submit{Jobs: make([]state.NewJob, len(req.Jobs))}
	for i := range req.Jobs {
		j := &req.Jobs[i]
		setBlobs(&j.Request.Batch, script, env)
		s.grants = grants[i]
		if err := s.admitNew(ctx, j, &cmd.Jobs[i]); err != nil {
			return nil, err
		}
		if err := service.ResultError(snap.CheckSubmitCost(cmd.Jobs[:i+1])); err != nil {
			return nil, err
		}
	}
	if err := s.checkComponentsTogether(cmd.Jobs); err != nil {
		return nil, err
	}
	if err := checkSizes(snap, cmd.Jobs); err != nil {
		return nil, err
	}
	if req.RefuseImpossible && !req.TestOnly && s.cannotStart != "" {
		return nil, &api.Error{Kind: api.ErrState, Text: "the new job could not start: " + s.cannotStart, Hint: "change its options, or force the submission"}
	}
	if req.RefuseRepeated && !req.TestOnly {
		if err := s.checkNotRepeated(ctx, &cmd.Jobs[0]); err != nil {
			return nil, err
		}
	}
	if req.RefuseBlocked && !req.TestOnly {
		if err := s.checkNotBlocked(ctx, cmd.Jobs); err != nil {
			return nil, err
		}
	}
	reply.Messages = s.messages
	if req.TestOnly {
		test, err := s.estimateStart(ctx, &cmd.Jobs[0])
		if err != nil {
			return nil, err
		}
		reply.Test = test
		reply.Messages = s.messages
		return reply, nil
	}
	result, err := r.Propose(ctx, core, r.NewEnvelope(core, cmd), script, env)
	if err != nil {
		return nil, err
	}
	if err := service.ResultError(result); err != nil {
		return nil, err
	}
	reply.Jobs = result.Jobs
	reply.Submitted = identifyFirst(core.Snapshot(), result.Jobs)
	if result.Duplicate {
		reply.Messages = nil
	}
	reply.Messages = append(reply.Messages, announceAddress(snap, r, req, result.Jobs)...)
	return reply, nil
}

// identifyFirst returns api.SubmitReply.Submitted for the jobs of a submission.
func identifyFirst(snap *state.Snapshot, ids []job.ID) api.JobIdentity {
	if len(ids) == 0 || snap.Job(ids[0]) == nil {
		return api.JobIdentity{}
	}
	return api.JobIdentity{ID: ids[0], Time: snap.Job(ids[0]).Times.Submit}
}

// announceAddress returns the message that gives the address of a new job with --expose, or nil for another job.
func announceAddress(snap *state.Snapshot, r *service.Request, req *api.SubmitRequest, ids []job.ID) []string {
	switch {
	case len(req.Jobs) == 0 || len(ids) == 0 || req.Jobs[0].Request.Endpoint == nil:
		return nil
	case snap.Cluster().Gateway.URL == "":
		return []string{fmt.Sprintf("this cluster has no gateway, so job %d is reached through muster open or muster port-forward", ids[0])}
	case req.Jobs[0].Array != "":
		return []string{"each task gets an address when it starts; scontrol show job prints it"}
	}
	return []string{fmt.Sprintf("job %d will be at %s once it is ready", ids[0], snap.Cluster().Gateway.Address(job.HostLabel(ids[0].String(), r.Caller.UID)))}
}

// newBlob returns data as a content-addressed blob. Empty data yields the zero Blob.
func newBlob(data []byte) state.Blob {
	if len(data) == 0 {
		return state.Blob{}
	}
	sum := sha256.Sum256(data)
	return state.Blob{Hash: job.Hash(sum[:16]), Data: data}
}

// checkRequest validates the request as a whole, before its components are validated individually.
func (s *submission) checkRequest(req *api.SubmitRequest) error {
	if err := s.r.CheckMayRun(); err != nil {
		return err
	}
	switch {
	case len(req.Jobs) == 0:
		return api.Invalid("The request contains no job")
	case len(req.Jobs) > maxComponents:
		return api.Invalid(fmt.Sprintf("A heterogeneous job may have at most %d components", maxComponents))
	case len(req.Script) == 0 && s.r.Method != api.MethodAllocate.Name:
		return api.Invalid(slurm.TextScriptMissing)
	case len(s.r.Body)-len(req.Script)-len(req.Environment) > maxRecordBytes:
		return api.Invalid(fmt.Sprintf("The job options exceed %d bytes", maxRecordBytes))
	}
	if err := checkJobCount(s.snap, len(req.Jobs)); err != nil {
		return err
	}
	if s.r.Method == api.MethodAllocate.Name {
		req.Script = nil
		req.Environment = nil
	} else if err := s.checkScriptAndEnvironment(req); err != nil {
		return err
	}
	return s.checkJobs(req)
}

// checkScriptAndEnvironment validates the parts that only a batch job has.
func (s *submission) checkScriptAndEnvironment(req *api.SubmitRequest) error {
	limits := &s.cluster.Limits
	switch {
	case limits.MaxScript > 0 && len(req.Script) > int(limits.MaxScript):
		return api.Invalid(fmt.Sprintf("The batch script is %d bytes, which exceeds the cluster's limit of %d", len(req.Script), limits.MaxScript))
	case limits.MaxEnv > 0 && len(req.Environment) > int(limits.MaxEnv):
		return &api.Error{Kind: api.ErrInvalid, Text: fmt.Sprintf("The environment is %d bytes, which exceeds the cluster's limit of %d", len(req.Environment), limits.MaxEnv),
			Hint: "export fewer variables, for example with --export=NONE"}
	}
	if err := opt.CheckScript(req.Script); err != nil {
		return &api.Error{Kind: api.ErrInvalid, Text: err.Error(), Hint: opt.Hint(err)}
	}
	return nil
}

// checkJobs validates the options that concern all components of a request.
func (s *submission) checkJobs(req *api.SubmitRequest) error {
	for i := range req.Jobs {
		if err := s.checkCluster(req.Jobs[i].Request.Cluster); err != nil {
			return err
		}
		canBeArray := len(req.Jobs) == 1 && s.r.Method != api.MethodAllocate.Name
		if req.Jobs[i].Array != "" && !canBeArray {
			return api.Reject(api.ErrInvalid, api.CodeArray)
		}
	}
	if err := checkComponents(req.Jobs); err != nil {
		return err
	}
	return s.shareRestartOptions(req.Jobs)
}

// checkJobCount checks that the cluster has room for n more job records.
func checkJobCount(snap *state.Snapshot, n int) error {
	limit := snap.Cluster().Limits.MaxJobs
	if limit > 0 && snap.JobCount()+n > int(limit) {
		return &api.Error{Kind: api.ErrState, Text: slurm.TextTooMany,
			Hint: fmt.Sprintf("the cluster holds at most %d jobs in memory (limits.max_jobs); wait for jobs to finish, or submit a job array", limit)}
	}
	return nil
}

// checkCluster checks that the -M list includes this cluster. As in Slurm, other names only
// produce a message.
func (s *submission) checkCluster(list string) error {
	if list == "" {
		return nil
	}
	found := false
	var unknown []string
	for name := range strings.SplitSeq(list, ",") {
		name = strings.TrimSpace(name)
		if strings.EqualFold(name, "all") || strings.EqualFold(name, s.cluster.Name) {
			found = true
		} else {
			unknown = append(unknown, fmt.Sprintf("No cluster '%s' known by database.", name))
		}
	}
	if !found {
		return &api.Error{Kind: api.ErrInvalid, Errno: api.CodeClusterName, Text: strings.Join(unknown, "\n") + "\n" + slurm.TextCluster(list)}
	}
	for _, text := range unknown {
		s.notify("error: " + text)
	}
	return nil
}

// admitNew validates one new job or heterogeneous job component and fills in out.
func (s *submission) admitNew(ctx context.Context, j *api.SubmitJob, out *state.NewJob) error {
	req := &j.Request
	s.owner = s.callerAsOwner()
	out.Owner = s.owner
	// Only the controller may set these flags; ignore the client's values.
	req.Timing.ByAdmin = false
	req.Timing.ByPolicy = false
	req.Timing.ZeroLimit = false
	req.Size.ByAdmin = false
	req.QOSByAdmin = false
	req.Recovery.IsActionImplied = false
	req.Recovery.IsSignalImplied = false
	req.HealthTest = nil
	req.GRES.MaxShare = job.GPUDefaults{}
	req.GRES.FitsOneNode = false
	if e := req.Endpoint; e != nil {
		req.Endpoint = &job.Endpoint{ReadyPath: e.ReadyPath}
	}
	req.Placement.Avoid = nil
	req.Placement.StartsContainers = false
	s.applyDefaults(j, out)
	s.account, s.qos, s.tasks = req.Account, req.QOS, 1
	s.completeNewJob = func(*job.Request) error {
		s.defaultTimeMin(req)
		if err := s.setArray(j, out); err != nil {
			return err
		}
		return s.setDependencies(ctx, j, out)
	}
	if err := s.admit(req); err != nil {
		return err
	}
	out.Request, out.Account, out.QOS = *req, s.account, s.qos
	s.setPriority(out)
	return nil
}

// callerAsOwner returns the owner of a job that the caller submits.
func (s *submission) callerAsOwner() job.Owner {
	c := &s.r.Caller
	return job.Owner{UID: c.UID, GID: c.GID, User: c.User, Group: c.Group, GroupNames: c.GroupNames, Origin: c.Origin}
}

// applyDefaults fills in unspecified options and overwrites the fields that a client may not set.
func (s *submission) applyDefaults(j *api.SubmitJob, out *state.NewJob) {
	req := &j.Request
	req.Interactive = s.r.Method == api.MethodAllocate.Name
	req.Holder = nil
	if req.Interactive && !s.keep {
		req.Holder = s.r.Caller.Boot()
	}
	req.Requeue = j.Requeue == job.Yes
	req.IsRequeueExplicit = j.Requeue != job.Default
	s.deriveRecovery(req)
	if j.Hold {
		out.Hold = job.HeldByUser
	}
	if j.HasPriority {
		switch {
		case s.callerIsOperator() && j.Priority == 0:
			out.Hold = job.HeldByUser
		case s.callerIsOperator() || s.grants.Priority:
			out.Priority = j.Priority
		default:
			s.messages = append(s.messages, textPriorityIgnored)
		}
	}
	if len(req.Partitions) == 0 {
		req.Partitions = s.defaultPartition(req)
	}
	s.held = out.Hold.IsHeld()
	s.setPartitions(req, s.resolveAlternates(req.Partitions))
	req.Batch.IsRemote = req.Batch.SubmitHost == "" && s.snap.Version() >= 2 // the commands name their host
	if s.r.Caller.Host != "" {
		req.Batch.SubmitHost = s.r.Caller.Host
	}
	req.Batch.Umask &= 0o777
	req.AdminComment = s.grants.AdminComment
	req.SitePriority = s.grants.SiteFactor
	req.Batch.Rlimits = s.propagatedLimits(req.Batch.Rlimits)
	req.Size.MinCPUs = max(req.Size.LeastCPUs(), s.grants.MinCPUs)
	req.Memory = req.Memory.Normalized()
}

// defaultPartition returns the partition for a job that names none: its reservation's
// (scontrol(1), PartitionName), or else the cluster's default. It returns nil if there is neither.
func (s *submission) defaultPartition(req *job.Request) []string {
	if r := s.snap.Reservation(req.Reservation); r != nil && s.snap.Partition(r.Partition) != nil {
		return []string{r.Partition}
	}
	for p := range s.snap.Partitions() {
		if p.Default {
			return []string{p.Name}
		}
	}
	return nil
}

// resolveAlternates applies resolveAlternate to each name.
func (s *submission) resolveAlternates(names []string) []string {
	out := make([]string, len(names))
	for i, name := range names {
		out[i] = s.resolveAlternate(name)
	}
	return out
}

// resolveAlternate follows the chain of alternate partitions (slurm.conf(5), Alternate) from name
// to the first that accepts jobs. It returns name if there is none.
func (s *submission) resolveAlternate(name string) string {
	seen := map[string]bool{}
	for at := name; !seen[at]; {
		seen[at] = true
		p := s.snap.Partition(at)
		switch {
		case p == nil:
			return name
		case p.AcceptsJobs():
			return at
		case p.Alternate == "":
			return name
		}
		at = p.Alternate
	}
	return name
}

// setPartitions gives a job the named partitions, without duplicates and by descending priority tier, the order in which
// they are tried. Slurm shows those of a held job in the order given.
func (s *submission) setPartitions(req *job.Request, names []string) {
	req.Partitions = nil
	seen := map[string]bool{}
	for _, name := range names {
		if !seen[name] {
			seen[name] = true
			req.Partitions = append(req.Partitions, name)
		}
	}
	if s.held {
		return
	}
	tier := func(name string) int {
		if p := s.snap.Partition(name); p != nil {
			return int(p.PriorityTier)
		}
		return 0
	}
	slices.SortStableFunc(req.Partitions, func(a, b string) int { return tier(b) - tier(a) })
}

// notify adds a message for the user, unless another component of the job has caused it already.
func (s *submission) notify(text string) {
	if !slices.Contains(s.messages, text) {
		s.messages = append(s.messages, text)
	}
}

// callerIsOperator reports whether the caller has operator rights.
func (s *submission) callerIsOperator() bool { return s.r.IsOperator(s.snap) }

// propagatedLimits returns the resource limits (rlimits) that Slurm knows and that the cluster
// does not exclude from propagation. A job that selects some with --propagate gets those, as in Slurm.
func (s *submission) propagatedLimits(limits []job.Rlimit) []job.Rlimit {
	except := s.cluster.Policy.Tasks.PropagateExcept
	if all, _ := slurm.PropagatedLimits("ALL"); len(limits) < len(all) && s.snap.Version() >= 2 { // ALL is valid
		except = nil
	}
	var out []job.Rlimit
	for _, l := range limits {
		if _, ok := slurm.LimitNumber(l.Name); ok && !slurm.ExceptsLimit(except, l.Name) {
			out = append(out, l)
		}
	}
	return out
}

// setArray parses --array into out.
func (s *submission) setArray(j *api.SubmitJob, out *state.NewJob) error {
	if j.Array == "" {
		return nil
	}
	a, err := slurm.ParseArray(j.Array, int(s.cluster.Limits.MaxArraySize))
	if err != nil {
		refusal := api.Reject(api.ErrInvalid, api.CodeArray)
		if errors.Is(err, slurm.ErrArrayIndex) {
			limit := min(int(s.cluster.Limits.MaxArraySize), slurm.MaxArrayIndex+1)
			refusal.Hint = fmt.Sprintf("array indices must be below %d (limits.max_array_size)", limit)
		}
		return refusal
	}
	out.Tasks = a.Tasks
	s.tasks = uint64(a.Tasks.Len())
	out.Throttle = a.Limit
	out.Bounds = a.Bounds
	if b := j.Bounds; b != nil {
		if b.Min > a.Bounds.Min || b.Max < a.Bounds.Max || b.Max > slurm.MaxArrayIndex || b.Count < a.Bounds.Count || b.Count > b.Max-b.Min+1 {
			return api.Errorf(api.ErrInvalid, "the tasks are not part of the original array, which has %d tasks from %d to %d", b.Count, b.Min, b.Max)
		}
		out.Bounds = *b
		out.Bounds.Submitted = a.Bounds.Count
	}
	return nil
}
