package admit

import (
	"cmp"
	"fmt"
	"iter"
	"path"
	"path/filepath"
	"slices"
	"strings"

	"muster/api"
	"muster/conf"
	"muster/conf/settings"
	"muster/ctld/service"
	"muster/gres"
	"muster/internal/naming"
	"muster/internal/setof"
	"muster/job"
	"muster/partition"
	"muster/slurm/field"
)

// Limits on individual values of a request.
const (
	maxPath  = 4096      // bytes in a directory or file name
	maxArgs  = 128 << 10 // bytes in all script arguments together
	maxCount = 1 << 31   // tasks or CPUs
)

// checkValues checks the range of each value by itself, whatever the configuration. It limits the length of strings,
// and rejects characters that would break line-oriented output.
func (s *submission) checkValues(req *job.Request) error {
	if err := cmp.Or(checkRanges(req), checkTexts(req, field.Line), checkTexts(req, field.Path)); err != nil {
		return err
	}
	for _, o := range req.Options {
		switch {
		case s.old == nil && !slices.ContainsFunc(s.cluster.Options, func(have settings.SiteOption) bool { return have.Name == o.Name }):
			return api.Invalid(fmt.Sprintf("unrecognized option '--%s'", o.Name))
		case len(o.Value) > maxPath || strings.ContainsAny(o.Value, "\x00\n"):
			return api.Invalid(fmt.Sprintf("The value of --%s is longer than %d bytes or contains a line break", o.Name, maxPath))
		}
	}
	if req.WCKey != "" && (s.old == nil || req.WCKey != s.old.Request.WCKey) {
		if strings.HasPrefix(req.WCKey, "*") {
			return api.Reject(api.ErrInvalid, api.CodeWCKey)
		}
		user := s.snap.Registry().User(s.owner.User)
		isStored := s.isOfStoredTemplate || user != nil && slices.Contains(user.WCKeys, strings.ToLower(req.WCKey))
		if err := naming.Check(naming.WCKey, req.WCKey); err != nil && !isStored {
			return api.Reject(api.ErrInvalid, api.CodeWCKey).WithHint(err.Error())
		}
	}
	return cmp.Or(checkTexts(req, field.Note), checkText(strings.Join(req.Partitions, ","), field.Note, ""))
}

// checkTexts checks the declared texts that have the given limit.
func checkTexts(req *job.Request, limit field.Limit) (err error) {
	for i := range field.All {
		f := &field.All[i]
		if at, ok := f.Value.(field.Text); ok && f.Limit == limit && err == nil {
			err = checkText(*at(req), limit, f.Noun)
		}
	}
	return err
}

func checkText(text string, limit field.Limit, noun string) error {
	switch isLong := len(text) > service.MaxTextLen; {
	case limit == field.Line && isLong:
		return api.Reject(api.ErrInvalid, api.CodeTooLong).WithHint(fmt.Sprintf("the %s is longer than %d bytes", noun, service.MaxTextLen))
	case limit == field.Line && strings.ContainsAny(text, "\x00\n"):
		return api.Invalid(fmt.Sprintf("The %s contains a line break or NUL byte", noun))
	case limit == field.Path && (len(text) > maxPath || strings.ContainsRune(text, 0)):
		return api.Invalid(fmt.Sprintf("The %s is longer than %d bytes or contains a NUL byte", noun, maxPath))
	case limit == field.Note && isLong:
		hint := fmt.Sprintf("the account, comment, extra text and partition list are limited to %d bytes each", service.MaxTextLen)
		return api.Reject(api.ErrInvalid, api.CodeTooLong).WithHint(hint)
	}
	return nil
}

// checkLaunch validates the options for staging, containers and profiling.
func (s *submission) checkLaunch(req *job.Request) error {
	if err := s.checkStaging(&req.Staging); err != nil {
		return err
	}
	if err := req.Container.Validate(); err != nil {
		return api.Invalid(err.Error())
	}
	if req.Profile != job.ProfileNone && req.Profile&^job.ProfileAll != 0 {
		return api.Invalid("invalid --profile: use all, energy, lustre, network, task or none")
	}
	return nil
}

