package steps

import (
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"strings"

	"muster/api"
	"muster/cmd/slurm/cli"
	"muster/slurm/opt"
)

// broadcastProgram implements --bcast of srun(1): it copies the step's program to its nodes and
// makes the tasks run the copy. A destination that ends in "/" is a directory, in which each node
// uses its own file name.
func (s *stepRunner) broadcastProgram() error {
	in := s.cmd.In
	program := &s.start.Programs[0]
	if s.cmd.opts.Step.MultiProg {
		return fmt.Errorf("--bcast is not supported with --multi-prog: copy the programs with sbcast")
	}
	source, err := exec.LookPath(program.Args[0])
	if err != nil {
		return fmt.Errorf("Can't find the program to copy: %w", err)
	}
	f, err := os.Open(source)
	if err != nil {
		return fmt.Errorf("Can't open `%s`: %w", source, err)
	}
	defer f.Close()
	to := s.cmd.opts.Step.BcastTo
	if to == "" {
		to = "./"
	}
	if !filepath.IsAbs(to) {
		dir := in.Dir
		if d := s.cmd.opts.Job.Batch.WorkDir; d != "" {
			dir = d
		}
		slash := strings.HasSuffix(to, "/")
		to = filepath.Join(dir, to)
		if slash {
			to += "/"
		}
	}
	send := newHiddenCommand(in, f)
	target := to
	if strings.HasSuffix(to, "/") {
		target += fmt.Sprintf("slurm_bcast_%d.%d_", s.grant.Job, s.grant.Step)
	}
	send.args = []string{api.CopyProgram, target, "force", "0700", "", filepath.Base(source), strings.TrimPrefix(target, to)}
	request := api.NewCopyRequest(s.grant.Job, nil)
	for _, n := range s.grant.Nodes {
		request.Nodes = append(request.Nodes, n.Name)
	}
	if code := send.runHidden(request); code != 0 {
		return fmt.Errorf("Unable to copy %s to the nodes", source)
	}
	program.Args = append([]string{to}, program.Args[1:]...)
	if !s.cmd.opts.Step.SendLibs {
		return nil
	}
	libBase := strings.TrimSuffix(target, "_") // the same name on all nodes, for LD_LIBRARY_PATH
	if err := send.sendLibraries(request, source, libBase, s.cmd.opts.Step.BcastExclude, true); err != nil {
		return err
	}
	s.libraryDir = libBase + "_libs"
	return nil
}

// newHiddenCommand returns a command for runHidden, with its own connection and standard input.
func newHiddenCommand(in *cli.Invocation, stdin io.Reader, args ...string) *StepCommand {
	c := &StepCommand{In: new(*in), args: args, opts: opt.NewOptions(&opt.Input{Program: opt.Srun, Now: in.Now(), Dir: in.Dir, UID: in.UID})}
	c.In.Stdin = stdin
	return c
}
