package steps

import (
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"muster/api"
	"muster/cmd/slurm/cli"
	"muster/cmd/slurm/submit"
	"muster/internal/hostlist"
	"muster/internal/sharedpath"
	"muster/internal/strerror"
	"muster/internal/wire"
	"muster/job"
	"muster/slurm"
	"muster/slurm/opt"
)

// SbcastFlags returns the options of sbcast(1).
func SbcastFlags() []opt.Flag {
	const required, optional = opt.RequiredArg, opt.OptionalArg
	return []opt.Flag{
		{Name: "compress", Short: 'C', Arg: optional, ArgName: "LIBRARY", Note: "ignored: the file is sent uncompressed"},
		{Name: "exclude", Arg: required, ArgName: "DIRS|NONE", Help: "directories whose libraries --send-libs skips (default: " + strings.Join(slurm.BcastExclude(), ",") + ")"},
		{Name: "fanout", Short: 'F', Arg: required, ArgName: "N", Note: "ignored: every node is contacted directly"},
		{Name: "treewidth", Arg: required, ArgName: "N", Note: "ignored: every node is contacted directly"},
		{Name: "no-allocation", Short: 'Z', Unsupported: "files can be sent only within a job"},
		{Name: "nodelist", Short: 'w', Arg: required, ArgName: "NODES", Help: "copy only to these nodes of the job"},
		{Name: "force", Short: 'f', Help: "replace an existing destination file"},
		{Name: "help", Help: cli.HelpHelp},
		{Name: "jobid", Short: 'j', Arg: required, ArgName: "JOB[.STEP]", Help: "copy to the nodes of this job or step (default: the current job)"},
		{Name: "preserve", Short: 'p', Help: "preserve the mode and modification time of the source file"},
		{Name: "size", Short: 's', Arg: required, ArgName: "SIZE", Note: "ignored: the block size is fixed"},
		{Name: "send-libs", Arg: optional, ArgName: "yes|no", Help: "also copy the program's shared libraries, to DEST_libs"},
		{Name: "timeout", Short: 't', Arg: required, ArgName: "SECONDS", Note: "ignored: a failed node is detected through its connection"},
		{Name: "usage", Help: cli.HelpUsage},
		{Name: "verbose", Short: 'v', Help: "print the parameters of the transfer"},
		{Name: "version", Short: 'V', Help: cli.HelpVersion},
	}
}

// sbcastCommand is one run of sbcast.
type sbcastCommand struct {
	cmd                      *StepCommand
	record                   *api.JobRecord // nil if the lookup has failed
	nodes                    []string       // empty means all nodes of the job
	force, preserve, verbose bool
	createsDirs              bool   // on a replacement node, which has missed the script's mkdir too
	sendLibs                 bool   // --send-libs
	exclude                  string // --exclude; see sharedLibraries
}

// Sbcast implements sbcast(1), which copies a file to the nodes of an allocation. The file travels
// the same way as srun's standard input.
func Sbcast(in *cli.Invocation) int {
	given, rest, ok, code := in.ParseOptions(SbcastFlags(), 1)
	if !ok {
		return code
	}
	given, code = in.PrependEnvOptions("SBCAST_", SbcastFlags(), given, "compress", "exclude", "send-libs", "force", "preserve")
	if code != 0 {
		return code
	}
	b := &sbcastCommand{cmd: &StepCommand{In: in, opts: opt.NewOptions(&opt.Input{Program: opt.Srun, Now: in.Now(), Dir: in.Dir, UID: in.UID})}}
	for i := range given {
		if code, stop := b.applyOption(&given[i]); stop {
			return code
		}
	}
	if len(rest) != 2 {
		fmt.Fprintf(in.Stderr, "Need two file names, have %d names\nTry \"sbcast --help\" for more information\n", len(rest))
		return 1
	}
	id, err := b.cmd.currentJob()
	var targets []*api.StepRequest
	if err == nil && id != 0 {
		targets, err = b.targets(id)
	}
	if err == nil && id == 0 {
		err = fmt.Errorf("Need a job id to run this command.  Run from within a Slurm job or use the --jobid option.")
	}
	if err != nil {
		in.Errorf("%v", err)
		return 1
	}
	sent := b.describe(rest[0], rest[1])
	b.force = b.force || b.repeatsEarlierAttempt(sent)
	for _, target := range targets {
		sent.Nodes = target.Nodes
		// The record comes first, because a node failure can end sbcast when some nodes already have the file.
		isRecorded := isLikelyToSucceed(sent, b.force) && b.recordSent(sent) == nil
		if code := b.send(target, rest[0], rest[1]); code != 0 {
			return code
		}
		if isRecorded {
			continue
		}
		if err := b.recordSent(sent); err != nil {
			fmt.Fprintf(in.Stderr, "sbcast: warning: a node that replaces a failed one will not get %s: %v\n", sent.Dest, err)
		}
	}
	return 0
}

