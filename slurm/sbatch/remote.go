package sbatch

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"path"
	"slices"
	"strconv"
	"strings"
	"time"

	"muster/api"
	"muster/internal/textfile"
	"muster/job"
	"muster/slurm"
	"muster/slurm/opt"
)

// Bounds on the work that a remote submission can cause in a server.
const (
	// MaxComponents is the most components of a heterogeneous job, as in Slurm.
	MaxComponents = 128
	maxDirectives = 1000
	// maxOptionBytes bounds the options and directives. An option counts once for each component that
	// may inherit it.
	maxOptionBytes = 1 << 20
	// maxNodeListBytes bounds the memory of all components' node lists, which grow when they are expanded.
	maxNodeListBytes = 16 << 20
)

// defaultUmask is the umask of a remote submission without SLURM_UMASK.
const defaultUmask = 0o022

// errNoFiles is the error for an option that would read a file of the server.
var errNoFiles = errors.New("only the sbatch command can read a file; give the contents in the request instead")

// Remote is a submission by a user who has no process on this host. Building its request never reads
// the files, environment, umask or resource limits of the calling process.
type Remote struct {
	Script []byte
	// Options holds sbatch's arguments, such as "--time=10", for each heterogeneous job component.
	// They override the script's directives.
	Options          [][]string
	Independent      bool     // each component has only its own Options
	IgnoreDirectives bool     // do not read #SBATCH, #PBS and #BSUB lines
	Argv             []string // name of the script and its arguments; may be empty
	// Environment holds the job's NAME=value entries. SLURM_UMASK sets the umask (default 022). Input
	// variables, such as SBATCH_ACCOUNT, do not set options.
	Environment []string
	Dir         string // absolute path of the submit directory
	DefaultName string // job name if no option sets it; "" means "sbatch"
	SubmitLine  string
	Home        func() string // looks up the user's home directory for ~ in a path; may be nil or return ""
	UID         uint32
	Now         time.Time // base of relative times, in the time zone of absolute times
	// SiteOptions returns the site-defined options. It is called only for an unknown option, and may
	// be nil.
	SiteOptions func() []api.SiteOption

	// Overrides holds arguments of sbatch for every component. They replace the options and directives that they cannot be combined
	// with, as --mem replaces --mem-per-cpu.
	Overrides []string
	GPUs      GPUChoice

	original *job.Request // of the job that is submitted again, or nil
	replaces bool         // see Rerun.Replaces

	// These are set by Request.
	snapshot          opt.SnapshotMode
	overridesSnapshot bool // Overrides has --snapshot
}

// Request validates the submission as sbatch does and returns its request, with warnings for the
// user. Every error describes a mistake in the submission.
func (r *Remote) Request() (*api.SubmitRequest, []string, error) {
	script, err := opt.CleanScript(r.Script)
	if err != nil {
		return nil, nil, opt.WithHint(err)
	}
	r.Script = script
	if err := r.check(); err != nil {
		return nil, nil, err
	}
	input := &opt.Input{Program: opt.Sbatch, Now: r.Now, Dir: r.Dir, UID: r.UID, ReadFile: refuseFile, Getenv: r.pathVariable}
	jobs, warnings, err := r.resolve(input)
	if IsUnknownOption(err) && r.SiteOptions != nil {
		for _, o := range r.SiteOptions() {
			input.Site = append(input.Site, opt.SiteFlag(o.Name, o.TakesValue))
		}
		jobs, warnings, err = r.resolve(input)
	}
	if err != nil {
		return nil, nil, opt.WithHint(err)
	}
	for _, o := range jobs {
		more, err := r.checkClientOptions(o)
		if err != nil {
			return nil, nil, err
		}
		warnings = append(warnings, more...)
	}
	if r.snapshot, err = snapshotMode(jobs); err != nil {
		return nil, nil, err
	}
	if jobs[0].SetFrom("snapshot") == opt.FromEnvironment && r.snapshot.IsOn() { // the original has had its effect
		r.snapshot = opt.SnapshotDefault
	}
	umask, err := r.umask()
	if err != nil {
		return nil, nil, err
	}
	origin := Origin{
		DefaultName:    cmp.Or(r.DefaultName, "sbatch"),
		Dir:            r.Dir,
		Umask:          umask,
		SubmitLine:     r.SubmitLine,
		Argv:           r.Argv,
		Environ:        r.Environment,
		Getenv:         r.getenv,
		ReadExportFile: refuseFile,
	}
	if r.original != nil {
		origin.Umask = r.original.Batch.Umask
		origin.ReadExportFile = func(string) ([]byte, error) { return slurm.JoinEnvironment(nil, r.Environment...), nil }
	}
	request, err := origin.NewRequest(r.Script, jobs)
	for i, w := range warnings {
		warnings[i] = strings.TrimPrefix(w, "warning: ")
	}
	return request, warnings, err
}

