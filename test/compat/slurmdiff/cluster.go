package slurmdiff

import (
	"bytes"
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"sync"
	"syscall"
	"time"
)

// The test user, which submits the jobs. It exists on every system and cannot log in.
const (
	userName = "daemon"
	userID   = 1
)

// Cluster runs cases against a Slurm or Muster cluster through its command-line tools.
type Cluster struct {
	Bin string   // directory that contains the commands
	Env []string // variables the commands need to reach the cluster
	Dir string   // scratch directory, readable and writable by everyone

	targetJob, targetArray string   // IDs of two pending jobs that cases can depend on
	scriptDirs             int      // script directories created by RunJobs
	jobIDs                 []string // jobs that @0@, @1@, ... refer to
}

// Prepare creates the files and the dependency target jobs that submit cases refer to.
func (c *Cluster) Prepare() error {
	for name, text := range map[string]string{"nodes.txt": "n1\nn2\n", "env.bin": "FOO=1\x00BAR=a b\x00"} {
		if err := os.WriteFile(filepath.Join(c.Dir, name), []byte(text), 0o644); err != nil {
			return fmt.Errorf("prepare scratch directory: %w", err)
		}
	}
	var err error
	if c.targetJob, err = c.submitPending(); err == nil {
		c.targetArray, err = c.submitPending("--array=1-3")
	}
	return err
}

// submitPending submits a job that stays pending and returns its ID.
func (c *Cluster) submitPending(args ...string) (string, error) {
	args = append([]string{"--parsable", "--job-name=base", "--begin=2035-01-01"}, args...)
	out := c.runAsUser("sbatch", append(args, "--wrap=true"), nil)
	id := strings.TrimSpace(out.Stdout)
	if out.Code != 0 || id == "" {
		return "", fmt.Errorf("sbatch %v: exit code %d: %s", args, out.Code, out.Stderr)
	}
	return id, nil
}

// runAsUser runs a command as the test user.
func (c *Cluster) runAsUser(name string, args, env []string) Answer {
	return c.run(name, args, env, &syscall.Credential{Uid: userID, Gid: userID})
}

// AsRoot runs a command with the credentials of the test process, which must be root.
func (c *Cluster) AsRoot(name string, args ...string) Answer { return c.run(name, args, nil, nil) }

// commandTimeout limits a command or a whole probe.
const commandTimeout = 4 * time.Minute

func (c *Cluster) run(name string, args, env []string, credential *syscall.Credential) Answer {
	ctx, cancel := context.WithTimeout(context.Background(), commandTimeout)
	defer cancel()
	path := name
	if !filepath.IsAbs(name) {
		path = filepath.Join(c.Bin, name)
	}
	cmd := exec.CommandContext(ctx, path, args...)
	cmd.Args[0] = name
	cmd.Dir = c.Dir
	cmd.WaitDelay = time.Second // a background process may keep the output open
	cmd.Env = append([]string{
		"PATH=/usr/bin:/bin", "HOME=/", "USER=" + userName, "LOGNAME=" + userName, "SHELL=/bin/sh", "LC_ALL=C", "TZ=UTC", "FOO=foo",
	}, append(append([]string(nil), c.Env...), env...)...)
	if credential != nil {
		cmd.SysProcAttr = &syscall.SysProcAttr{Credential: credential}
	}
	var stdout, stderr bytes.Buffer
	cmd.Stdout = &stdout
	cmd.Stderr = &stderr
	err := cmd.Run()
	if cmd.ProcessState == nil {
		return Answer{Code: -1, Stderr: err.Error()}
	}
	return Answer{Code: cmd.ProcessState.ExitCode(), Stdout: stdout.String(), Stderr: stderr.String()}
}

// submitBatchSize is the number of jobs submitted before their records are collected and the jobs
// are canceled.
const submitBatchSize = 400

