package opt

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"muster/job"
	"muster/slurm"
)

// Program is a set of job submission commands.
type Program uint8

// Job submission commands.
const (
	Sbatch Program = 1 << iota
	Salloc
	Srun
	allPrograms = Sbatch | Salloc | Srun
)

// Source identifies where an option was set. Higher values take precedence.
type Source uint8

// Option sources, in increasing order of precedence.
const (
	Unset Source = iota
	FromDirective
	FromEnvironment
	FromCommandLine
)

// Input is the context in which option values are interpreted.
type Input struct {
	Program  Program
	Now      time.Time // in the user's time zone
	Dir      string    // working directory of the command
	UID      uint32
	InJob    bool                              // srun runs in an allocation, so the options describe a step
	ReadFile func(name string) ([]byte, error) // for --nodefile
	Getenv   func(name string) (string, bool)  // for ~ and variables in paths; nil if there is no environment
	Site     []Flag                            // site-defined options
}

// Options accumulates the parsed options of one job component.
type Options struct {
	Job          job.Request
	Array        string // --array, as given
	Dependency   string // --dependency, as given
	Hold         bool
	Priority     *uint32
	HasTaskCount bool // the task count was given or has been derived
	HasZeroGRES  bool // a GRES was requested with a count of 0
	NodeFile     string
	Client       ClientOptions
	Step         StepOptions // options specific to srun and salloc
	Warnings     []string    // for stderr
	ExtraEnv     []string    // NAME=value entries for the job, from ignored options
	ReachesSteps bool        // set before Finish if the job's steps will see ExtraEnv

	in                 *Input
	set                map[string]Source
	values             map[string]string     // last value of each option as given, by option name
	batchFeatures      string                // --batch
	from               Source                // source of the option being applied
	memory             map[string]job.Memory // values of the three memory options, by option name
	gresGPU            bool                  // --gres includes gpu
	memPerGPU          uint64                // MB per GPU, if --mem-per-gpu is in effect
	arbitraryNodes     string                // each task's node, in a job with --distribution=arbitrary
	disabled           []string              // see DisableFromEnvironment
	taskCPUs, taskGPUs bool                  // --tres-per-task includes cpu and gres/gpu, respectively
	container          containerOptions
	preferred          []ParsedFlag // see Prefer
}

// ClientOptions holds the options that affect only the submitting command.
type ClientOptions struct {
	Wrap       string
	Wrapped    bool
	Parsable   bool
	TestOnly   bool
	Wait       bool
	Quiet      bool
	Verbose    int
	IgnorePBS  bool
	Help       bool
	Usage      bool
	Version    bool
	ExportFile string
	Propagate  string
	User       string // --uid: the user for whom root submits the job
	Group      string
	Snapshot   SnapshotMode // the command turns it into Job.Batch.Snapshot
}

// NewOptions returns the Options of a component with no option set.
func NewOptions(in *Input) *Options {
	return &Options{
		in:     in,
		Step:   StepOptions{Relative: -1, Immediate: -1},
		set:    make(map[string]Source),
		values: make(map[string]string),
		memory: make(map[string]job.Memory),
	}
}

// SetFrom returns where the option with the given long name was last set, or Unset.
func (o *Options) SetFrom(name string) Source { return o.set[name] }

// Apply sets the given options in order. Options that Slurm reads before the script (Option.Early)
// are skipped if they come from a directive.
func (o *Options) Apply(given []ParsedFlag, from Source) error {
	o.container.beginList()
	for _, g := range given {
		opt := lookupOption(g.Flag.Name, o.in.Program)
		if opt == nil && slices.ContainsFunc(o.in.Site, func(f Flag) bool { return f.Name == g.Flag.Name }) {
			o.setSite(g)
			continue
		}
		if opt == nil {
			return fmt.Errorf("option --%s is not in the table of job options", g.Flag.Name)
		}
		if opt.Early && from == FromDirective {
			continue
		}
		if err := o.apply(opt, g.Value, from); err != nil {
			return onLine(err, g.Line)
		}
	}
	return nil
}