// applyOption applies one option. If stop is true, the command must exit with code.
func (b *sbcastCommand) applyOption(g *opt.ParsedFlag) (code int, stop bool) {
	in := b.cmd.In
	stepOpts := &b.cmd.opts.Step
	switch g.Flag.Name {
	case "force":
		b.force = true
	case "preserve":
		b.preserve = true
	case "fanout", "treewidth":
		if _, err := strconv.ParseUint(g.Value, 10, 16); err != nil {
			in.Errorf("Invalid --%s value: %s", g.Flag.Name, g.Value)
			return 1, true
		}
		fmt.Fprintf(in.Stderr, "sbcast: warning: --%s has no effect here: every node is contacted directly\n", g.Flag.Name)
	case "send-libs":
		var ok bool
		b.sendLibs, ok = opt.ParseYesNo(g.Value)
		if !ok {
			in.Errorf("Invalid --send-libs value: %s", g.Value)
			return 1, true
		}
	case "exclude":
		b.exclude = g.Value
	case "nodelist":
		var err error
		if b.nodes, err = hostlist.Expand(g.Value); err != nil {
			in.Errorf("Invalid --nodelist value: %v", err)
			return 1, true
		}
	case "verbose":
		b.verbose = true
	case "jobid":
		stepOpts.JobID = g.Value
	case "help", "usage":
		return cli.PrintHelpOrUsage(in, g.Flag.Name, cli.Help{
			Usage:   "[OPTIONS...] SOURCE DEST",
			Summary: "Copy a file to the nodes allocated to a job.",
			Flags:   SbcastFlags(),
		}), true
	case "version":
		return cli.PrintVersion(in), true
	}
	return 0, false
}

// send copies source to dest on the nodes in request and returns the exit code.
func (b *sbcastCommand) send(request *api.StepRequest, source, dest string) int {
	in := b.cmd.In
	f, err := sharedpath.Open(source, 0)
	if err != nil {
		in.Errorf("Can't open `%s`: %s", source, strerror.Text(err))
		return 255
	}
	defer f.Close()
	st, err := f.Stat()
	if err != nil || !st.Mode().IsRegular() {
		in.Errorf("Can't mmap file `%s`, No such device.", source)
		return 255
	}
	mode := st.Mode().Perm()
	stamp := ""
	overwrite := "keep"
	if b.preserve {
		stamp = strconv.FormatInt(st.ModTime().Unix(), 10)
	} else {
		mode &= 0o700 | 0o077&^os.FileMode(submit.Umask(in))
	}
	if b.force {
		overwrite = "force"
	}
	if b.createsDirs {
		overwrite = "create"
	}
	b.cmd.args = []string{api.CopyProgram, dest, overwrite, fmt.Sprintf("%04o", mode), stamp, filepath.Base(source)}
	in.Stdin = f
	if b.verbose {
		fmt.Fprintf(in.Stderr, "sbcast: force      = %t\nsbcast: preserve   = %t\nsbcast: source     = %s\nsbcast: dest       = %s\n", b.force, b.preserve, source, dest)
		fmt.Fprintf(in.Stderr, "sbcast: modes      = %04o\nsbcast: mtime      = %s\nsbcast: size       = %d\nsbcast: jobid      = %d\n", mode, st.ModTime().Format("2006-01-02T15:04:05"), st.Size(), request.Job)
	}
	if code := b.cmd.runHidden(request); code != 0 || !b.sendLibs {
		return code
	}
	if err := b.cmd.sendLibraries(request, source, dest, b.exclude, b.force); err != nil {
		in.Errorf("%v", err)
		return 1
	}
	return 0
}

