package admit

import (
	"fmt"
	"iter"
	"path"
	"path/filepath"
	"slices"
	"strings"

	"muster/api"
	"muster/api/slurm"
	"muster/ctld/service"
	"muster/gres"
	"muster/internal/setof"
	"muster/job"
	"muster/partition"
)

// Bounds on single values of a request.
const (
	maxPath  = 4096      // directories and file names
	maxArgs  = 128 << 10 // all arguments of the script together
	maxCount = 1 << 31   // tasks, CPUs
)

// checkText bounds the texts of a request and refuses bytes that no line of
// output could hold.
func (s *submission) checkText(q *job.Request) error {
	b := &q.Batch
	for _, t := range []struct{ what, text string }{
		{"job name", q.Name}, {"QOS", q.QOS}, {"workload key", q.WCKey}, {"reservation", q.Reservation},
		{"mail user", q.Mail.User}, {"host name", b.SubmitHost},
	} {
		if len(t.text) > service.MaxText {
			return &api.Error{Kind: api.ErrInvalid, Text: slurm.TextTooLong, Hint: fmt.Sprintf("the %s has more than %d bytes", t.what, service.MaxText)}
		}
		if strings.ContainsAny(t.text, "\x00\n") {
			return api.Invalid(fmt.Sprintf("The %s has a line break in it", t.what))
		}
	}
	for _, t := range []struct{ what, text string }{
		{"working directory", b.WorkDir}, {"output file", b.Stdout}, {"error file", b.Stderr}, {"input file", b.Stdin},
		{"submit directory", b.SubmitDir}, {"script's path", b.Command},
	} {
		if len(t.text) > maxPath || strings.ContainsRune(t.text, 0) {
			return api.Invalid(fmt.Sprintf("The %s is longer than %d bytes or has a NUL byte in it", t.what, maxPath))
		}
	}
	for _, o := range q.Options {
		switch {
		case !slices.ContainsFunc(s.cluster.Options, func(have partition.SiteOption) bool { return have.Name == o.Name }):
			return api.Invalid(fmt.Sprintf("unrecognized option '--%s'", o.Name))
		case len(o.Value) > maxPath || strings.ContainsAny(o.Value, "\x00\n"):
			return api.Invalid(fmt.Sprintf("The value of --%s is longer than %d bytes or has a line break in it", o.Name, maxPath))
		}
	}
	if !slurm.ValidMailUser(q.Mail.User) {
		return api.Invalid("The mail user must not begin with - nor have blanks or control characters in it")
	}
	if strings.HasPrefix(q.WCKey, "*") && q.WCKey != s.hadWCKey {
		return api.Invalid(slurm.TextWCKey)
	}
	for _, text := range []string{q.Account, q.Comment, q.Extra, strings.Join(q.Partitions, ",")} {
		if len(text) > service.MaxText {
			return api.Invalid(slurm.TextTooLong)
		}
	}
	if err := s.checkStaging(&q.Stage); err != nil {
		return err
	}
	if !path.IsAbs(b.WorkDir) {
		return api.Invalid(fmt.Sprintf("The working directory %q is no absolute path", b.WorkDir))
	}
	size := 0
	for _, a := range b.Args {
		size += len(a) + 1
		if size > maxArgs || strings.ContainsRune(a, 0) {
			return api.Invalid(fmt.Sprintf("The script's arguments have more than %d bytes or a NUL byte in them", maxArgs))
		}
	}
	return nil
}