// check validates the values that sbatch gets from the operating system, and bounds the input.
func (r *Remote) check() error {
	if !path.IsAbs(r.Dir) {
		return fmt.Errorf("the working directory must be an absolute path, not %.80q", r.Dir)
	}
	if err := r.checkSize(); err != nil {
		return err
	}
	for _, entry := range r.Environment {
		name, _, hasValue := strings.Cut(entry, "=")
		if !hasValue || name == "" || strings.ContainsRune(entry, 0) {
			return fmt.Errorf("invalid environment variable %.80q: use NAME=value", entry)
		}
	}
	return nil
}

// checkSize bounds the time and memory that resolving the options takes.
func (r *Remote) checkSize() error {
	var directives directiveSize
	if !r.IgnoreDirectives {
		directives = measureDirectives(r.Script)
	}
	if directives.lines > maxDirectives {
		return fmt.Errorf("the script has more than %d directives", maxDirectives)
	}
	components := max(len(r.Options), directives.separators+1)
	if components > MaxComponents {
		return fmt.Errorf("a heterogeneous job can have at most %d components", MaxComponents)
	}
	size := 0
	for _, args := range r.Options {
		for _, arg := range args {
			size += len(arg)
		}
	}
	if !r.Independent {
		size *= components
	}
	for _, arg := range r.Overrides {
		size += components * len(arg)
	}
	size += components * (directives.bytes + len(r.Dir))
	if size > maxOptionBytes {
		return fmt.Errorf("the options and directives of all components exceed %d bytes", maxOptionBytes)
	}
	return nil
}

// directiveSize holds upper bounds on the directives of a script.
type directiveSize struct {
	lines, bytes int
	separators   int // between the components of a heterogeneous job
}

func measureDirectives(script []byte) directiveSize {
	var size directiveSize
	for line := range bytes.Lines(script) {
		line = bytes.TrimLeftFunc(line, textfile.IsBlank)
		for _, prefix := range []string{"#SBATCH", "#SLURM", "#PBS", "#BSUB"} {
			rest, isDirective := bytes.CutPrefix(line, []byte(prefix))
			if !isDirective {
				continue
			}
			size.lines++
			size.bytes += len(rest)
			text := bytes.ToLower(bytes.TrimLeftFunc(rest, textfile.IsBlank))
			if bytes.HasPrefix(text, []byte("hetjob")) || bytes.HasPrefix(text, []byte("packjob")) {
				size.separators++
			}
		}
	}
	return size
}

func (r *Remote) resolve(input *opt.Input) ([]*opt.Options, []string, error) {
	sources := Sources{
		Input:             input,
		Script:            r.Script,
		ScriptName:        "script",
		IgnoreDirectives:  r.IgnoreDirectives,
		Independent:       r.Independent,
		Getenv:            r.inputVariable,
		Check:             newNodeListCheck(),
		PreferCommandLine: r.original != nil || len(r.Overrides) > 0 || r.GPUs != GPUChoice{},
	}
	flags := input.Flags()
	overrides, err := parseOptions(r.Overrides, flags)
	if err != nil {
		return nil, nil, err
	}
	r.overridesSnapshot = slices.ContainsFunc(overrides, func(g opt.ParsedFlag) bool { return g.Flag.Name == "snapshot" })
	for _, args := range r.Options {
		given, err := parseOptions(args, flags)
		if err != nil {
			return nil, nil, err
		}
		given = r.override(given, overrides)
		for _, g := range given {
			sources.IgnorePBS = sources.IgnorePBS || g.Flag.Name == "ignore-pbs"
		}
		sources.CommandLine = append(sources.CommandLine, given)
	}
	if r.GPUs != (GPUChoice{}) {
		if sources.CommandLine, err = r.chooseGPUs(sources, flags); err != nil {
			return nil, nil, err
		}
	}
	return sources.Resolve()
}

