package slurmdiff

import (
	"fmt"
	"strings"
)

// Case is one generated command line. It is stored as JSON in a Recording.
type Case struct {
	Options    []string `json:",omitempty"` // long names of the options used, to match known differences
	Command    string   // sbatch, squeue, etc.; for a probe, its name
	Args       []string `json:",omitempty"` // excluding the script path
	Env        []string `json:",omitempty"` // NAME=value
	Directives []string `json:",omitempty"` // text after #SBATCH, one entry per line
	Runs       bool     `json:",omitempty"` // the job runs and its environment is compared
	Family     string   `json:",omitempty"` // the family of a change case, or the suite of a probe
	Root       bool     `json:",omitempty"` // for change cases and probes: run as root instead of the test user
	Script     string   `json:",omitempty"` // for probes: the bash script
	Exclusive  bool     `json:"-"`          // for probes: it affects other probes' jobs, so none runs beside it
}

// Key formats the case like a shell command line. The result identifies the case in recordings and
// in the patterns of known differences.
func (c *Case) Key() string {
	var b strings.Builder
	if c.Runs {
		b.WriteString("run: ")
	}
	if c.Family != "" {
		fmt.Fprintf(&b, "%s: ", c.Family)
	}
	if c.Root {
		b.WriteString("root: ")
	}
	for _, e := range c.Env {
		fmt.Fprintf(&b, "%s ", abbreviate(shellQuote(e)))
	}
	b.WriteString(c.Command)
	for _, a := range c.Args {
		fmt.Fprintf(&b, " %s", abbreviate(shellQuote(a)))
	}
	for _, d := range c.Directives {
		fmt.Fprintf(&b, " #SBATCH %s", abbreviate(d))
	}
	return b.String()
}

// shellQuote quotes s for a POSIX shell if it needs quoting.
func shellQuote(s string) string {
	if s != "" && !strings.ContainsFunc(s, func(r rune) bool { return !isShellSafe(r) }) {
		return s
	}
	return "'" + strings.ReplaceAll(s, "'", `'\''`) + "'"
}

// isShellSafe reports whether r needs no quoting in a shell word.
func isShellSafe(r rune) bool {
	isLetter := r >= 'a' && r <= 'z' || r >= 'A' && r <= 'Z'
	isDigit := r >= '0' && r <= '9'
	return isLetter || isDigit || strings.ContainsRune("-_=./:,+@%", r)
}

// abbreviate replaces a string longer than 120 bytes by its prefix and length, to keep keys short.
func abbreviate(s string) string {
	if len(s) <= 120 {
		return s
	}
	return fmt.Sprintf("%s…(%d bytes)", s[:40], len(s))
}

// Answer is the normalized result of running a Case on a cluster.
type Answer struct {
	Code   int               // exit code; -1 if the command could not be run
	Stdout string            `json:",omitempty"`
	Stderr string            `json:",omitempty"`
	Record map[string]string `json:",omitempty"` // fields of the job or other object after the command
	Env    map[string]string `json:",omitempty"` // the job's environment
}