// checkNumbers checks counts against each other and against what users may ask.
func (s *submission) checkNumbers(q *job.Request) error {
	z := &q.Size
	tasks := uint64(max(1, z.Tasks, z.MinNodes))
	switch {
	case z.MaxNodes != 0 && z.MaxNodes < z.MinNodes, z.MinNodes > 1<<20, z.MaxNodes > 1<<20:
		return api.Invalid(slurm.TextNodeCount)
	case tasks*uint64(max(1, z.CPUsPerTask))*uint64(max(1, z.TasksPerNode)) >= maxCount*1024, z.Tasks >= maxCount:
		return api.Invalid(slurm.TextNodeConfig)
	case q.Nice < 0 && !s.byOperator():
		return api.Invalid(slurm.TextNice)
	case q.Signal.Resv && s.cluster.Policy.Preempt.Type == "":
		return api.Invalid(slurm.TextNoPreemption) // the signal is for jobs that make room for a reservation
	case q.Memory.MB > 1<<40, q.Place.TmpDiskMB > 1<<40:
		return api.Invalid(slurm.TextNodeConfig)
	case q.Timing.Deadline != 0 && !s.endsInTime(q):
		return api.Invalid(slurm.TextTimeLimit)
	case q.Timing.Begin < 0 || q.Timing.Deadline < 0:
		return api.Invalid(slurm.TextTimeLimit)
	}
	for i, n := range z.NodeCounts {
		if n == 0 || i > 0 && n <= z.NodeCounts[i-1] {
			return api.Invalid(slurm.TextNodeCount)
		}
	}
	return nil
}

// checkTimeMin: the least time that will do is no more than the limit, which may
// be the partition's default.
func (s *submission) checkTimeMin(q *job.Request) error {
	if q.Timing.MinLimit == 0 {
		return nil
	}
	limit := q.Timing.Limit
	if limit == 0 {
		if p := s.snap.Partition(q.Partitions[0]); p != nil {
			limit = p.Limit(q)
		}
	}
	if limit != 0 && q.Timing.MinLimit > limit {
		return api.Invalid(slurm.TextTimeMin)
	}
	return nil
}

// checkDevices: every kind of device that is asked for must exist somewhere, and GPUs are had
// either whole or in shards.
func (s *submission) checkDevices(q *job.Request) error {
	whole, shards := false, false
	for _, spec := range []gres.Spec{q.Gres.PerNode, q.Gres.PerJob, q.Gres.PerSocket, q.Gres.PerTask} {
		for _, item := range spec {
			if !s.snap.HasDevices(item.Name) {
				return &api.Error{Kind: api.ErrInvalid, Text: gres.ErrorText, Hint: fmt.Sprintf("no node of this cluster has %q", item.Name)}
			}
		}
		whole = whole || spec.Count("gpu") > 0
		shards = shards || spec.Count(gres.Shard) > 0
	}
	if whole && shards {
		return &api.Error{Kind: api.ErrInvalid, Text: gres.ErrorText, Hint: "a job has whole GPUs or shards of one, not both; ask for one of them"}
	}
	return nil
}

func (s *submission) checkLicenses(q *job.Request) error {
	l, err := partition.ParseLicenses(q.Licenses)
	if err != nil {
		return api.InvalidFor(slurm.TextLicense, err)
	}
	err = l.Check(q.Licenses, func(name string) uint32 {
		for _, have := range s.cluster.Licenses {
			if have.Name == name {
				return have.Total
			}
		}
		return 0
	})
	if err != nil {
		return api.InvalidFor(slurm.TextLicense, err)
	}
	return nil
}

// featureLists yields --constraint and --prefer with Slurm's refusals of them.
func featureLists(q *job.Request) iter.Seq2[string, string] {
	return func(yield func(string, string) bool) {
		_ = yield(q.Place.Constraint, slurm.TextFeature) && yield(q.Place.Prefer, slurm.TextPrefer)
	}
}

// checkFeatures: a constraint must be readable and speak of features that nodes
// have.
func (s *submission) checkFeatures(q *job.Request) error {
	for text, refusal := range featureLists(q) {
		if text == "" {
			continue
		}
		f, err := partition.ParseFeatures(text)
		if err != nil {
			return api.InvalidFor(refusal, err)
		}
		for _, name := range f.Names() {
			if !s.snap.HasFeature(name) {
				return &api.Error{Kind: api.ErrInvalid, Text: refusal, Hint: fmt.Sprintf("no node has the feature %q", name)}
			}
		}
	}
	return nil
}

