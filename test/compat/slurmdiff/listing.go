package slurmdiff

import (
	"fmt"
	"regexp"
	"strings"
	"time"

	"muster/slurm/format"
)

// queueJobs returns the sbatch arguments of the jobs that the listing cases display. A leading "r"
// submits the job as root.
func queueJobs() []string {
	return []string{
		"-J run1 -w n1 -n2 -t 1:00:00 --comment=first --wrap=sleep_600",
		"-J run2 -w n2 -c4 --gres=gpu:2 -t 30 -L foo:1 --wrap=sleep_600",
		"-J longer-name-of-a-job -w n3 -N1 --mem=500 --wrap=sleep_600",
		"r -J rootjob -p short -w n2 -t 4 --wrap=sleep_600",
		"-J held -H -n4 -N2 --wrap=true",
		"-J begin --begin=2035-01-01 -C fast --nice=7 --wrap=true",
		"-J array --array=1-5%2 --begin=2035-01-01 --wrap=true",
		"-J depends --begin=2035-01-01 -d singleton -p debug,short --wrap=true",
		"-J down -p down --wrap=true",
		"-J gpus -H --gpus=2 -x n1 --deadline=2036-01-01 --wrap=true",
		"-J done --wrap=true",
		"-J bad --wrap=false",
		"-J gone -H --wrap=true",
	}
}

// PrepareQueue submits the jobs for the listing cases and waits until the long jobs are running
// and the short ones have ended.
func (c *Cluster) PrepareQueue() error {
	if err := c.advanceJobIDs(); err != nil {
		return err
	}
	for _, line := range queueJobs() {
		words := strings.Fields(strings.ReplaceAll(line, "sleep_600", "sleep\x00600"))
		root := words[0] == "r"
		if root {
			words = words[1:]
		}
		for i := range words {
			words[i] = strings.ReplaceAll(words[i], "\x00", " ")
		}
		words = append([]string{"--parsable", "-D", "/tmp", "-o", "/dev/null"}, words...)
		run := c.runAsUser
		if root {
			run = func(name string, args, _ []string) Answer { return c.AsRoot(name, args...) }
		}
		out := run("sbatch", words, nil)
		if out.Code != 0 {
			return fmt.Errorf("sbatch %s: %s", line, out.Stderr)
		}
		c.jobIDs = append(c.jobIDs, strings.TrimSpace(out.Stdout))
	}
	if out := c.AsRoot("scancel", c.jobIDs[len(c.jobIDs)-1]); out.Code != 0 {
		return fmt.Errorf("scancel: %s", out.Stderr)
	}
	for end := time.Now().Add(jobTimeout); time.Now().Before(end); time.Sleep(200 * time.Millisecond) {
		running := c.AsRoot("squeue", "-h", "-t", "R", "-o", "%i")
		ended := c.AsRoot("sacct", "-X", "-n", "-P", "-o", "State", "--name=done,bad", "-u", userName, "-s", "CD,F", "-S", "now-1hours", "-E", "now")
		completing := c.AsRoot("squeue", "-h", "-t", "CG")
		shortJobsEnded := strings.Contains(ended.Stdout, "COMPLETED") && strings.Contains(ended.Stdout, "FAILED")
		if strings.Count(running.Stdout, "\n") == 4 && completing.Stdout == "" && shortJobsEnded {
			return nil
		}
	}
	return fmt.Errorf("timed out waiting for the listing jobs to start or end:\n%s", c.AsRoot("squeue").Stdout)
}

// advanceJobIDs submits and cancels a heterogeneous job with many components, so that later job
// IDs have three digits and can be told apart from other numbers in the output.
func (c *Cluster) advanceJobIDs() error {
	args := []string{"--parsable", "-H", "-o", "/dev/null", "--wrap=true"}
	for range 110 {
		args = append(args, ":", "-n1")
	}
	out := c.AsRoot("sbatch", args...)
	if out.Code != 0 {
		return fmt.Errorf("submit heterogeneous job: %s", out.Stderr)
	}
	if out := c.AsRoot("scancel", strings.TrimSpace(out.Stdout)); out.Code != 0 {
		return fmt.Errorf("scancel: %s", out.Stderr)
	}
	return nil
}

// ClearQueue cancels all pending and running jobs.
func (c *Cluster) ClearQueue() {
	for _, state := range []string{"PENDING", "RUNNING"} {
		c.AsRoot("scancel", "-t", state)
	}
}

