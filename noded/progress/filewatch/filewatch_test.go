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
		name    string
		file    File
		before  string // "" if the file is missing
		after   string // "" to remove it
		changed bool
	}{
		{"created", File{}, "", "x", true},
		{"touched", File{}, "x", "x", true},
		{"removed", File{}, "x", "", false},
		{"output grows", File{IsOutput: true}, old, old + "step 1", true},
		{"output is touched", File{IsOutput: true}, old, old, false},
		{"only messages", File{IsOutput: true}, old, old + "slurmstepd: error: notice\nsrun: retrying\n", false},
		{"output before a message", File{IsOutput: true}, old, old + "step 1\nsrun: retrying\n", true},
		{"same output after truncation", File{IsOutput: true, Truncated: true}, old, old, true},
		{"message after truncation", File{IsOutput: true, Truncated: true}, old, "slurmstepd: error: " + old, false},
	} {
		t.Run(tt.name, func(t *testing.T) {
			path := filepath.Join(t.TempDir(), "file\xff")
			tt.file.Path = []byte(path)
			serverIn, requests := io.Pipe()
			answers, serverOut := io.Pipe()
			defer requests.Close()
			go Serve(serverIn, serverOut)
			sample := func() bool {
				go json.NewEncoder(requests).Encode(Request{Files: []File{tt.file}})
				var answer [1]byte
				if _, err := io.ReadFull(answers, answer[:]); err != nil {
					t.Fatal(err)
				}
				return answer[0] == Changed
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
			if sample() {
				t.Error("the first sample reported a change")
			}
			write(tt.after, time.Unix(2000, 0))
			if got := sample(); got != tt.changed {
				t.Errorf("got changed = %t, want %t", got, tt.changed)
			}
			if sample() {
				t.Error("the change was reported twice")
			}
		})
	}
}
