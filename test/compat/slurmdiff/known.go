package slurmdiff

import (
	"regexp"
	"slices"
	"strings"

	"muster/slurm/opt"
)

// knownDifference describes an accepted difference from Slurm. It matches a Difference if all its
// non-zero conditions hold. where, key, want and got are regular expressions that must match the
// whole text.
type knownDifference struct {
	where        string   // matches Difference.Where
	options      []string // the case uses at least one of these options
	key          string   // matches Case.Key
	want         string   // matches Slurm's value
	got          string   // matches Muster's value
	anyOrder     bool     // the values have the same lines, in any order
	extraLines   string   // the values are equal without Muster's lines that match this
	extraText    string   // the values are equal without the matches of this in Muster's
	missingLines string   // the values are equal without Slurm's lines that match this
	reason       string   // printed on the compatibility page; write it for Slurm users
}

const tmpDiskReason = "If cluster.toml sets no `tmp_disk`, Muster uses the node's actual disk size; Slurm assumes 0."

// generalDifferences returns the known differences that are checked before the triaged ones. Most
// apply to many cases.
func generalDifferences() []knownDifference {
	return []knownDifference{
		{where: "env:(MUSTER_.*|SLURM_CONF)", reason: "These variables tell a job how to reach its cluster."},
		{where: "env:.*", key: "run: .*--(export=(NONE|NIL|FOO.*|ALL,.*)|export-file=.*|get-user-env).*|run: (SBATCH_EXPORT|SLURM_EXPORT_ENV)=NONE.*", reason: "The test user cannot log in. Slurm never starts the job; Muster reads the profile with /bin/sh instead."},
		{where: "code|stdout|stderr", key: `sbatch .*--tres-per-task=\S*license/foo.*`, want: `1||.*Invalid Trackable RESource.*`, got: `0||.*<ID>.*`,
			reason: "Muster tracks every license; Slurm accepts a license per task only if it is listed in `AccountingStorageTRES`."},
		{where: "code", options: []string{"tmp"}, want: "1", got: "0", reason: tmpDiskReason},
		{where: "stdout", options: []string{"tmp"}, want: "", got: ".*<ID>.*", reason: tmpDiskReason},
		{where: "stderr", options: []string{"tmp"}, want: ".*(Temporary disk specification can not be satisfied|Requested node configuration is not available).*", reason: tmpDiskReason},
		{where: "stderr", options: []string{"priority"}, got: `(?s).*warning: --priority requires operator rights.*`, reason: "Muster warns about an option that has no effect."},
		{where: "stderr", extraLines: `: warning: --\S+( \S+)? (has no effect here: |acts as |.*is not an integer; )`, reason: "Muster warns about an option that has no effect."},
		{where: "stderr", extraLines: `: warning: the job is queued, but cannot start`, reason: "Muster warns about a job that it queues although waiting will not help."},
		{where: "stderr", extraLines: `: warning: this estimate ignores `, reason: "With `--test-only`, Muster warns about anything else that would keep the job pending."},
		{where: "record:(GroupId|CPUFreqReq)", options: []string{"mcs-label", "cpu-freq"}, reason: "Muster does not store options that have no effect."},
		{where: "stdout", key: `(squeue|sinfo) .*(AllocNodes|AllocSID|AssocId|SLUID|Priority|PriorityLong|PendingTime|LastSchedEval|CPUsLoad|FreeMem|Port|NodeAddr).*|squeue .*%s|squeue .*%12s.*|sinfo .*%(12)?[eoO].*|sacct .*(DBIndex|SLUID|Priority|CPUTimeRAW|ElapsedRaw|(Ave|Max|Min|TRESUsage)\\w+).*`,
			reason: "The value depends on the host, on when the command runs, or on the process that submitted the job."},
		{where: "env:(.*_VISIBLE_DEVICES|GPU_DEVICE_ORDINAL|ZE_AFFINITY_MASK|SLURM_([CG]PUS_ON_NODE|JOB_GPUS|JOB_CPUS_PER_NODE|TASKS_PER_NODE))", key: "run: sbatch -n4 -N2 -c2 --gpus-per-task=1.*",
			reason: "Muster divides a job's GPUs and their tasks equally among its nodes; Slurm fills one node after another."},
		{where: "code|stdout|stderr", key: `.*(--req\w*|REQUEUE)=expedite.*`, want: "1||.*not supported on this system.*",
			reason: "Muster accepts `--requeue=expedite` by default; Slurm needs `enable_expedited_requeue`."},
		{where: "record:Container", got: "DIR(/.*)?", reason: "Muster resolves a relative bundle path at submission; Slurm stores it as given."},
		{where: "record:WCKey", reason: "Muster always stores and shows the WCKey; Slurm shows it only with `TrackWCKey`."},
		{where: "record:Switches", reason: "Muster keeps the requested wait time; Slurm caps it at `max_switch_wait`."},
	}
}