// ListingCases returns the cases for the listing commands: format letters, field names, widths,
// suffixes, sort orders, filters and invalid values.
func ListingCases() []Case {
	var out []Case
	add := func(command string, args ...string) {
		out = append(out, Case{Options: longOptionNames(args), Command: command, Args: args})
	}
	for _, c := range "aAbBcCdDfFgGhHiIjJkKlLmMnNoOPqrRsStTuUvVwWxXyYzZe!0" {
		add("squeue", "-h", "-S", "j", "-o", fmt.Sprintf("%%%c", c))
		add("squeue", "-S", "j", "-o", fmt.Sprintf("%%12%c|%%.12%c|%%4%c|%%.4%c|", c, c, c, c))
	}
	for _, c := range "aAbBcCdDeEfFgGhHiIjlLmMnNoOpPrRsStTuUvVwWXxYyzZ!0" {
		add("sinfo", "-o", fmt.Sprintf("%%%c", c))
		add("sinfo", "-N", "-o", fmt.Sprintf("%%N|%%12%c|%%.12%c|%%4%c|", c, c, c))
	}
	for _, name := range squeueFieldNames() {
		add("squeue", "-S", "j", "-O", name)
		add("squeue", "-h", "-S", "j", "-O", "name:24,"+name+":12,"+name+":.9,"+name+":|")
	}
	for _, f := range format.NodeFields() {
		add("sinfo", "-O", f.Name)
		add("sinfo", "-h", "-N", "-O", "nodelist:6,"+f.Name+":12,"+f.Name+":.9")
	}
	const ended = "@0@,@1@,@10@,@11@"
	for _, f := range format.AcctFields() {
		add("sacct", "-X", "-n", "-j", ended, "-o", "jobname,"+f.Name)
		add("sacct", "-n", "-P", "-j", ended, "-o", "jobname%6,"+f.Name+"%12,"+f.Name+"%-5")
	}
	for _, line := range strings.Split(strings.TrimSpace(listingLines), "\n") {
		words := strings.Split(line, " ")
		for i := range words {
			words[i] = strings.ReplaceAll(words[i], "~", " ")
		}
		add(words[0], words[1:]...)
	}
	return dedupe(out)
}

// squeueFieldNames returns the field names that squeue -O accepts.
func squeueFieldNames() []string {
	var out []string
	for _, f := range format.JobFields() {
		out = append(out, f.Name)
	}
	return out
}

// RunListings runs listing cases and returns their normalized answers. Call PrepareQueue first.
func (c *Cluster) RunListings(cases []Case) []Answer {
	answers := make([]Answer, len(cases))
	for i := range cases {
		var args []string
		for _, a := range cases[i].Args {
			args = append(args, c.expandJobRefs(a))
		}
		a := c.runAsUser(cases[i].Command, args, cases[i].Env)
		a.Stdout, a.Stderr = c.normalizeListing(a.Stdout), c.normalizeListing(a.Stderr)
		answers[i] = a
	}
	return answers
}

var jobRefPattern = regexp.MustCompile(`@(\d+)@`)

// expandJobRefs replaces each @n@ in text with the ID of job n in c.jobIDs.
func (c *Cluster) expandJobRefs(text string) string {
	return jobRefPattern.ReplaceAllStringFunc(text, func(m string) string {
		n := 0
		fmt.Sscanf(m, "@%d@", &n)
		if n < len(c.jobIDs) {
			return c.jobIDs[n]
		}
		return m
	})
}

var (
	numberPattern    = regexp.MustCompile(`\d+`)
	timestampPattern = regexp.MustCompile(`20\d\d-\d\d-\d\dT\d\d:\d\d:\d\d`)
	durationPattern  = regexp.MustCompile(`\b\d+:\d\d(:\d\d)?(\.\d+)?\b`)
	ctimePattern     = regexp.MustCompile(`[A-Z][a-z]{2} [A-Z][a-z]{2} \d\d \d\d:\d\d:\d\d 20\d\d`)
	// partialTimestampPattern matches a recent timestamp that a narrow column has truncated. It
	// excludes 2035, the year of the queued jobs' fixed begin times.
	partialTimestampPattern = regexp.MustCompile(`20([0-24-9]\d|3[0-46-9])(-[\d:T-]*|\b)`)
	spacesPattern           = regexp.MustCompile(` +`)
)

// normalizeListing replaces job IDs with their index in c.jobIDs and masks recent timestamps and
// durations. If anything was replaced it also collapses spaces, since column padding depends on
// those values.
func (c *Cluster) normalizeListing(text string) string {
	mapped := numberPattern.ReplaceAllStringFunc(text, func(n string) string {
		for i, id := range c.jobIDs {
			if n == id && len(id) > 2 {
				return fmt.Sprintf("<J%d>", i)
			}
		}
		return n
	})
	mapped = ctimePattern.ReplaceAllString(mapped, "<now>")
	mapped = timestampPattern.ReplaceAllStringFunc(mapped, func(m string) string {
		if t, err := time.Parse(isoTime, m); err == nil && t.Before(time.Now().Add(48*time.Hour)) {
			return "<now>"
		}
		return m
	})
	mapped = partialTimestampPattern.ReplaceAllString(mapped, "<now>")
	mapped = durationPattern.ReplaceAllString(mapped, "<span>")
	if mapped == text {
		return text
	}
	lines := strings.Split(spacesPattern.ReplaceAllString(mapped, " "), "\n")
	for i := range lines {
		lines[i] = strings.TrimSpace(lines[i])
	}
	return strings.Join(lines, "\n")
}
