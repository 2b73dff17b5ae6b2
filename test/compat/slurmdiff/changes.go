package slurmdiff

import (
	"fmt"
	"regexp"
	"strings"
	"time"

	"muster/slurm/opt"
)

// family is a group of change cases that share setup, inspection and cleanup commands.
//
// In all its command lines, words are separated by one space and "~" stands for a space within a
// word. A line that begins with "r " runs as root, any other as the test user.
type family struct {
	name         string
	setup        []string // run before each case; the jobs submitted are @0@, @1@, ...
	awaitRunning bool     // wait for the first job to run before the case
	inspect      string   // run after each case; its output is part of the answer
	cleanup      []string // removes objects other than jobs
	lines        string   // the cases, one per line
}

func (f *family) cases() []Case {
	var out []Case
	for line := range strings.SplitSeq(strings.TrimSpace(f.lines), "\n") {
		words, root := splitCommandLine(line)
		out = append(out, Case{Options: longOptionNames(words), Command: words[0], Args: words[1:], Family: f.name, Root: root})
	}
	return dedupe(out)
}

// splitCommandLine splits a line in the syntax described at family into words and reports whether
// it runs as root.
func splitCommandLine(line string) (words []string, root bool) {
	line, root = strings.CutPrefix(line, "r ")
	for w := range strings.SplitSeq(line, " ") {
		words = append(words, strings.ReplaceAll(w, "~", " "))
	}
	return words, root
}

// allocationLines returns command lines for srun --test-only and salloc that try each option with
// sample values and a program that exits immediately.
func allocationLines() string {
	var b strings.Builder
	for _, command := range []struct {
		name, words string
		of          opt.Program
	}{{"srun", "--test-only", opt.Srun}, {"salloc", "-I1", opt.Salloc}} {
		for _, o := range opt.Describe(command.of) {
			if isUnsuitableForAllocation(o.Name) {
				continue
			}
			for _, v := range sampleValues(o) {
				word := "--" + o.Name
				if o.Arg != opt.NoArg && v != "" {
					word += "=" + strings.ReplaceAll(v, " ", "~")
				}
				fmt.Fprintf(&b, "%s %s %s true\n", command.name, command.words, word)
			}
		}
	}
	return b.String()
}

// isUnsuitableForAllocation reports whether the named option would keep an allocation from ending
// by itself, or makes the result depend on other cluster state.
func isUnsuitableForAllocation(name string) bool {
	switch name {
	case "begin", "hold", "dependency", "immediate", "test-only", "no-shell", "pty", "jobid", "het-group", "get-user-env", "clusters", "cluster", "multi-prog", "async", "no-allocate":
		return true
	}
	return false
}

// RunChanges runs change cases sequentially and returns their answers.
func (c *Cluster) RunChanges(cases []Case) ([]Answer, error) {
	byName := make(map[string]family)
	for _, f := range families() {
		byName[f.name] = f
	}
	if err := c.advanceJobIDs(); err != nil {
		return nil, err
	}
	answers := make([]Answer, len(cases))
	for i := range cases {
		a, err := c.runChange(&cases[i], byName[cases[i].Family])
		if err != nil {
			return nil, fmt.Errorf("%s: %w", cases[i].Key(), err)
		}
		answers[i] = a
	}
	return answers, nil
}

// runChange runs one case between the setup and cleanup commands of its family.
func (c *Cluster) runChange(cs *Case, f family) (Answer, error) {
	c.jobIDs = nil
	for _, line := range f.setup {
		out := c.runLine(line)
		if out.Code != 0 {
			return Answer{}, fmt.Errorf("%s: exit code %d: %s", line, out.Code, out.Stderr)
		}
		if id := submittedJobID.FindStringSubmatch(strings.TrimSpace(out.Stdout)); id != nil {
			c.jobIDs = append(c.jobIDs, id[1])
		}
	}
	if f.awaitRunning {
		if err := c.awaitRunning(c.jobIDs[0]); err != nil {
			return Answer{}, err
		}
	}
	run := c.runAsUser
	if cs.Root {
		run = func(name string, args, _ []string) Answer { return c.AsRoot(name, args...) }
	}
	a := run(cs.Command, c.expandArgs(cs.Args), nil)
	a.Stdout, a.Stderr = c.normalizeChangeOutput(a.Stdout), c.normalizeChangeOutput(a.Stderr)
	if f.inspect != "" {
		a.Record = c.parseInspection(c.runLine(f.inspect).Stdout)
	}
	for _, line := range f.cleanup {
		c.runLine(line)
	}
	if len(c.jobIDs) > 0 {
		c.AsRoot("scancel", append([]string{"-Q"}, c.jobIDs...)...)
	}
	return a, nil
}

// runLine runs a command line in the syntax described at family and returns the answer without
// normalizing it.
func (c *Cluster) runLine(line string) Answer {
	words, root := splitCommandLine(line)
	if root {
		return c.AsRoot(words[0], c.expandArgs(words[1:])...)
	}
	return c.runAsUser(words[0], c.expandArgs(words[1:]), nil)
}

func (c *Cluster) expandArgs(args []string) []string {
	var out []string
	for _, a := range args {
		out = append(out, c.expandJobRefs(a))
	}
	return out
}

func (c *Cluster) awaitRunning(id string) error {
	for end := time.Now().Add(jobTimeout); time.Now().Before(end); time.Sleep(50 * time.Millisecond) {
		if c.AsRoot("squeue", "-h", "-t", "R", "-o", "%i", "-j", id).Stdout != "" {
			return nil
		}
	}
	return fmt.Errorf("job %s did not start: %s", id, c.AsRoot("squeue", "-j", id).Stdout)
}

// jobIDMention matches a job ID in a message, with the word that introduces it.
var jobIDMention = regexp.MustCompile(`(?i)\b(job allocation|job|allocation|jobid) (\d+)`)

// normalizeChangeOutput normalizes the job IDs, paths, timestamps and spacing in the output of a
// change case.
func (c *Cluster) normalizeChangeOutput(text string) string {
	text = jobIDMention.ReplaceAllStringFunc(text, func(m string) string {
		sub := jobIDMention.FindStringSubmatch(m)
		for _, id := range c.jobIDs {
			if id == sub[2] {
				return m
			}
		}
		if len(sub[2]) < 3 || strings.HasPrefix(sub[2], "9999") {
			return m
		}
		return sub[1] + " <ID>"
	})
	return c.normalizeListing(strings.ReplaceAll(text, c.Dir, "DIR"))
}

// parseInspection converts the output of a family's inspect command to fields. scontrol records
// are keyed by field name, any other output by line number.
func (c *Cluster) parseInspection(text string) map[string]string {
	if records := parseRecords(text); len(records) > 0 {
		id := c.jobIDs[0]
		if record := records[id]; record != nil {
			return c.normalizeRecord(record, id)
		}
	}
	out := map[string]string{"seen": "yes"} // distinguishes empty output from no inspection
	if strings.Contains(text, "Name=") {
		for line := range strings.Lines(text) {
			parseFields(out, strings.TrimSpace(line))
		}
		for key, value := range out {
			out[key] = c.normalizeChangeOutput(value)
		}
		return out
	}
	for i, line := range strings.Split(strings.TrimSpace(text), "\n") {
		out[fmt.Sprintf("line%d", i)] = c.normalizeChangeOutput(line)
	}
	return out
}