func (s *submission) checkHangDetection(req *job.Request) error {
	if req.Timing.ByPolicy { // only --time counts, as in a submission, which gets this default later
		req = withLifetime(req, job.Unlimited, req.Requeue)
	}
	if err := req.ValidateHangDetection(); err != nil {
		return api.Invalid(err.Error())
	}
	if strings.HasPrefix(path.Clean(req.Recovery.ProgressFile), "/dev/shm/") && slices.Contains(conf.ScratchRulesOf(s.cluster, s.snap.Version()).Private, "/dev/shm") {
		return api.Invalid("--progress cannot watch a file in /dev/shm, which is private to each job: choose another directory")
	}
	return nil
}

// checkBatchOnly rejects an option of sbatch that an update or the job submit script has given to an interactive job.
func checkBatchOnly(req *job.Request) error {
	if !req.Interactive {
		return nil
	}
	for i := range field.All {
		if f := &field.All[i]; f.Option.BatchOnly && f.IsSet(req) {
			return api.Invalid("--" + f.Option.Name + " requires a batch script: submit the job with sbatch")
		}
	}
	return nil
}

// checkScriptCall validates the directory and the arguments with which the script is run.
func checkScriptCall(req *job.Request) error {
	b := &req.Batch
	if !path.IsAbs(b.WorkDir) {
		return api.Invalid(fmt.Sprintf("The working directory %q is not an absolute path", b.WorkDir))
	}
	size := 0
	for _, a := range b.Args {
		size += len(a) + 1
		if size > maxArgs || strings.ContainsRune(a, 0) {
			return api.Invalid(fmt.Sprintf("The script arguments are longer than %d bytes or contain a NUL byte", maxArgs))
		}
	}
	return nil
}

// checkSiteAccess rejects a request for a feature that the site has turned off.
func (s *submission) checkSiteAccess(req *job.Request) error {
	access := &s.cluster.Access
	switch {
	case access.NoX11 && req.X11 != job.X11None:
		return &api.Error{Kind: api.ErrInvalid, Text: "X11 forwarding not available", Hint: "x11 is false in [access] of cluster.toml"}
	case access.NoContainers && req.Container != nil:
		return api.Invalid(job.ErrContainersDisabled.Error())
	}
	return nil
}

// checkNumbers checks numeric options for range, consistency and permission.
func (s *submission) checkNumbers(req *job.Request) error {
	size := &req.Size
	tasks := uint64(max(1, size.Tasks, size.MinNodes))
	isTooLarge := func(f field.Field) bool {
		at, isSize := f.Value.(field.Megabytes)
		return isSize && *at(req) > field.MaxMegabytes
	}
	switch {
	case size.MaxNodes != 0 && size.MaxNodes < size.MinNodes, size.MinNodes > maxNodeCount, size.MaxNodes > maxNodeCount:
		return api.Reject(api.ErrInvalid, api.CodeNodeCount)
	case tasks*uint64(max(1, size.CPUsPerTask))*uint64(max(1, size.TasksPerNode)) >= maxCount*1024, size.Tasks >= maxCount:
		return api.Reject(api.ErrInvalid, api.CodeNodeConfig)
	case req.Nice < 0 && !s.callerIsOperator() && !s.grants.Nice:
		return api.Reject(api.ErrInvalid, api.CodeNice)
	case req.Signal.Resv && s.cluster.Policy.Preempt.Type == "":
		return api.Reject(api.ErrInvalid, api.CodeNoPreemption) // --signal=R: applies only to preemption by a reservation
	case req.Memory.MB > field.MaxMegabytes, slices.ContainsFunc(field.All, isTooLarge):
		return api.Reject(api.ErrInvalid, api.CodeNodeConfig)
	case s.hasNewShape && req.Timing.Deadline != 0 && !s.canMeetDeadline(req): // Slurm accepts any new deadline or begin time
		if req.Timing.MinLimit != 0 && req.Timing.Deadline >= max(s.now, req.Timing.Begin) {
			return api.Reject(api.ErrInvalid, api.CodeTimeMin)
		}
		return api.Reject(api.ErrInvalid, api.CodeTimeLimit)
	case req.Timing.Begin < 0 || req.Timing.Deadline < 0:
		return api.Reject(api.ErrInvalid, api.CodeTimeLimit)
	}
	for i, n := range size.NodeCounts {
		if n == 0 || i > 0 && n <= size.NodeCounts[i-1] {
			return api.Reject(api.ErrInvalid, api.CodeNodeCount)
		}
	}
	return nil
}

