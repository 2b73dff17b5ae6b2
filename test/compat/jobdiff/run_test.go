package jobdiff

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"muster/test/framework/poll"
)

// A system is a running Slurm or Muster.
type system struct {
	bin     string   // the directory of the commands
	enter   []string // a prefix of each command line
	env     []string // what the commands need to find the cluster
	devices string   // the directory that contains NODE/gpuN

	// countGPUs returns the GPUs of a job that has ended. It is nil if squeue lists them.
	countGPUs func(jobID string) (int, error)
}

// jobScript is the script of sbatch and salloc. Its arguments are PATH, the case's directory and the steps.
// --immediate turns waiting into an error, so that no verdict on a step depends on a timeout.
// The retries let the previous step finish releasing its resources. Of an array, only one task runs the steps.
const jobScript = `#!/bin/bash
export PATH=%s
cd %s; mkdir first 2>/dev/null || exit 0
/bin/sh probe script
exec 9>gate; flock 9
step() {
	for pause in 0.2 0.8 0; do
		srun --immediate "${@:3}" /bin/sh probe $1 $2 2>$1.error 9>&-
		status=$?
		[[ $(<$1.error) = *"are busy"* ]] && sleep $pause || break
	done
	echo $status >$1.status
	return $status
}
start() { step "$@" & until [ -e $1.task.0 -o -e $1.status ]; do sleep 0.1; done; }
%s
status=$?
flock -u 9; wait
: >done
exit $status
`

// patience is how long a job must be pending for a reason before it counts as one that does not start.
const patience = 3 * time.Second

func (s *system) path() string { return s.bin + ":/usr/bin:/bin" }

func (s *system) command(ctx context.Context, line string) *exec.Cmd {
	words := strings.Fields(line)
	words = slices.Concat(s.enter, []string{filepath.Join(s.bin, words[0])}, words[1:])
	cmd := exec.CommandContext(ctx, words[0], words[1:]...)
	cmd.Dir = os.TempDir()
	cmd.Env = append([]string{"PATH=" + s.path(), "HOME=" + cmd.Dir, "PROBE_INHERITED=1"}, s.env...)
	return cmd
}

// call runs a command that must succeed, and returns its output.
func (s *system) call(line string) (string, error) {
	ctx, cancel := context.WithTimeout(context.Background(), poll.Timeout)
	defer cancel()
	out, err := s.command(ctx, line).CombinedOutput()
	if err != nil {
		return "", fmt.Errorf("%s: %w: %s", line, err, out)
	}
	return strings.TrimSpace(string(out)), nil
}

// occupy starts the site's background jobs, which last as long as the cluster.
func (s *system) occupy(t *testing.T, at site) {
	t.Helper()
	script := writeFile(t, filepath.Join(t.TempDir(), "script"), "#!/bin/sh\nexec sleep infinity\n")
	for _, l := range lanes {
		for i, options := range at.background {
			line := fmt.Sprintf("sbatch --partition=%s --nodelist=%s --time=1-0 --output=/dev/null %s %s", l.name, at.hosts(l)[i].name, options, script)
			if _, err := s.call(line); err != nil {
				t.Fatal(err)
			}
		}
	}
	poll.Until(t, "the background jobs run", func() bool {
		states, err := s.call("squeue --noheader --format=%T")
		return err == nil && strings.Count(states, "RUNNING") == len(lanes)*len(at.background)
	})
}

// runAll runs the cases, one in each lane at a time. A case that cannot be run fails the test and has no answer.
func (s *system) runAll(t *testing.T, cases []jobCase) recording {
	t.Helper()
	queues := map[string]chan jobCase{}
	for kind := range threadsPerCore {
		queues[kind] = make(chan jobCase, len(cases))
	}
	for _, c := range cases {
		if queues[c.kind()] == nil {
			t.Fatalf("%s: unknown kind of node", c)
		}
		queues[c.kind()] <- c
	}
	for _, queue := range queues {
		close(queue)
	}
	dir, answers := t.TempDir(), recording{}
	var mu sync.Mutex
	var workers sync.WaitGroup
	for _, l := range lanes {
		workers.Go(func() {
			for c := range queues[l.kind] {
				a, err := s.run(dir, l, c)
				if err != nil {
					t.Errorf("%s\n%v", c, err)
					continue
				}
				mu.Lock()
				answers[c] = a
				mu.Unlock()
			}
		})
	}
	workers.Wait()
	return answers
}