func (r *Remote) override(given, overrides []opt.ParsedFlag) []opt.ParsedFlag {
	given = slices.DeleteFunc(slices.Clone(given), func(g opt.ParsedFlag) bool {
		return r.replaces && slices.ContainsFunc(overrides, func(o opt.ParsedFlag) bool { return o.Flag == g.Flag })
	})
	return opt.Override(given, overrides)
}

// chooseGPUs returns the command line of each component with the options that r.GPUs stands for.
func (r *Remote) chooseGPUs(sources Sources, flags []opt.Flag) (commandLines [][]opt.ParsedFlag, err error) {
	sources.skipsValidation = true // the choice may settle a conflict
	sources.Check = newNodeListCheck()
	components, _, err := sources.Resolve()
	if err != nil {
		return nil, err
	}
	for i, o := range components {
		args, err := r.GPUs.options(o)
		if err != nil {
			return nil, err
		}
		chosen, err := parseOptions(args, flags)
		if err != nil {
			return nil, err
		}
		commandLines = append(commandLines, r.override(sources.commandLine(i), chosen))
	}
	return commandLines, nil
}

func parseOptions(args []string, flags []opt.Flag) ([]opt.ParsedFlag, error) {
	given, rest, err := opt.Getopt(args, flags, true)
	if err == nil && len(rest) > 0 {
		return nil, fmt.Errorf("%.80q is not an option; options start with a dash", rest[0])
	}
	return given, err
}

// newNodeListCheck returns a Sources.Check that enforces maxNodeListBytes.
func newNodeListCheck() func(*opt.Options) error {
	const stringHeaderBytes = 16
	size := 0
	return func(o *opt.Options) error {
		for _, name := range slices.Concat(o.Job.Placement.Nodes, o.Job.Placement.Exclude) {
			size += stringHeaderBytes + len(name)
		}
		if size > maxNodeListBytes {
			return fmt.Errorf("the expanded node lists of all components exceed %d bytes", maxNodeListBytes)
		}
		return nil
	}
}

// checkClientOptions handles the options that need the sbatch process. It rejects an option if the job
// would differ without it, and otherwise returns a warning.
func (r *Remote) checkClientOptions(o *opt.Options) (warnings []string, err error) {
	for _, name := range []string{"uid", "gid", "export-file", "wrap", "help", "usage", "version"} {
		if o.SetFrom(name) != opt.Unset && !r.inherits(o, name) {
			return nil, fmt.Errorf("--%s works only with the sbatch command; remove it", name)
		}
	}
	if err := o.RefuseSnapshot("through the API, which cannot read your files"); err != nil && r.original == nil {
		return nil, err
	}
	for _, name := range []string{"wait", "propagate"} {
		if o.SetFrom(name) != opt.Unset && !r.inherits(o, name) {
			warnings = append(warnings, "--"+name+" has no effect: it works only with the sbatch command")
		}
	}
	return warnings, nil
}

// inherits reports whether the effect of a directive comes from the job that is submitted again.
func (r *Remote) inherits(o *opt.Options, name string) bool {
	return r.original != nil && o.SetFrom(name) == opt.FromDirective && (name == "export-file" || name == "propagate")
}

// inputVariable looks up the input variables of the job that is submitted again. Other jobs have none.
func (r *Remote) inputVariable(name string) (string, bool) {
	if r.original == nil {
		return "", false
	}
	return lookUpVariable(r.original.Invocation.Variables, name)
}

// pathVariable looks up a variable in a path. A job that is submitted again may have exported none of them.
func (r *Remote) pathVariable(name string) (string, bool) {
	if value, ok := r.inputVariable(name); ok {
		return value, true
	}
	if value, ok := r.getenv(name); ok || name != "HOME" || r.Home == nil {
		return value, ok
	}
	home := r.Home()
	return home, home != ""
}

func (r *Remote) getenv(name string) (string, bool) { return lookUpVariable(r.Environment, name) }

func lookUpVariable(entries []string, name string) (string, bool) {
	for _, entry := range slices.Backward(entries) {
		if value, ok := strings.CutPrefix(entry, name+"="); ok {
			return value, true
		}
	}
	return "", false
}

func (r *Remote) umask() (uint32, error) {
	text, ok := r.getenv("SLURM_UMASK")
	if !ok {
		return defaultUmask, nil
	}
	mask, err := strconv.ParseUint(text, 8, 9)
	if err != nil {
		return 0, fmt.Errorf("invalid SLURM_UMASK %.20q: use an octal number, such as 0022", text)
	}
	return uint32(mask), nil
}

func refuseFile(string) ([]byte, error) { return nil, errNoFiles }