// checkTimeMin rejects a --time-min greater than the time limit, which may be the partition's
// default.
func (s *submission) checkTimeMin(req *job.Request) error {
	if req.Timing.MinLimit == 0 {
		return nil
	}
	limit := req.Timing.Limit
	if limit == 0 {
		if p := s.snap.Partition(req.Partitions[0]); p != nil {
			limit = p.TimeLimitFor(req)
		}
	}
	if limit != 0 && req.Timing.MinLimit > limit {
		return api.Reject(api.ErrInvalid, api.CodeTimeMin)
	}
	return nil
}

// checkGRES checks that every requested GRES exists on some node and that the job does not mix
// whole GPUs and shards.
func (s *submission) checkGRES(req *job.Request) error {
	if err := req.GRES.Validate(); err != nil {
		return api.Reject(api.ErrInvalid, api.CodeGRES).WithCause(err)
	}
	whole, shards := false, false
	for _, spec := range []gres.Spec{req.GRES.PerNode, req.GRES.PerJob, req.GRES.PerSocket, req.GRES.PerTask} {
		for _, item := range spec {
			if !s.snap.HasGRES(item.Name) && !s.awaitsNodes(req) {
				return api.Reject(api.ErrInvalid, api.CodeGRES).WithHint(fmt.Sprintf("no node in this cluster has GRES %q", item.Name))
			}
		}
		whole = whole || spec.Count(gres.GPU) > 0
		shards = shards || spec.HasShards()
	}
	if whole && shards {
		return api.Reject(api.ErrInvalid, api.CodeGRES).WithHint("a job may request whole GPUs or shards, but not both")
	}
	if needsGPUs := req.Memory.Per == job.MemoryPerGPU || req.GRES.CPUsPerGPU > 0; needsGPUs && !whole {
		return api.Reject(api.ErrInvalid, api.CodeGRES).WithHint("--mem-per-gpu and --cpus-per-gpu require at least one GPU")
	}
	return nil
}

// awaitsNodes reports whether one of the job's partitions waits for nodes to join. The
// GRES and features of those nodes are not known yet.
func (s *submission) awaitsNodes(req *job.Request) bool {
	return slices.ContainsFunc(req.Partitions, func(name string) bool {
		p := s.snap.Partition(name)
		return p != nil && s.snap.ExpectsNodes(p)
	})
}

// checkLicenses checks that the requested licenses exist in sufficient number.
func (s *submission) checkLicenses(req *job.Request) error {
	l, err := partition.ParseLicenses(req.Licenses)
	if err != nil {
		return api.Reject(api.ErrInvalid, api.CodeLicense).WithCause(err)
	}
	err = l.Validate(req.Licenses, func(name string) uint32 {
		for _, have := range s.snap.Licenses() {
			if have.Name == name {
				return have.Total
			}
		}
		return 0
	})
	if err != nil {
		return api.Reject(api.ErrInvalid, api.CodeLicense).WithCause(err)
	}
	return nil
}

// featureExprs yields --constraint and --prefer, each with Slurm's error code for it.
func featureExprs(req *job.Request) iter.Seq2[string, api.Code] {
	return func(yield func(string, api.Code) bool) {
		_ = yield(req.Placement.Constraint, api.CodeFeature) && yield(req.Placement.Prefer, api.CodePrefer)
	}
}