// run runs a case in a new directory below parent, and returns when its nodes are free again.
func (s *system) run(parent string, l lane, c jobCase) (answer, error) {
	dir, err := os.MkdirTemp(parent, "case")
	if err != nil {
		return nil, err
	}
	defer os.RemoveAll(dir)
	name, commands := filepath.Base(dir), c.commands()
	if err := s.writeScripts(dir, commands[1:]); err != nil {
		return nil, err
	}
	submitter := strings.Fields(commands[0])[0]
	program := map[string]string{"sbatch": "--output=/dev/null %s/script", "salloc": "/bin/bash %s/script", "srun": "/bin/sh %s/probe 1"}[submitter]

	ctx, cancel := context.WithTimeout(context.Background(), 3*poll.Timeout)
	defer cancel()
	cmd := s.command(ctx, fmt.Sprintf("%s --partition=%s --job-name=%s %s", commands[0], l.name, name, fmt.Sprintf(program, dir)))
	var said []byte
	var cmdErr error
	exited := make(chan struct{})
	go func() {
		defer close(exited)
		said, cmdErr = cmd.CombinedOutput()
	}()
	hasExited := func() bool {
		select {
		case <-exited:
			return true
		default:
			return false
		}
	}
	verdict, err := s.awaitJob(name, hasExited, func() bool {
		_, err := os.Stat(filepath.Join(dir, "done"))
		return hasExited() && (err == nil || cmdErr != nil || submitter != "sbatch")
	})
	if err != nil {
		return nil, err
	}
	listing, err := s.awaitEnd(name)
	if err != nil {
		return nil, err
	}
	if <-exited; cmd.ProcessState == nil {
		return nil, cmdErr
	}

	if probes, _ := filepath.Glob(filepath.Join(dir, "*.task.*")); len(probes) == 0 {
		if verdict != pends {
			verdict = refused
		}
		return answer{jobPart: {Outcome: verdict, Error: summarizeError(string(said), dir)}}, nil
	}
	job, err := s.parseJob(listing)
	if err != nil {
		return nil, fmt.Errorf("squeue lists %q: %w", listing, err)
	}
	job.Outcome = verdict
	a := answer{jobPart: job}
	if submitter == "srun" {
		a[stepPart(1)], err = readTasks(dir, "1", threadsPerCore[l.kind], cmd.ProcessState.ExitCode())
		return a, err
	}
	script, err := readTasks(dir, "script", 1, 0)
	if err != nil {
		return nil, err
	}
	if submitter == "salloc" { // its script does not run on the job's nodes
		script = result{Outcome: script.Outcome, Env: script.Env}
	}
	a[scriptPart] = script
	for n := 1; n < len(commands); n++ {
		if a[stepPart(n)], err = readStep(dir, strconv.Itoa(n), threadsPerCore[l.kind]); err != nil {
			return nil, err
		}
	}
	return a, nil
}

func (s *system) writeScripts(dir string, steps []string) error {
	var lines []string
	for i, step := range steps {
		if options, inBackground := strings.CutSuffix(strings.TrimPrefix(step, "srun"), "&"); inBackground {
			lines = append(lines, fmt.Sprintf("start %d stay %s", i+1, options))
		} else {
			lines = append(lines, fmt.Sprintf("step %d go %s", i+1, options))
		}
	}
	return errors.Join(
		os.WriteFile(filepath.Join(dir, "probe"), fmt.Appendf(nil, probeScript, s.devices, dir), 0o644),
		os.WriteFile(filepath.Join(dir, "script"), fmt.Appendf(nil, jobScript, s.path(), dir, strings.Join(lines, "\n")), 0o644))
}

