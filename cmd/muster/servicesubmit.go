package main

import (
	"fmt"
	"math"
	"os"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"time"

	"github.com/urfave/cli/v2"

	"muster/api"
	"muster/cmd/muster/cmdline"
	"muster/internal/english"
	"muster/internal/rlimit"
	"muster/job"
	"muster/slurm"
	"muster/slurm/opt"
	"muster/slurm/sbatch"
)

// serviceFlags returns the options of muster service create and update. They are parsed together with those of sbatch.
func serviceFlags() []cli.Flag {
	return []cli.Flag{
		&cli.StringFlag{Name: "replicas", Usage: "keep `MIN[-MAX]` replicas, depending on the load; with 0-MAX, a request starts the first (default: 1)"},
		&cli.StringFlag{Name: "ready", Usage: "a replica is ready while a GET of `PATH` succeeds (default: while it accepts connections)"},
		&cli.StringFlag{Name: "startup-timeout", Usage: "replace a replica that is not ready `TIME` after its start, such as 90s or 20m (default: 15m)"},
		&cli.StringFlag{Name: "target-requests", Usage: "scale to `N` open requests per replica (default: 8)"},
		&cli.StringFlag{Name: "share-users", Usage: "let these `USERS` call the service; \"\" for none"},
		&cli.StringFlag{Name: "share-accounts", Usage: "let the users of these `ACCOUNTS` and their sub-accounts call it; \"\" for none"},
		&cli.StringFlag{Name: "affinity", Usage: "with the `MODE` caller, send all requests of a user or key to one replica (default: none)"},
		cmdline.JSONFlag(),
	}
}

// serviceArgs is the command line of muster service create or update.
type serviceArgs struct {
	request        api.ServiceRequest
	asJSON, isHelp bool
	isReset        bool
	options        []opt.ParsedFlag // of sbatch
	script         []string         // its path and arguments
}

// withSbatchInput calls parse, which reads options of sbatch. After an unknown option, it calls it again with those of the site.
func withSbatchInput(parse func(*opt.Input) error) error {
	dir, err := os.Getwd()
	if err != nil {
		return fmt.Errorf("get the working directory: %w", err)
	}
	input := &opt.Input{Program: opt.Sbatch, Now: time.Now(), Dir: dir, UID: uint32(os.Getuid()), ReadFile: opt.ReadNodeFile, Getenv: os.LookupEnv}
	err = parse(input)
	var config api.ConfigReply
	if sbatch.IsUnknownOption(err) && invoke(api.MethodConfig, nil, &config) == nil {
		for _, o := range config.Options {
			input.Site = append(input.Site, opt.SiteFlag(o.Name, o.TakesValue))
		}
		err = parse(input)
	}
	return opt.WithHint(err)
}

func submitService(c *cli.Context, isNew bool) error {
	var args *serviceArgs
	var warnings []string
	err := withSbatchInput(func(input *opt.Input) (err error) {
		args, warnings, err = readService(c, input, isNew)
		return err
	})
	switch {
	case err != nil:
		return err
	case args.isHelp:
		cli.HelpPrinter(c.App.Writer, cli.CommandHelpTemplate, c.Command)
		return nil
	case args.request.Name == "":
		return fmt.Errorf("usage: %s", c.Command.UsageText)
	case args.request == api.ServiceRequest{Name: args.request.Name}:
		return fmt.Errorf("nothing to change in service %s; give a script or an option", args.request.Name)
	}
	for _, warning := range warnings {
		fmt.Fprintln(c.App.ErrWriter, "muster:", english.Printable(warning))
	}
	args.request.Create = isNew
	return changeService(c, &args.request, warnings, args.asJSON)
}

// readService parses a command line and reads its script, if it has one.
func readService(c *cli.Context, input *opt.Input, isNew bool) (args *serviceArgs, warnings []string, err error) {
	args, err = parseServiceArgs(c.Args().Slice(), c.Command.Flags, input)
	if err != nil || args.isHelp {
		return args, nil, err
	}
	edit := &api.JobEdit{}
	if len(args.script) > 0 {
		edit.Command, edit.Args = args.script[0], args.script[1:]
		if edit.Script, err = opt.ReadScript(edit.Command); err != nil {
			return nil, nil, err
		}
	}
	switch isWhole := isNew || args.isReset; {
	case isWhole && len(args.script) == 0:
		err = fmt.Errorf("a script is needed; usage: %s", c.Command.UsageText)
	case isWhole:
		args.request.Submit, warnings, err = newSubmitRequest(sbatch.Sources{Input: input, Script: edit.Script}, args.request.Name, args.options, args.script)
	case len(args.script)+len(args.options) > 0:
		for _, g := range args.options {
			edit.Options = append(edit.Options, sbatch.FormatOption(g))
		}
		args.request.Edit = edit
	}
	return args, warnings, err
}