func (o *Options) apply(opt *Option, value string, from Source) error {
	value, err := o.cleanValue(&opt.Flag, value, from)
	if err != nil {
		return err
	}
	if err := opt.checkAllowed(value, o.in.UID); err != nil {
		return err
	}
	if from < FromCommandLine && len(o.preferred) > 0 {
		var remains bool
		if value, remains = withoutExcluded(opt.Name, value, o.preferred); !remains {
			return nil
		}
	}
	if from == FromDirective && slices.Contains(o.disabled, opt.Name) {
		return nil
	}
	o.from = from
	if err := opt.Set(o, value); err != nil {
		return explainValue(err, &opt.Flag, value)
	}
	o.set[opt.Name] = from
	if opt.AliasOf != "" {
		o.set[opt.AliasOf] = from
	}
	o.values[cmp.Or(opt.AliasOf, opt.Name)] = value
	return nil
}

// unset forgets that the named options were given.
func (o *Options) unset(names ...string) {
	for _, name := range names {
		delete(o.set, name)
		delete(o.values, name)
	}
}

// checkAllowed returns an error if the option or the value is unsupported, or if the option is
// reserved for root and uid is not 0.
func (o *Option) checkAllowed(value string, uid uint32) error {
	switch {
	case o.RootOnly && uid != 0:
		return &Error{Text: "--" + o.Name + " only permitted by root user", Code: 255}
	case o.Unsupported != "":
		return &Error{Text: "Option --" + o.Name + " is not supported: " + o.Unsupported, Code: 1}
	}
	for _, r := range o.Rejected {
		for word := range strings.SplitSeq(value, ",") {
			if strings.EqualFold(word, r.Value) {
				return &Error{Text: "Option --" + o.Name + "=" + word + " is not supported: " + r.Hint, Code: 1}
			}
		}
	}
	return nil
}

// Inherited returns the options in given that also apply to the later components of a
// heterogeneous job.
func Inherited(given []ParsedFlag) []ParsedFlag {
	var out []ParsedFlag
	for _, g := range given {
		if o := lookupOption(g.Flag.Name, allPrograms); o != nil && !o.PerComponent {
			out = append(out, g)
		}
	}
	return out
}

// StepOptions holds the values of the options that only srun and salloc have.
type StepOptions struct {
	Label            bool
	Unbuffered       bool
	Exact            bool
	Whole            bool
	Overlap          bool
	MultiProg        bool
	Terminal         bool // --pty
	Interactive      bool // --interactive
	Async            bool
	AutoResume       job.TriState // --auto-resume, or --on-node-fail of srun
	HetGroup         string
	MPI              string
	JobID            string // --jobid
	Relative         int32  // -1 if not given
	Immediate        int32  // seconds; -1 if not given, 0 for no wait
	Ports            int32  // see api.StepRequest.Ports
	ExternalLauncher bool   // --external-launcher
	ShareNodes       bool   // --exclusive=allocation: the job has whole nodes, but steps may share CPUs
	PreserveEnv      bool   // --preserve-env

	KillOnBadExit string // --kill-on-bad-exit: "" if not given, "0" for no, anything else for yes
	WaitChildren  bool   // --wait-for-children
	IsSpared      bool   // --no-checkpoint-signal
	Wait          uint32 // seconds to wait after the first task exits; 0 means forever

	DisableStatus   bool    // --disable-status
	QuitOnInterrupt bool    // --quit-on-interrupt
	IgnoreSignals   []uint8 // --ignore-signals

	Bcast        bool   // --bcast
	BcastTo      string // destination of the executable; "" for the working directory
	SendLibs     bool   // with Bcast, also copy the shared libraries
	BcastExclude string // directories to skip libraries from, or NONE; "" for the system's

	Prolog     string // runs on srun's host before the step; "" or "none" for none
	Epilog     string // runs on srun's host after the step
	TaskProlog string // runs before each task; "" for none
	TaskEpilog string // runs after each task

	CPUBind *slurm.CPUBind // nil if not given
	MemBind *slurm.MemBind // nil if not given

	// Options of salloc.
	NoShell      bool  // --no-shell
	KillCommand  uint8 // signal for the command if its allocation is revoked; 0 for none
	Bell, NoBell bool
}

// warnOnce adds a warning for stderr unless it has already been added.
func (o *Options) warnOnce(text string) {
	if !slices.Contains(o.Warnings, text) {
		o.Warnings = append(o.Warnings, text)
	}
}

// warnIgnored warns that an option has no effect. It is silent if a step inherited the option from
// its job's environment, because the user was warned at submission.
func (o *Options) warnIgnored(name, reason string) {
	if o.from != FromEnvironment || !o.in.InJob {
		o.warnOnce("warning: --" + name + " has no effect here: " + reason)
	}
}