// checkFeatures checks that feature expressions parse and name only features that some node has.
func (s *submission) checkFeatures(req *job.Request) error {
	for text, code := range featureExprs(req) {
		if text == "" {
			continue
		}
		f, err := partition.ParseConstraint(text)
		if err != nil {
			return api.Reject(api.ErrInvalid, code).WithCause(err)
		}
		for _, name := range f.Names() {
			if !s.snap.HasFeature(name) && !s.awaitsNodes(req) {
				return api.Reject(api.ErrInvalid, code).WithHint(fmt.Sprintf("no node has the feature %q", name))
			}
		}
	}
	return nil
}

// checkNodes checks that all named nodes exist and that none is both required and excluded.
func (s *submission) checkNodes(req *job.Request) error {
	for _, list := range [][]string{req.Placement.Nodes, req.Placement.Exclude} {
		for _, name := range list {
			if s.snap.NodeByName(name) == nil {
				return api.Reject(api.ErrInvalid, api.CodeNodeName).WithHint(fmt.Sprintf("node %q does not exist; list nodes with sinfo -N", name))
			}
		}
	}
	excluded := setof.List(req.Placement.Exclude)
	for _, name := range req.Placement.Nodes {
		if excluded[name] {
			return api.Reject(api.ErrInvalid, api.CodeNodeName).WithHint(fmt.Sprintf("node %s is both required and excluded", name))
		}
	}
	return nil
}

// checkReservation checks that every requested reservation exists and admits the job in at least
// one of its partitions.
func (s *submission) checkReservation(req *job.Request) error {
	if req.Reservation == "" {
		return nil
	}
	requester := s.requester()
	for name := range strings.SplitSeq(req.Reservation, ",") {
		r := s.snap.Reservation(name)
		acceptsIn := func(partition string) bool {
			requester.Partition = partition
			return r.AcceptsJobsFrom(requester)
		}
		switch {
		case r == nil:
			return api.Reject(api.ErrInvalid, api.CodeReservation)
		case len(req.Partitions) == 0, slices.ContainsFunc(req.Partitions, acceptsIn): // checkPartitions rejects the former
		case r.NeedsGroupsOf(requester):
			return s.groupsUnavailable()
		case s.r.HidesReservation(s.snap, name):
			return api.Reject(api.ErrInvalid, api.CodeReservation)
		case r.FloatOffset == 0 && r.PermitsOwner(requester):
			return api.Reject(api.ErrDenied, api.CodeNodeConfig).WithPrefix(textReservationProblem + "\n").
				WithHint(fmt.Sprintf("reservation %s does not admit the job's QOS or partition; see scontrol show reservation", name))
		default:
			return api.Reject(api.ErrDenied, api.CodeReservationUse)
		}
	}
	return nil
}

// requester returns the job owner's identity for partition and reservation access checks.
func (s *submission) requester() *partition.Requester {
	return &partition.Requester{UID: s.owner.UID, User: s.owner.User, Account: s.account, QOS: s.qos, Groups: s.owner.GroupNames,
		Waived: s.snap.Registry().LookupQOS(s.qos).WaivedLimits(), Accounts: s.snap.Registry()}
}

// canMeetDeadline reports whether the job would end by its deadline if it started as early as
// allowed and ran for its minimum time.
func (s *submission) canMeetDeadline(req *job.Request) bool {
	t := &req.Timing
	minTime := t.Limit
	if t.MinLimit != 0 {
		minTime = t.MinLimit
	}
	if minTime == 0 && len(req.Partitions) > 0 {
		if p := s.snap.Partition(req.Partitions[0]); p != nil {
			minTime = p.DefaultTime
		}
	}
	start := max(s.now, t.Begin)
	if minTime == 0 || minTime == job.Unlimited {
		return start < t.Deadline
	}
	return start+job.Time(minTime)*60_000 <= t.Deadline
}

// defaultTimeMin sets --time-min to one minute for a job that has a deadline but neither a time
// limit nor a partition DefaultTime, as Slurm does.
func (s *submission) defaultTimeMin(req *job.Request) {
	t := &req.Timing
	hasLimit := t.Limit != 0 && !t.ByPolicy || t.MinLimit != 0
	if t.Deadline == 0 || hasLimit || len(req.Partitions) == 0 {
		return
	}
	if p := s.snap.Partition(req.Partitions[0]); p != nil && p.DefaultTime == 0 {
		t.MinLimit = 1
	}
}