// awaitJob waits until the job is done, or else cancels it and returns pends or hangs.
func (s *system) awaitJob(name string, submitterHasExited, done func() bool) (outcome, error) {
	verdict, wasPending := hangs, false
	for deadline := time.Now().Add(poll.Timeout); time.Now().Before(deadline); {
		if poll.Happens(patience, done) {
			return runs, nil
		}
		isSubmitted := submitterHasExited()
		listing, err := s.call("squeue --noheader --format=%T,%r --name=" + name)
		if err != nil {
			return "", err
		}
		if isSubmitted && listing == "" { // it has ended without finishing its script
			return runs, nil
		}
		isPending := strings.HasPrefix(listing, "PENDING") && !strings.Contains(listing, "\n") && listing != "PENDING,None"
		if isPending && wasPending {
			verdict = pends
			break
		}
		wasPending = isPending
	}
	_, err := s.call("scancel --name=" + name)
	return verdict, err
}

var activeState = regexp.MustCompile("PENDING|RUNNING|COMPLETING")

// awaitEnd waits until a job has ended, and returns its line of squeue, or that of an array's first task.
func (s *system) awaitEnd(name string) (line string, err error) {
	err = poll.Succeeds(poll.Timeout, func() error {
		listing, err := s.call("squeue --noheader --states=all --Format=ArrayTaskID,JobID,State,tres-alloc:200 --name=" + name)
		if err == nil && activeState.MatchString(listing) {
			return fmt.Errorf("the job does not end: %s", listing)
		}
		line = slices.Min(strings.Split(listing, "\n"))
		return err
	})
	return line, err
}

var (
	jobLine = regexp.MustCompile(`^\S+ +(\d+) +(\S+) +cpu=(\d+),mem=([\d.]+)([MG]),node=(\d+)`)
	gpuTRES = regexp.MustCompile(`gres/gpu=(\d+)`)
)

// parseJob parses the result of awaitEnd.
func (s *system) parseJob(line string) (job result, err error) {
	m := jobLine.FindStringSubmatch(line)
	if m == nil {
		return job, errors.New("not a job with an allocation")
	}
	memory, err := strconv.ParseFloat(m[4], 64)
	if err != nil {
		return job, err
	}
	if m[5] == "G" {
		memory *= 1024
	}
	job = result{State: m[2], CPUs: number(m[3]), Memory: int(memory + 0.5), Nodes: number(m[6])}
	if s.countGPUs != nil {
		job.GPUs, err = s.countGPUs(m[1])
	} else if gpus := gpuTRES.FindStringSubmatch(line); gpus != nil {
		job.GPUs = number(gpus[1])
	}
	return job, err
}

// readStep returns the result of a step of jobScript.
func readStep(dir, name string, threads int) (result, error) {
	text, err := os.ReadFile(filepath.Join(dir, name+".status"))
	if errors.Is(err, fs.ErrNotExist) {
		return result{Outcome: waits}, nil
	} else if err != nil {
		return result{}, err
	}
	status, err := strconv.Atoi(strings.TrimSpace(string(text)))
	if err != nil {
		return result{}, err
	}
	step, err := readTasks(dir, name, threads, status)
	if err != nil || step.Outcome == runs {
		return step, err
	}
	said, err := os.ReadFile(filepath.Join(dir, name+".error"))
	if strings.Contains(string(said), "are busy") {
		step.Outcome = waits
	}
	step.Error = summarizeError(string(said), dir)
	return step, err
}

// summarizeError shortens a command's output, and removes the case's directory, which must not be recorded.
func summarizeError(output, dir string) string {
	output = strings.TrimSpace(strings.ReplaceAll(output, dir, "."))
	return output[:min(len(output), 300)]
}

// number converts digits that a regular expression has matched.
func number(digits string) int {
	n, err := strconv.Atoi(digits)
	if err != nil {
		panic(err)
	}
	return n
}
