package steps

import (
	"bytes"
	"strings"
	"testing"

	"muster/api"
	"muster/api/slurm/opt"
)

// TestLinesOfTasksStayWhole: srun shows whole lines, what is left when a task ends, and long
// lines before their end; with -u all as it comes, as Slurm 26.05.3 does.
func TestLinesOfTasksStayWhole(t *testing.T) {
	long := strings.Repeat("x", mostUnended)
	for _, c := range []struct {
		name   string
		run    opt.StepOptions
		pieces []string // those of task 0 begin with 0, those of task 1 with 1; alone it is the task's end
		want   string
	}{
		{"by lines", opt.StepOptions{}, []string{"0a", "1b", "0c\nd", "1e\n"}, "ac\nbe\n"},
		{"the rest at the end", opt.StepOptions{}, []string{"0a\nb", "1c", "0", "1"}, "a\nbc"},
		{"a long line", opt.StepOptions{}, []string{"0" + long, "1a\n"}, long + "a\n"},
		{"at once", opt.StepOptions{Unbuffered: true}, []string{"0a", "1b", "0c\n"}, "abc\n"},
		{"with labels", opt.StepOptions{Label: true}, []string{"0a", "1b\n", "0c\n"}, "1: b\n0: ac\n"},
	} {
		var out bytes.Buffer
		s := &stepIO{c: &StepCommand{o: &opt.Options{Step: c.run}}, start: &api.StepStart{}, out: &out, err: &out,
			only: [2]int64{-1, -1}, parts: map[partKey][]byte{}, had: map[partKey]uint64{}, width: 1}
		for _, p := range c.pieces {
			task := uint32(p[0] - '0')
			if len(p) == 1 {
				s.write(&api.Output{Task: task, EOF: true})
			} else {
				s.write(&api.Output{Task: task, Data: []byte(p[1:])})
			}
		}
		if out.String() != c.want {
			t.Errorf("%s: got %q, want %q", c.name, out.String(), c.want)
		}
	}
}