// Classifier decides whether a difference is known, and tracks which known differences have
// matched. It is not safe for concurrent use.
type Classifier struct {
	entries []knownDifference
	used    []bool // used[i] is set once entries[i] has matched
}

// NewClassifier returns a Classifier with all known differences, none of them used yet.
func NewClassifier() *Classifier {
	all := slices.Concat(generalDifferences(), triagedDifferences())
	return &Classifier{entries: all, used: make([]bool, len(all))}
}

// Reason returns why d is accepted, or "" if it is not a known difference. got is Muster's
// complete answer to the case.
func (c *Classifier) Reason(d *Difference, got *Answer) string {
	if reason := unsupportedReason(d.Case, got); reason != "" {
		return reason
	}
	if d.isHint(d.Got) {
		return "Muster prints Slurm's message, followed by a hint."
	}
	for i := range c.entries {
		if c.entries[i].matches(d) {
			c.used[i] = true
			return c.entries[i].reason
		}
	}
	return ""
}

// Unused returns the patterns of known differences that apply to at least one of the cases but
// have never matched. They may be obsolete.
func (c *Classifier) Unused(cases []Case) []string {
	var out []string
	for i, e := range c.entries {
		if c.used[i] || e.key == "" {
			continue
		}
		key := regexp.MustCompile(`(?s)^(?:` + e.key + `)$`)
		if slices.ContainsFunc(cases, func(cs Case) bool { return key.MatchString(cs.Key()) }) {
			out = append(out, e.where+" "+e.key)
		}
	}
	return out
}

func (k knownDifference) matches(d *Difference) bool {
	if k.options != nil && !slices.ContainsFunc(k.options, func(o string) bool { return slices.Contains(d.Case.Options, o) }) {
		return false
	}
	if k.anyOrder && sortedLines(d.Got) != sortedLines(d.Want) {
		return false
	}
	if k.extraLines != "" {
		if rest := withoutLines(d.Got, regexp.MustCompile(k.extraLines)); rest != d.Want && !d.isHint(rest) {
			return false
		}
	}
	if k.extraText != "" && regexp.MustCompile(k.extraText).ReplaceAllString(d.Got, "") != d.Want {
		return false
	}
	if k.missingLines != "" && withoutLines(d.Want, regexp.MustCompile(k.missingLines)) != d.Got {
		return false
	}
	for _, p := range [][2]string{{k.where, d.Where}, {k.key, d.Case.Key()}, {k.want, d.Want}, {k.got, d.Got}} {
		if p[0] != "" && !regexp.MustCompile(`(?s)^(?:`+p[0]+`)$`).MatchString(p[1]) {
			return false
		}
	}
	return true
}

func sortedLines(text string) string {
	return strings.Join(slices.Sorted(strings.Lines(text)), "")
}

// withoutLines returns text without the lines that contain a match of pattern.
func withoutLines(text string, pattern *regexp.Regexp) string {
	var b strings.Builder
	for line := range strings.Lines(text) {
		if !pattern.MatchString(line) {
			b.WriteString(line)
		}
	}
	return b.String()
}

// unsupportedReason returns an explanation if Muster rejected the case because it uses an
// unsupported option or value, and "" otherwise. Such an answer is not expected to match Slurm's.
func unsupportedReason(c *Case, got *Answer) string {
	table := opt.Describe(opt.Sbatch)
	switch c.Command {
	case "srun":
		table = opt.Describe(opt.Srun)
	case "salloc":
		table = opt.Describe(opt.Salloc)
	}
	for _, o := range table {
		if !slices.Contains(c.Options, o.Name) || got.Code != 1 {
			continue
		}
		if o.Unsupported != "" && strings.Contains(got.Stderr, "--"+o.Name+" is not supported: ") {
			return "refused: " + o.Unsupported
		}
		for _, v := range o.Rejected {
			if strings.Contains(strings.ToLower(got.Stderr), "--"+o.Name+"="+strings.ToLower(v.Value)+" is not supported: ") {
				return "refused: " + v.Hint
			}
		}
	}
	return ""
}

// isHint reports whether got is Slurm's error message, followed by a hint.
func (d *Difference) isHint(got string) bool {
	return d.Where == "stderr" && d.Want != "" && addsOnlyHint(d.Want, got)
}

// addsOnlyHint reports whether got is want followed by one line that is not an error message.
func addsOnlyHint(want, got string) bool {
	rest, ok := strings.CutPrefix(got, want)
	isError := strings.Contains(rest, " error: ") || strings.Contains(rest, " fatal: ")
	return ok && strings.Count(rest, "\n") == 1 && !isError
}
