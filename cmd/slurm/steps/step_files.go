package steps

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"math"
	"os"
	"os/signal"
	"path/filepath"
	"strconv"
	"syscall"

	"muster/api"
	"muster/internal/provenance/filemark"
	"muster/internal/sharedpath"
	"muster/internal/stdio"
	"muster/internal/strerror"
	"muster/job"
	"muster/slurm/env"
	"muster/slurm/format"
	"muster/slurm/opt"
)

// openInput sets up the tasks' standard input from the value of -i: srun's own input, a file that
// srun reads, or a per-task file that the node opens.
func (s *stepRunner) openInput(value string) error {
	s.start.StdinRank = api.StdinAll
	if s.start.Terminal {
		s.start.StdinRank = 0
	}
	if value == "" && s.cmd.terminalTaken {
		value = os.DevNull
	}
	if task, ok := s.parseTaskRank(value); ok && task == otherComponent {
		value = os.DevNull
	} else if ok {
		s.start.StdinRank = int32(task)
		value = ""
	}
	switch {
	case opt.IsAllTasks(value):
		f, ok := s.cmd.In.Stdin.(*os.File)
		if ok && !s.start.Terminal && stdio.IsNull(f) {
			s.start.Stdin = os.DevNull // common in scripts; spares the nodes waiting for EOF
			break
		}
		s.input = s.cmd.In.Stdin
		if ok && stdio.IsTerminal(f) {
			signal.Ignore(syscall.SIGTTIN) // it would stop an srun that runs in the background
			s.input = terminalReader{f}
		}
	case opt.IsPerTaskPattern(value):
		s.start.Stdin = value
	case value == "/dev/null":
		s.start.Stdin = value
	default:
		f, err := sharedpath.Open(s.expandPath(value), 0)
		if err != nil {
			return fmt.Errorf("Could not open stdin file: %s", strerror.Text(err))
		}
		s.input = f
	}
	return nil
}

// stepFiles returns the values for the file names of a step whose tasks get environ.
func (c *StepCommand) stepFiles(environ []string) job.StepFiles {
	files := job.StepFiles{Dir: cmp.Or(c.opts.Job.Batch.WorkDir, c.In.Dir), JobName: getenv(environ, "SLURM_JOB_NAME")}
	if id, err := strconv.ParseUint(c.In.Env("SLURM_ARRAY_JOB_ID"), 10, 32); err == nil {
		task, _ := strconv.ParseUint(c.In.Env("SLURM_ARRAY_TASK_ID"), 10, 32)
		files.ArrayJob = job.ID(id)
		files.ArrayTask = uint32(task)
	}
	return files
}

// otherComponent stands for a task of another heterogeneous job component. It matches no task of
// this step.
const otherComponent = math.MaxInt64

// parseTaskRank parses a value of -i, -o or -e that names a task by its rank across all
// components. It returns the task's index in this step, or otherComponent.
func (s *stepRunner) parseTaskRank(value string) (task int64, ok bool) {
	rank, ok := opt.ParseTaskNumber(value)
	if !ok || rank >= max(s.grant.Tasks, s.start.TotalTasks) {
		return 0, false
	}
	if rank < s.start.TaskOffset || rank >= s.start.TaskOffset+s.grant.Tasks {
		return otherComponent, true
	}
	return int64(rank - s.start.TaskOffset), true
}

// openOutputs sets up the tasks' output from the values of -o and -e: srun's own streams, a file
// that srun writes, or per-task files that the nodes write. Without -e, standard error follows
// standard output into a file.
func (s *stepRunner) openOutputs(stdout, stderr string) error {
	s.taskFilter = [2]int64{-1, -1}
	if s.start.Terminal && stdout == "" && stderr == "" { // only task 0 is shown; see --pty in srun(1)
		s.taskFilter = [2]int64{0, 0}
	} else if s.cmd.terminalTaken && stdout == "" && stderr == "" {
		s.taskFilter = [2]int64{otherComponent, otherComponent}
	}
	s.stdout = os.Stdout
	s.stderr = os.Stderr
	s.start.RelayStderr = stderr != ""
	for i, value := range []string{stdout, stderr} {
		if task, ok := s.parseTaskRank(value); ok {
			s.taskFilter[i] = task
			continue
		}
		if opt.IsAllTasks(value) {
			if i == 1 && stderr == "" && s.stdout != io.Writer(os.Stdout) {
				s.stderr = s.stdout
			}
			continue
		}
		if opt.IsPerTaskPattern(value) {
			if s.cmd.opts.Step.Label {
				s.labeled[i] = value
				if i == 0 && stderr == "" {
					s.labeled[1] = value
				}
				continue
			}
			if i == 0 {
				s.start.Stdout = value
			} else {
				s.start.Stderr = value
			}
			continue
		}
		f, err := s.createFile(s.expandPath(value))
		if err != nil {
			return fmt.Errorf("Could not open %s file: %s", []string{"stdout", "stderr"}[i], strerror.Text(err))
		}
		if i == 0 {
			s.stdout = f
		} else {
			s.stderr = f
		}
	}
	s.start.StderrIsTerminal = s.allowsProgressBar()
	return s.createLabeledFiles()
}