func parseServiceArgs(words []string, ownFlags []cli.Flag, input *opt.Input) (*serviceArgs, error) {
	var own []opt.Flag
	for _, f := range ownFlags {
		flag := opt.Flag{Name: f.Names()[0], Arg: opt.RequiredArg, Extension: true}
		if _, isBool := f.(*cli.BoolFlag); isBool {
			flag.Arg = opt.NoArg
		}
		if f != cli.HelpFlag { // sbatch's also has -h
			own = append(own, flag)
		}
	}
	isOwn := func(f opt.Flag) bool {
		return slices.ContainsFunc(own, func(o opt.Flag) bool { return o.Name == f.Name })
	}
	flags := slices.Concat(own, slices.DeleteFunc(slices.Clone(input.Flags()), isOwn))
	args := &serviceArgs{}
	given, rest, err := opt.Getopt(words, flags, true)
	if err == nil && len(rest) > 0 {
		args.request.Name = rest[0]
		var more []opt.ParsedFlag
		more, args.script, err = opt.Getopt(rest[1:], flags, true)
		given = append(given, more...)
	}
	if err != nil {
		return nil, err
	}
	for _, g := range given {
		if err := args.set(g); err != nil {
			return nil, err
		}
	}
	for _, word := range args.script {
		if name, _, _ := strings.Cut(word, "="); strings.HasPrefix(name, "--") && isOwn(opt.Flag{Name: name[2:]}) && !slices.Contains(words, "--") {
			return nil, fmt.Errorf("%s follows the script; move it before the script, or put -- before the script to pass it as an argument", name)
		}
	}
	return args, nil
}

func (a *serviceArgs) set(g opt.ParsedFlag) (err error) {
	req := &a.request
	names := &api.NameList{Names: strings.FieldsFunc(g.Value, func(r rune) bool { return r == ',' })}
	switch g.Flag.Name {
	case "json":
		a.asJSON = true
	case "help", "usage":
		a.isHelp = true
	case "reset":
		a.isReset = true
	case "affinity":
		req.Affinity = map[string]job.TriState{"caller": job.Yes, "none": job.No}[g.Value]
		if req.Affinity == job.Default {
			return fmt.Errorf("invalid --affinity %.40q: want caller or none", g.Value)
		}
	case "replicas":
		req.Replicas, err = parseReplicas(g.Value)
	case "ready":
		req.ReadyPath = &g.Value
	case "startup-timeout":
		req.StartupTimeoutMS, err = parseStartupTimeout(g.Value)
	case "target-requests":
		n, err := strconv.ParseUint(g.Value, 10, 32)
		if err != nil {
			return fmt.Errorf("invalid --target-requests %.40q: want a positive number", g.Value)
		}
		req.Target = new(uint32(n))
	case "share-users":
		req.Users = names
	case "share-accounts":
		req.Accounts = names
	default:
		a.options = append(a.options, g)
	}
	return err
}

func parseReplicas(text string) (*api.ReplicaRange, error) {
	low, high, isRange := strings.Cut(text, "-")
	if !isRange {
		high = low
	}
	least, errLow := strconv.ParseUint(low, 10, 32)
	most, errHigh := strconv.ParseUint(high, 10, 32)
	if errLow != nil || errHigh != nil {
		return nil, fmt.Errorf("invalid number of replicas %.40q: want MIN or MIN-MAX, such as 2 or 1-4", text)
	}
	return &api.ReplicaRange{Min: uint32(least), Max: uint32(most)}, nil
}

// parseStartupTimeout returns the milliseconds of a duration with a unit, or in the format of --time.
func parseStartupTimeout(text string) (*uint32, error) {
	if d, err := time.ParseDuration(text); err == nil && d >= 0 {
		return new(uint32(min(d.Milliseconds(), math.MaxUint32))), nil
	}
	seconds, err := slurm.ParseSeconds(text)
	if err != nil || seconds < 0 {
		return nil, fmt.Errorf("invalid --startup-timeout %.40q: want a time such as 90s, 20m or 1:00:00", text)
	}
	return new(uint32(min(seconds, math.MaxUint32/1000)) * 1000), nil
}

// newSubmitRequest completes sources, which needs Input and Script, with the values of this process, and returns the request that
// sbatch would send. name is the job's default name, and argv holds the script's name and arguments.
func newSubmitRequest(sources sbatch.Sources, name string, options []opt.ParsedFlag, argv []string) (*api.SubmitRequest, []string, error) {
	sources.ScriptName = argv[0]
	sources.Getenv = os.LookupEnv
	sources.CommandLine = [][]opt.ParsedFlag{options}
	sources.IgnorePBS = slices.ContainsFunc(options, func(g opt.ParsedFlag) bool { return g.Flag.Name == "ignore-pbs" })
	sources.Check = func(o *opt.Options) error {
		for _, name := range []string{"uid", "gid", "export-file", "wrap", "wait", "parsable", "version"} {
			if o.SetFrom(name) != opt.Unset {
				return fmt.Errorf("--%s works only with the sbatch command; remove it", name)
			}
		}
		return o.RefuseSnapshot("with muster open or a service")
	}
	jobs, warnings, err := sources.Resolve()
	if err != nil {
		return nil, nil, err
	}
	umask := syscall.Umask(0)
	syscall.Umask(umask)
	const maxSubmitLine = 4096
	origin := sbatch.Origin{
		DefaultName: name, Dir: sources.Input.Dir, Umask: uint32(umask), Argv: argv, Environ: os.Environ(), Getenv: os.LookupEnv,
		SubmitLine: english.Clip("muster "+strings.Join(os.Args[1:], " "), maxSubmitLine), SoftLimit: rlimit.Soft,
	}
	request, err := origin.NewRequest(sources.Script, jobs)
	return request, warnings, err
}