// targets returns the requests for the hidden steps that receive the file: one per component of a
// heterogeneous job, unless --jobid names a component or a step.
func (b *sbcastCommand) targets(id job.ID) ([]*api.StepRequest, error) {
	if err := b.cmd.connect(); err != nil {
		return nil, err
	}
	var ref api.JobRef
	if refs, err := slurm.ParseJobRefs(b.cmd.opts.Step.JobID); err == nil && len(refs) == 1 {
		ref = refs[0]
	}
	r, err := b.cmd.lookupAllocation(id)
	b.record = r
	switch {
	case api.CodeOf(err) == api.CodeNoSuchJob:
		return nil, fmt.Errorf("Failed to load JobId=%d: '%s'", id, api.CodeNoSuchJob.Text())
	case err != nil: // the step request will fail and report the reason
	case ref.HasStep && len(b.nodes) == 0:
		nodes, err := b.cmd.stepNodes(id, ref.Step)
		return []*api.StepRequest{api.NewCopyRequest(id, nodes)}, err
	case r.Het.Leader == id && !ref.HasHet:
		return b.componentTargets(r.Het.IDs)
	}
	return []*api.StepRequest{api.NewCopyRequest(id, b.nodes)}, nil
}

// componentTargets returns step requests that cover each node of a heterogeneous job, or each node
// in --nodelist, exactly once.
func (b *sbcastCommand) componentTargets(ids []job.ID) (targets []*api.StepRequest, err error) {
	covered := map[string]bool{}
	for _, id := range ids {
		r, err := b.cmd.lookupAllocation(id)
		if err != nil {
			return nil, err
		}
		var nodes []string
		for i := range r.Alloc.Nodes {
			if name := r.Alloc.Nodes[i].Name; !covered[name] && (len(b.nodes) == 0 || slices.Contains(b.nodes, name)) {
				covered[name] = true
				nodes = append(nodes, name)
			}
		}
		if len(nodes) > 0 {
			targets = append(targets, api.NewCopyRequest(id, nodes))
		}
	}
	for _, name := range b.nodes {
		if !covered[name] {
			return nil, fmt.Errorf("node %s is not allocated to the job: remove it from --nodelist", name)
		}
	}
	return targets, nil
}

// stepNodes returns the names of the nodes of a running step.
func (c *StepCommand) stepNodes(id job.ID, step job.StepID) (names []string, err error) {
	var reply api.StepReply
	var grant api.Grant
	if err = api.MethodStep.Invoke(c.Client, &api.StepRequest{Job: id, Attach: true, Step: step}, &reply); err == nil {
		err = wire.Decode(reply.Grant, &grant)
	}
	if err != nil {
		return nil, fmt.Errorf("Slurm step %d.%d lookup error: %w", id, step, err)
	}
	for i := range grant.Nodes {
		names = append(names, grant.Nodes[i].Name)
	}
	return names, nil
}

// runHidden runs c.args as a hidden step, which does not appear among the job's steps, and returns
// the exit code.
func (c *StepCommand) runHidden(request *api.StepRequest) int {
	return c.runHiddenTo(request, cli.SanitizeIfTerminal(os.Stdout))
}

// runHiddenTo is like runHidden, with the tasks' standard output going to stdout.
func (c *StepCommand) runHiddenTo(request *api.StepRequest, stdout io.Writer) int {
	in := c.In
	if err := c.connect(); err != nil {
		in.Errorf("%v", err)
		return 1
	}
	defer c.Client.Close()
	s := &stepRunner{cmd: c, start: &api.StepStart{Programs: []api.Program{{Args: c.args}}}, grant: &api.Grant{}, mayHaveSuccessor: true}
	if err := s.requestStep(new(*request)); err != nil {
		text := strings.TrimSpace(err.Error())
		if api.CodeOf(err) == api.CodeDenied {
			text = api.CodeInvalidUser.Text() // Slurm's message in this case
		}
		in.Errorf("Slurm job %d lookup error: %s", request.Job, text)
		if e, ok := errors.AsType[*api.Error](err); ok && e.Kind == api.ErrDenied && e.Hint != "" {
			fmt.Fprintf(in.Stderr, "%s: %s\n", in.Name, e.Hint)
		}
		return 255
	}
	err := wire.Decode(s.start.Grant, s.grant)
	if err == nil {
		err = s.prepare(in.Environ)
	}
	if err != nil {
		in.Errorf("%v", err)
		return 1
	}
	s.stdout = stdout
	s.stderr = cli.SanitizeIfTerminal(os.Stderr)
	return s.run()
}