// allowsProgressBar reports whether the standard error of all tasks goes to a terminal that can redraw a line.
func (s *stepRunner) allowsProgressBar() bool {
	isShown := s.stderr == io.Writer(os.Stderr) && s.labeled[1] == "" && s.taskFilter[1] < 0
	return isShown && !s.cmd.opts.Client.Quiet && s.cmd.In.Env("TERM") != "dumb" && stdio.IsTerminal(os.Stderr)
}

// createLabeledFiles creates the per-task or per-node files that srun writes itself, even for
// tasks that print nothing. All components thus truncate their files before any of them runs.
func (s *stepRunner) createLabeledFiles() error {
	for task := range s.grant.Tasks {
		for _, stderr := range []bool{false, true} {
			if _, err := s.writerFor(streamKey{task, stderr}); err != nil {
				return fmt.Errorf("Could not open output file: %w", err)
			}
		}
	}
	return nil
}

// createFile opens a file for output and creates its directory if needed, as for a batch job.
func (s *stepRunner) createFile(name string) (*os.File, error) {
	flags := os.O_APPEND
	if !s.start.Append && !s.start.SharesOutput {
		flags |= os.O_TRUNC
	}
	f, err := sharedpath.OpenFile(name, flags, 0o666)
	if errors.Is(err, os.ErrNotExist) && !s.wouldCreateWorkDir(name) {
		sharedpath.MkdirAll(filepath.Dir(name), 0o777) // a failure shows up in the next call
		f, err = sharedpath.OpenFile(name, flags, 0o666)
	}
	if err != nil || s.grant.JobInfo.Submission == nil {
		return f, err
	}
	if err = sharedpath.CheckOutput(int(f.Fd()), name, s.start.Dir); err == nil && s.start.SharesOutput {
		isFirst := s.cmd.allocated && s.grant.Step == 0 && s.layout == nil
		err = filemark.ClaimOutput(int(f.Fd()), s.grant.JobInfo.Submission, isFirst)
	}
	if err != nil {
		f.Close()
		return nil, err
	}
	return f, nil
}

// wouldCreateWorkDir reports whether a file is below a --chdir that does not exist, and so is probably mistyped.
func (s *stepRunner) wouldCreateWorkDir(name string) bool {
	_, err := os.Stat(s.start.Dir)
	return s.start.RequiresDir && err != nil && sharedpath.IsWithin(s.start.Dir, name)
}

// writerFor returns the destination of a task's output stream.
func (s *stepRunner) writerFor(k streamKey) (io.Writer, error) {
	stream, w := 0, s.stdout
	if k.stderr {
		stream = 1
		w = s.stderr
	}
	if s.labeled[stream] == "" {
		return w, nil
	}
	name := s.expandTaskPath(s.labeled[stream], k.task)
	if f := s.files[name]; f != nil {
		return f, nil
	}
	f, err := s.createFile(name)
	if err == nil {
		if s.files == nil {
			s.files = map[string]*os.File{}
		}
		s.files[name] = f
	}
	return f, err
}

// expandPath expands the pattern of a file that srun opens once for all tasks.
func (s *stepRunner) expandPath(pattern string) string { return s.expandTaskPath(pattern, 0) }

// expandTaskPath expands a file name pattern for one task and makes it absolute.
func (s *stepRunner) expandTaskPath(pattern string, task uint32) string {
	names := env.PatternValues{
		Job: s.grant.Job, Rank: s.start.TaskOffset + task,
		User: s.grant.JobInfo.User, Step: strconv.FormatUint(uint64(s.grant.Step), 10),
		SLUID: string(format.AppendSLUID(nil, s.grant.JobInfo.SLUID)),
	}
	if i, ok := s.taskNodes[task]; ok {
		names.Node = s.grant.Nodes[i].Name
		names.NodeIndex = s.start.NodeOffset + i
	}
	return env.ExpandStepPath(pattern, s.cmd.stepFiles(s.environ), names)
}