// RunSubmits runs sbatch cases whose jobs stay pending, with the given number of concurrent
// workers, and returns their answers.
func (c *Cluster) RunSubmits(cases []Case, workers int) ([]Answer, error) {
	answers := make([]Answer, len(cases))
	ids := make([]string, len(cases))
	for from := 0; from < len(cases); from += submitBatchSize {
		to := min(from+submitBatchSize, len(cases))
		var wg sync.WaitGroup
		next := make(chan int)
		for range workers {
			wg.Go(func() {
				for i := range next {
					answers[i], ids[i] = c.submit(&cases[i], i)
				}
			})
		}
		for i := from; i < to; i++ {
			next <- i
		}
		close(next)
		wg.Wait()
		if err := c.collectRecords(cases[from:to], answers[from:to], ids[from:to]); err != nil {
			return nil, err
		}
	}
	return answers, nil
}

var submittedJobID = regexp.MustCompile(`(?m)^(?:Submitted batch job )?(\d+)(?:;\w+)?(?: on cluster \w+)?$`)

// submit runs one sbatch case and returns its answer and job ID, which is "" if no job was
// created. number selects the script's directory.
func (c *Cluster) submit(cs *Case, number int) (Answer, string) {
	script, err := c.writeScript(cs, number)
	if err != nil {
		return Answer{Code: -1, Stderr: err.Error()}, ""
	}
	var args []string
	for _, a := range cs.Args {
		args = append(args, c.expandDependencyRefs(a))
	}
	var env []string
	for _, e := range cs.Env {
		env = append(env, c.expandDependencyRefs(e))
	}
	if !hasOption(cs, "wrap") {
		args = append(args, script)
	}
	a := c.runAsUser(cs.Command, args, env)
	id := ""
	if m := submittedJobID.FindStringSubmatch(a.Stdout); m != nil {
		id = m[1]
	}
	a.Stdout, a.Stderr = c.normalizeMessage(a.Stdout, script), c.normalizeMessage(a.Stderr, script)
	return a, id
}

func hasOption(c *Case, name string) bool {
	for _, o := range c.Options {
		if o == name {
			return true
		}
	}
	return false
}

// expandDependencyRefs replaces @JOB@ and @ARRAY@ with the IDs of the dependency targets.
func (c *Cluster) expandDependencyRefs(text string) string {
	return strings.NewReplacer("@JOB@", c.targetJob, "@ARRAY@", c.targetArray).Replace(text)
}

// writeScript writes the batch script of a case and returns its path relative to Dir.
func (c *Cluster) writeScript(cs *Case, number int) (string, error) {
	name := fmt.Sprintf("s%d/job.sh", number)
	path := filepath.Join(c.Dir, name)
	if err := os.MkdirAll(filepath.Dir(path), 0o777); err != nil {
		return "", fmt.Errorf("write batch script: %w", err)
	}
	text := "#!/bin/sh\n"
	for _, d := range cs.Directives {
		text += "#SBATCH " + c.expandDependencyRefs(d) + "\n"
	}
	if cs.Runs {
		text += fmt.Sprintf("env -0 > %[1]s.part$$\nmv %[1]s.part$$ %[1]s.env${SLURM_ARRAY_TASK_ID:-}\n", path)
	}
	if err := os.WriteFile(path, []byte(text), 0o755); err != nil {
		return "", fmt.Errorf("write batch script: %w", err)
	}
	return name, os.Chmod(filepath.Dir(path), 0o777)
}

// collectRecords adds each job's record to its answer, cancels the test user's pending jobs and
// recreates the dependency targets.
func (c *Cluster) collectRecords(cases []Case, answers []Answer, ids []string) error {
	out := c.AsRoot("scontrol", "show", "job")
	if out.Code != 0 {
		return fmt.Errorf("scontrol show job: exit code %d: %s", out.Code, out.Stderr)
	}
	records := parseRecords(out.Stdout)
	for i, id := range ids {
		if id == "" {
			continue
		}
		record := records[id]
		if record == nil {
			return fmt.Errorf("job %s is missing from scontrol show job", id)
		}
		answers[i].Record = c.normalizeRecord(record, id)
		if hasOption(&cases[i], "dependency") {
			answers[i].Record["SubmitLine"] = c.maskDependencyIDs(answers[i].Record["SubmitLine"])
		}
	}
	if out := c.AsRoot("scancel", "-u", userName, "-t", "PENDING"); out.Code != 0 {
		return fmt.Errorf("scancel: exit code %d: %s", out.Code, out.Stderr)
	}
	return c.Prepare()
}