// checkNodes: nodes that are named must exist, and none both required and excluded.
func (s *submission) checkNodes(q *job.Request) error {
	for _, list := range [][]string{q.Place.Nodes, q.Place.Exclude} {
		for _, name := range list {
			if s.snap.NodeNamed(name) == nil {
				return &api.Error{Kind: api.ErrInvalid, Text: slurm.TextNodeName, Hint: fmt.Sprintf("there is no node %q", name)}
			}
		}
	}
	excluded := setof.List(q.Place.Exclude)
	for _, name := range q.Place.Nodes {
		if excluded[name] {
			return &api.Error{Kind: api.ErrInvalid, Text: slurm.TextNodeName, Hint: fmt.Sprintf("node %s is both required and excluded", name)}
		}
	}
	return nil
}

// checkReservation: at least one of the reservations must let the user in.
func (s *submission) checkReservation(q *job.Request, account, qos string) error {
	if q.Reservation == "" {
		return nil
	}
	for name := range strings.SplitSeq(q.Reservation, ",") {
		r := s.snap.Reservation(name)
		switch {
		case r == nil:
			return api.Invalid(slurm.TextReservation)
		case !r.Takes(s.asker(account, qos)):
			return api.Denied(slurm.TextReservationUse)
		}
	}
	return nil
}

// asker is who asks for the job, with an account and a QOS.
func (s *submission) asker(account, qos string) *partition.Requester {
	return &partition.Requester{UID: s.owner.UID, User: s.owner.User, Account: account, QOS: qos, Groups: s.owner.GroupNames,
		Waived: s.snap.Registry().QOSNamed(qos).Waives(), Accounts: s.snap.Registry()}
}

// endsInTime tells whether a job that starts as soon as it may can end before
// its deadline, with the least time that it asks for.
func (s *submission) endsInTime(q *job.Request) bool {
	t := &q.Timing
	least := t.Limit
	if t.MinLimit != 0 {
		least = t.MinLimit
	}
	if least == 0 && len(q.Partitions) > 0 {
		if p := s.snap.Partition(q.Partitions[0]); p != nil {
			least = p.DefaultTime
		}
	}
	start := max(s.now, t.Begin)
	if least == 0 || least == job.Unlimited {
		return start < t.Deadline
	}
	return start+job.Time(least)*60_000 <= t.Deadline
}

// implyTimeMin lets a minute do for a job with a deadline that has no time limit, neither its own nor the
// DefaultTime of its partition. Slurm does the same.
func (s *submission) implyTimeMin(q *job.Request) {
	t := &q.Timing
	if t.Deadline == 0 || t.Limit != 0 || t.MinLimit != 0 || len(q.Partitions) == 0 {
		return
	}
	if p := s.snap.Partition(q.Partitions[0]); p != nil && p.DefaultTime == 0 {
		t.MinLimit = 1
	}
}

// checkStaging: whatever is copied needs a program for it. Names in the job's directory
// stay in it, and nothing is taken for an option of the program.
func (s *submission) checkStaging(g *job.Staging) error {
	if !g.Any() {
		return nil
	}
	if len(s.cluster.Scratch.Copy) == 0 {
		return &api.Error{Kind: api.ErrInvalid, Text: "--stage-in and --stage-out are not available here",
			Hint: "an administrator can name the program that copies: [scratch] copy in the cluster file"}
	}
	places := slices.Clone(g.In)
	size := 0
	for _, c := range g.Out {
		if !filepath.IsLocal(c.From) {
			return api.Invalid(fmt.Sprintf("--stage-out: %q is no name in the job's own directory", c.From))
		}
		places = append(places, c.To)
	}
	for _, p := range places {
		size += len(p)
		if p == "" || p[0] == '-' || size > maxArgs || strings.ContainsRune(p, 0) {
			return api.Invalid(fmt.Sprintf("%.40q is no place to copy from or to", p))
		}
	}
	return nil
}

// checkReboot: who lets nodes boot for a job has them for itself (sbatch(1), --reboot).
func (s *submission) checkReboot(q *job.Request) error {
	switch {
	case !q.Reboot:
		return nil
	case !s.r.Administers(s.snap):
		return api.Denied("rebooting of nodes is only allowed for admins\n" + slurm.TextDenied)
	case s.cluster.Programs.Reboot == "":
		return service.NoRebootProgram()
	}
	q.Place.Sharing = job.Exclusive
	return nil
}
