package steps

import (
	"bytes"
	"strings"
	"testing"

	"muster/api"
	"muster/slurm/opt"
)

// As in Slurm 26.05.3, srun prints whole lines, the remainder when a task exits, and overlong
// lines early. With -u it prints output as it arrives.
func TestHandleOutput_KeepsLinesWhole(t *testing.T) {
	long := strings.Repeat("x", maxPartialLine)
	for _, c := range []struct {
		name     string
		stepOpts opt.StepOptions
		pieces   []string // each starts with its task's rank; a rank alone means EOF
		want     string
	}{
		{"whole lines", opt.StepOptions{}, []string{"0a", "1b", "0c\nd", "1e\n"}, "ac\nbe\n"},
		{"remainder at EOF", opt.StepOptions{}, []string{"0a\nb", "1c", "0", "1"}, "a\nbc"},
		{"a long line", opt.StepOptions{}, []string{"0" + long, "1a\n"}, long + "a\n"},
		{"unbuffered", opt.StepOptions{Unbuffered: true}, []string{"0a", "1b", "0c\n"}, "abc\n"},
		{"unbuffered with labels", opt.StepOptions{Label: true, Unbuffered: true}, []string{"010%\r", "1b\nc", "0\n", "1"}, "0: 10%\r\n1: b\n1: c\n0: \n"},
		{"with labels", opt.StepOptions{Label: true}, []string{"0a", "1b\n", "0c\n"}, "1: b\n0: ac\n"},
	} {
		var out bytes.Buffer
		s := &stepRunner{cmd: &StepCommand{opts: &opt.Options{Step: c.stepOpts}}, start: &api.StepStart{}, stdout: &out, stderr: &out,
			taskFilter: [2]int64{-1, -1}, partial: map[streamKey][]byte{}, received: map[streamKey]uint64{}, labelWidth: 1}
		for _, p := range c.pieces {
			task := uint32(p[0] - '0')
			if len(p) == 1 {
				s.handleOutput(&api.Output{Task: task, EOF: true})
			} else {
				s.handleOutput(&api.Output{Task: task, Data: []byte(p[1:])})
			}
		}
		if out.String() != c.want {
			t.Errorf("%s: got %q, want %q", c.name, out.String(), c.want)
		}
	}
}
