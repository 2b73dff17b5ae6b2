package slurmdiff

import (
	"fmt"
	"os"
	"regexp"
	"slices"
	"strings"
	"time"
)

// A scenario is several commands, one after the other, for what no single one shows.
// testdata/scenarios.txt has them with Slurm's answers:
//
//	# what it is about
//	$ sbatch --parsable -H --wrap=true
//	@0@
//	$ until @0@ RUNNING
//
// Words are those of a line of Changes. A line of an answer that begins with "! " was
// printed as an error, "= 1" is an exit code other than 0. until waits for all records of
// a job to be in a state. What follows "% " is for a shell, in the scratch directory.
type scenario struct {
	about string
	lines []scenarioLine
}

type scenarioLine struct{ command, answer string }

// readScenarios reads the file.
func readScenarios(name string) ([]scenario, error) {
	data, err := os.ReadFile(name)
	if err != nil {
		return nil, err
	}
	var out []scenario
	for n, line := range strings.Split(strings.TrimSpace(string(data)), "\n") {
		if about, ok := strings.CutPrefix(line, "# "); ok {
			out = append(out, scenario{about: about})
			continue
		}
		if line == "" {
			continue
		}
		if len(out) == 0 {
			return nil, fmt.Errorf("%s: line %d belongs to no scenario", name, n+1)
		}
		s := &out[len(out)-1]
		if command, ok := strings.CutPrefix(line, "$ "); ok {
			s.lines = append(s.lines, scenarioLine{command: command})
		} else if len(s.lines) == 0 {
			return nil, fmt.Errorf("%s: line %d answers no command", name, n+1)
		} else {
			s.lines[len(s.lines)-1].answer += line + "\n"
		}
	}
	return out, nil
}

// text is the scenario as the file has it.
func (s *scenario) text() string {
	var b strings.Builder
	fmt.Fprintf(&b, "# %s\n", s.about)
	for _, l := range s.lines {
		fmt.Fprintf(&b, "$ %s\n%s", l.command, l.answer)
	}
	return b.String()
}

// play runs a scenario and gives it with the answers of this cluster.
func (c *Cluster) play(s scenario) (scenario, error) {
	c.queue = nil
	defer func() {
		if len(c.queue) > 0 {
			c.AsRoot("scancel", append([]string{"-Q"}, c.queue...)...)
		}
	}()
	s.lines = slices.Clone(s.lines)
	for i := range s.lines {
		l := &s.lines[i]
		if rest, ok := strings.CutPrefix(l.command, "until "); ok {
			id, state, _ := strings.Cut(c.fillQueue(rest), " ")
			if err := c.await(id, state); err != nil {
				return s, err
			}
			continue
		}
		a := c.lineOrShell(l.command)
		if id := submitted.FindStringSubmatch(strings.TrimSpace(a.Stdout)); id != nil {
			c.queue = append(c.queue, id[1])
		}
		if strings.HasPrefix(l.command, "squeue ") { // nothing says in which order equal jobs are
			lines := strings.SplitAfter(strings.TrimSuffix(a.Stdout, "\n")+"\n", "\n")
			slices.Sort(lines)
			a.Stdout = strings.Join(lines, "")
		}
		l.answer = c.told(&a)
	}
	return s, nil
}

// lineOrShell runs a line by itself, or what follows "% " in a shell that finds the commands.
func (c *Cluster) lineOrShell(line string) Answer {
	text, ok := strings.CutPrefix(line, "% ")
	if !ok {
		return c.line(line)
	}
	return c.command("/bin/sh", []string{"-c", "PATH=" + c.Bin + ":$PATH; " + c.fillQueue(text)}, nil)
}

// await waits until all records of a job are in a state.
func (c *Cluster) await(id, state string) error {
	var seen string
	for end := time.Now().Add(jobTime); time.Now().Before(end); time.Sleep(100 * time.Millisecond) {
		seen = c.AsRoot("squeue", "-h", "-r", "-t", "all", "-o", "%T", "-j", id).Stdout
		if states := strings.Fields(seen); len(states) > 0 && !slices.ContainsFunc(states, func(s string) bool { return s != state }) {
			return nil
		}
	}
	return fmt.Errorf("job %s is not %s but %q", id, state, seen)
}

// hint is a line in which we say more than Slurm does: sbatch: use …
var hint = regexp.MustCompile(`^[a-z]+: `)

// stepLog begins a line that slurmstepd wrote, where the recorded cluster has it log times.
var stepLog = regexp.MustCompile(`(?m)^\[[0-9T:.-]+\] error:`)

// told writes an answer as the file has it. Hints after an error are ours alone.
func (c *Cluster) told(a *Answer) string {
	var b strings.Builder
	for line := range strings.Lines(c.byNumber(a.Stdout)) {
		line = strings.TrimRight(line, " \n")
		if line != "" { // an empty one ends a scenario
			b.WriteString(line + "\n")
		}
	}
	wrong := false
	for line := range strings.Lines(c.byNumber(a.Stderr)) {
		line = strings.TrimRight(line, " \n")
		if wrong && hint.MatchString(line) && !strings.Contains(line, "error: ") {
			continue
		}
		wrong = wrong || strings.Contains(line, "error: ")
		b.WriteString("! " + line + "\n")
	}
	if a.Code != 0 {
		fmt.Fprintf(&b, "= %d\n", a.Code)
	}
	return b.String()
}

// byNumber names the scenario's jobs by their place among them.
func (c *Cluster) byNumber(text string) string {
	for i, id := range c.queue {
		text = regexp.MustCompile(`(^|[^0-9.])`+id+`([^0-9]|$)`).ReplaceAllString(text, fmt.Sprintf("${1}@%d@${2}", i))
	}
	return stepLog.ReplaceAllString(strings.ReplaceAll(text, c.Dir, "DIR"), "slurmstepd: error:")
}
