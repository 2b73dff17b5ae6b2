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

// writeLog records each write separately.
type writeLog []string

func (l *writeLog) Write(b []byte) (int, error) {
	*l = append(*l, string(b))
	return len(b), nil
}

func TestHandleOutput_LabeledLinesShareAtomicWrites(t *testing.T) {
	const lines = 10000
	var writes writeLog
	s := &stepRunner{cmd: &StepCommand{opts: &opt.Options{Step: opt.StepOptions{Label: true}}}, start: &api.StepStart{}, stdout: &writes,
		taskFilter: [2]int64{-1, -1}, partial: map[streamKey][]byte{}, labelWidth: 2}
	long := strings.Repeat("x", maxAtomicWrite) + "\n"
	s.handleOutput(&api.Output{Task: 7, Data: []byte("li")})
	s.handleOutput(&api.Output{Task: 7, Data: []byte("ne\n" + long + strings.Repeat("line\n", lines) + "rest")})
	want := " 7: line\n 7: " + long + strings.Repeat(" 7: line\n", lines)
	if got := strings.Join(writes, ""); got != want {
		t.Fatalf("got %d bytes that begin with %.20q, want %d", len(got), got, len(want))
	}
	if limit := len(want)/maxAtomicWrite + 3; len(writes) > limit {
		t.Errorf("%d writes, want at most %d", len(writes), limit)
	}
	for i, w := range writes {
		if !strings.HasSuffix(w, "\n") || len(w) > maxAtomicWrite && strings.Count(w, "\n") > 1 {
			t.Fatalf("write %d has %d bytes and ends with %q; want whole lines that cannot be split", i, len(w), w[len(w)-1])
		}
	}
}
