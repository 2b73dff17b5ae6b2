package steps

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"

	"muster/api"
	"muster/cmd/slurm/cli"
	"muster/internal/textfile"
)

const maxMultiProgBytes = 16 << 20

// multiProgError is an error in the --multi-prog file, as opposed to a rejection of the step.
type multiProgError struct{ err error }

func (e multiProgError) Error() string { return e.err.Error() }

// resolveProgram returns the path by which the tasks start a program. As in Slurm, a name that
// starts with a dot, or that exists in the working directory but not in PATH, becomes an absolute
// path. Only the node resolves a name in a container, or one that a node has chosen.
func (c *StepCommand) resolveProgram(name string) string {
	if c.opts.Job.Container != nil || c.isSpawned {
		return name
	}
	dir := c.In.Dir
	if d := c.opts.Job.Batch.WorkDir; d != "" {
		dir = d
	}
	file := dir + "/" + name
	if strings.HasPrefix(name, ".") {
		return file
	}
	st, err := os.Stat(file)
	isLocalProgram := err == nil && st.Mode().IsRegular() && syscall.Access(file, accessExecute) == nil
	if filepath.IsAbs(name) || !isLocalProgram {
		return name
	}
	if _, err := exec.LookPath(name); err != nil && !strings.Contains(name, "/") {
		return file
	}
	return name
}

// assignPrograms sets the program of each task: from the --multi-prog file, or else from the
// command line.
func (s *stepRunner) assignPrograms(tasks uint32) error {
	if !s.cmd.opts.Step.MultiProg {
		args := slices.Clone(s.cmd.args)
		args[0] = s.cmd.resolveProgram(args[0])
		s.start.Programs = []api.Program{{Args: args}}
		return nil
	}
	s.start.Programs = nil
	named := map[uint32]bool{}
	sawWildcard := false // a "*" line was seen
	for n, line := range s.cmd.multiProgLines {
		if line == "" || line[0] == '#' {
			continue
		}
		invalid := fmt.Errorf("Line %d of configuration file %s invalid", n+1, s.cmd.args[0])
		words := cli.SplitWords(line)
		if suspect := textfile.Suspect(strings.Join(words[:min(len(words), 1)], "")); suspect != "" {
			invalid = fmt.Errorf("%w\nits task range contains %s; write one such as 0,2-3 or *", invalid, suspect)
		}
		if len(words) < 2 {
			return invalid
		}
		ranks, err := parseRanks(words[0], tasks, named)
		if sawWildcard {
			err = errors.New("Task range specification with asterisk must be last")
		}
		if err != nil {
			return fmt.Errorf("%w\n%s: error: %w", err, s.cmd.In.Name, invalid)
		}
		args := append(words[1:], s.cmd.args[1:]...)
		sawWildcard = words[0] == "*"
		if sawWildcard { // for "*", a task's offset equals its rank
			for i := range args {
				args[i] = strings.ReplaceAll(args[i], "%o", "%t")
			}
		}
		s.start.Programs = append(s.start.Programs, api.Program{Ranks: ranks, Args: args})
	}
	for i := range max(1, tasks) {
		if !named[i] {
			return fmt.Errorf("Configuration file %s invalid, no record for task id %d", s.cmd.args[0], i)
		}
	}
	return nil
}

// readMultiProgLines reads a --multi-prog file and joins lines that end in a backslash.
func readMultiProgLines(name string) ([]string, error) {
	data, err := textfile.ReadFile(name, maxMultiProgBytes)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, fmt.Errorf("Could not open multi_prog config file %s", name)
	}
	if err != nil {
		return nil, fmt.Errorf("Could not open multi_prog config file %s\n%w", name, err)
	}
	return splitMultiProg(string(data)), nil
}

// splitMultiProg returns the lines of a --multi-prog file, without pasted blanks and with plain ranks. A continued line is
// followed by empty ones, so that the others keep their numbers.
func splitMultiProg(text string) []string {
	physical := strings.Split(text, "\n")
	lines := make([]string, len(physical))
	var joined strings.Builder
	first := 0
	for i, line := range physical {
		if start, isContinued := strings.CutSuffix(strings.TrimRightFunc(line, textfile.IsBlank), `\`); isContinued && i+1 < len(physical) {
			joined.WriteString(start + " ")
			continue
		}
		line = strings.TrimSpace(textfile.Words(joined.String() + line))
		end := strings.IndexAny(line+" ", " \t")
		lines[first] = textfile.Plain(line[:end]) + line[end:]
		joined.Reset()
		first = i + 1
	}
	return lines
}

// loadMultiProg reads the --multi-prog file. Without an explicit task count, the count is the
// number of tasks that the file names, or more if the requested nodes imply more.
func (c *StepCommand) loadMultiProg() (err error) {
	if !c.opts.Step.MultiProg {
		return nil
	}
	if c.multiProgLines, err = readMultiProgLines(c.args[0]); err != nil || c.opts.HasTaskCount {
		return err
	}
	size := &c.opts.Job.Size
	if named := countNamedTasks(c.multiProgLines); named > 1 {
		c.opts.HasTaskCount = true
		size.Tasks = max(named, max(1, size.MinNodes)*max(1, uint32(size.TasksPerNode)))
	}
	return nil
}

// countNamedTasks returns one more than the highest rank in the lines of a --multi-prog file.
func countNamedTasks(lines []string) (count uint32) {
	for _, line := range lines {
		words := strings.Fields(line)
		if len(words) == 0 || words[0][0] == '#' {
			continue
		}
		for number := range strings.SplitSeq(strings.ReplaceAll(words[0], "-", ","), ",") {
			if n, err := strconv.ParseUint(number, 10, 20); err == nil { // parseRanks rejects invalid ranks
				count = max(count, uint32(n)+1)
			}
		}
	}
	return count
}

// parseRanks parses the ranks of a --multi-prog line, such as "0,2-3", or "*" for all remaining
// ones, and marks them in named.
func parseRanks(text string, tasks uint32, named map[uint32]bool) ([]uint32, error) {
	var out []uint32
	tasks = max(1, tasks)
	if text == "*" {
		for i := range tasks {
			if !named[i] {
				named[i] = true
				out = append(out, i)
			}
		}
		return out, nil
	}
	for part := range strings.SplitSeq(text, ",") {
		from, to, ranged := strings.Cut(part, "-")
		if !ranged {
			to = from
		}
		first, err := strconv.ParseUint(from, 10, 32)
		last, err2 := strconv.ParseUint(to, 10, 32)
		switch {
		case err != nil || err2 != nil:
			return nil, fmt.Errorf("Invalid task range specification (%s)", text)
		case first > last:
			return nil, fmt.Errorf("Invalid task range, %s", part)
		case last >= uint64(tasks):
			return nil, fmt.Errorf("Invalid task id, %d >= ntasks", last)
		}
		for i := uint32(first); i <= uint32(last); i++ {
			if named[i] {
				return nil, fmt.Errorf("Duplicate record for task %d", i)
			}
			named[i] = true
			out = append(out, i)
		}
	}
	return out, nil
}
