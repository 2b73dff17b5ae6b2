package filewatch

import (
	"encoding/json"
	"io"
	"os"
	"path/filepath"
	"testing"
	"time"
)

func TestServe(t *testing.T) {
	const old = "from the previous attempt\n"
	for _, tt := range []struct {
		name   string
		file   File
		before string // "" if the file is missing
		after  string // "" to remove it
		want   Activity
	}{
		{"created", File{}, "", "x", Progressing},
		{"touched", File{}, "x", "x", Progressing},
		{"removed", File{}, "x", "", Idle},
		{"output grows", File{IsOutput: true}, old, old + "step 1", Progressing},
		{"output is touched", File{IsOutput: true}, old, old, Idle},
		{"only messages", File{IsOutput: true}, old, old + "slurmstepd: error: notice\nsrun: retrying\n", Idle},
		{"output before a message", File{IsOutput: true}, old, old + "step 1\nsrun: retrying\n", Progressing},
		{"image pull", File{IsOutput: true}, old, old + "muster-user-helper: pulling image ubuntu\n", Preparing},
		{"same output after truncation", File{IsOutput: true, Truncated: true}, old, old, Progressing},
		{"message after truncation", File{IsOutput: true, Truncated: true}, old, "slurmstepd: error: " + old, Idle},
	} {
		t.Run(tt.name, func(t *testing.T) {
			path := filepath.Join(t.TempDir(), "file\xff")
			tt.file.Path = []byte(path)
			serverIn, requests := io.Pipe()
			answers, serverOut := io.Pipe()
			defer requests.Close()
			go Serve(serverIn, serverOut)
			sample := func() Activity {
				go json.NewEncoder(requests).Encode(Request{Files: []File{tt.file}})
				var answer [1]byte
				if _, err := io.ReadFull(answers, answer[:]); err != nil {
					t.Fatal(err)
				}
				return Activity(answer[0])
			}
			write := func(text string, modified time.Time) {
				os.Remove(path)
				if text == "" {
					return
				}
				if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
					t.Fatal(err)
				}
				os.Chtimes(path, modified, modified)
			}
			write(tt.before, time.Unix(1000, 0))
			if sample() != Idle {
				t.Error("the first sample reported a change")
			}
			write(tt.after, time.Unix(2000, 0))
			if got := sample(); got != tt.want {
				t.Errorf("got activity %c, want %c", got, tt.want)
			}
			if sample() != Idle {
				t.Error("the change was reported twice")
			}
		})
	}
}

func TestClassifyOutput(t *testing.T) {
	const pull = "muster-user-helper: pulling image ubuntu\n"
	for text, want := range map[string]Activity{
		"":                                     Idle,
		"\n":                                   Progressing,
		"step 1":                               Progressing,
		" 3: step 1\n":                         Progressing,
		"3: \n":                                Progressing,
		"using srun: yes\n":                    Progressing,
		" 3: slurmstepd: error: notice\n":      Idle,
		"muster: warning: --profile: EIO\n":    Idle,
		"cpu-bind=MASK - n1, task  0  0\n":     Idle,
		"muster-user-helper: error on n1: x\n": Idle,
		"sbcast: Bytes: 10\n":                  Idle,
		pull:                                   Preparing,
		"12: " + pull:                          Preparing,
		pull + "srun: retrying\n":              Preparing,
		pull + "step 1\n" + pull:               Progressing,
	} {
		if got := ClassifyOutput([]byte(text)); got != want {
			t.Errorf("ClassifyOutput(%q): got activity %c, want %c", text, got, want)
		}
	}
}