// maxDatasetVersion is the maximum length of the version in --stage-in-cached.
const maxDatasetVersion = 128

// checkStaging validates the staging options. Results must be inside the job's scratch directory, and no
// path may look like an option to a copy program or contain credentials.
func (s *submission) checkStaging(stage *job.Staging) error {
	if !stage.HasFiles() {
		return nil
	}
	paths := slices.Clone(stage.In)
	size := 0
	for _, d := range stage.Datasets {
		if len(d.Version) > maxDatasetVersion || strings.ContainsRune(d.Version, 0) {
			return api.Invalid(fmt.Sprintf("--stage-in-cached: %.40q is not a valid version: use at most %d characters", d.Version, maxDatasetVersion))
		}
		paths = append(paths, d.Source)
		size += len(d.Version)
	}
	names := map[string]bool{}
	for _, p := range paths {
		isMerged := len(s.cluster.Scratch.Copy) > 0 && strings.HasSuffix(p, "/") // as rsync does
		name := job.StagedName(p)
		if names[name] && !isMerged {
			return api.Invalid(fmt.Sprintf("two stage-in sources are named %.40q, so one would overwrite the other: stage in their common parent", name))
		}
		names[name] = true
	}
	for _, c := range stage.Out {
		if !filepath.IsLocal(c.From) {
			return api.Invalid(fmt.Sprintf("--stage-out: %q is not a relative path inside the job's scratch directory", c.From))
		}
		paths = append(paths, c.To)
	}
	for _, p := range paths {
		size += len(p)
		if mayHoldCredentials(p) {
			return api.Invalid("a staging source or destination has rclone parameters or a password, which other users could read: " +
				"name a remote of your rclone configuration, or use s3://BUCKET/PREFIX with AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY")
		}
		malformed := p == "" || p[0] == '-' || strings.ContainsRune(p, 0) || strings.HasPrefix(p+"/", job.S3Scheme+"/")
		if malformed || size > maxArgs {
			return api.Invalid(fmt.Sprintf("%.40q is not a valid staging source or destination", p))
		}
	}
	return nil
}

// mayHoldCredentials reports whether a staging path is an rclone connection string or a URL with user information.
func mayHoldCredentials(p string) bool {
	if filepath.IsAbs(p) {
		return false
	}
	remote, rest, _ := strings.Cut(p, ":")
	authority, isURL := strings.CutPrefix(rest, "//")
	authority, _, _ = strings.Cut(authority, "/")
	return p != "" && remote == "" || strings.ContainsAny(remote, ",=") || isURL && strings.ContainsAny(authority, "@:")
}

// checkReboot checks that the caller may use --reboot and makes the job exclusive, as that option
// implies (sbatch(1)).
func (s *submission) checkReboot(req *job.Request) error {
	switch {
	case !req.Reboot:
		return nil
	case !s.r.IsAdministrator(s.snap) && !s.grants.Reboot:
		return api.Reject(api.ErrDenied, api.CodeDenied).WithPrefix("rebooting of nodes is only allowed for admins\n")
	case s.cluster.Programs.Reboot == "":
		return service.NoRebootProgramError()
	}
	req.Placement.Sharing = job.Exclusive
	return nil
}

// checkExpedite refuses --requeue=expedite if the cluster has disabled it.
func (s *submission) checkExpedite(req *job.Request) error {
	if req.Expedite && !s.cluster.Policy.Requeueing.ExpeditedRequeue {
		return api.Reject(api.ErrInvalid, api.CodeNotSupported).WithHint("--requeue=expedite is disabled on this cluster ([policy] expedited_requeue); use --requeue")
	}
	return nil
}

// checkEndpoint validates --expose.
func (s *submission) checkEndpoint(req *job.Request) error {
	if req.Endpoint == nil {
		return nil
	}
	if req.Interactive {
		return api.Invalid("--expose needs a batch script; use muster port-forward for an interactive job")
	}
	if err := job.CheckReadyPath(req.Endpoint.ReadyPath); err != nil {
		return api.Invalid(err.Error())
	}
	return nil
}
