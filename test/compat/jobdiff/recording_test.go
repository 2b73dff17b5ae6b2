package jobdiff

import (
	"bytes"
	"compress/gzip"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

var recordingDir = flag.String("recordings", "testdata", "the directory with Slurm's answers")

// A jobCase is a line in the format that the package comment describes.
type jobCase string

func newCase(kind string, commands []string) jobCase {
	return jobCase(kind + ": " + strings.Join(commands, " ; "))
}

// kind returns the kind of node, a key of threadsPerCore.
func (c jobCase) kind() string {
	kind, _, _ := strings.Cut(string(c), ": ")
	return kind
}

// commands returns the command that creates the job, followed by the steps.
func (c jobCase) commands() []string {
	_, commands, _ := strings.Cut(string(c), ": ")
	return strings.Split(commands, " ; ")
}

// An answer is what a system did with a case. Its keys are jobPart, scriptPart and the results of stepPart.
// A job that did not run has only the first; a job that srun created has no script.
type answer map[string]result

const (
	jobPart    = "job"
	scriptPart = "script"
)

// stepPart names the nth step, counted from 1.
func stepPart(n int) string { return fmt.Sprintf("step %d", n) }

type outcome string

const (
	runs    outcome = "runs"
	refused outcome = "refused"
	pends   outcome = "pends" // a job
	hangs   outcome = "hangs" // a job that started and did not end
	waits   outcome = "waits" // a step
)

// A result summarizes a job, its script or a step without saying which nodes or GPUs it had.
type result struct {
	Outcome outcome `json:"outcome"`
	Error   string  `json:"error,omitempty"` // unless it runs

	// Totals over all nodes. A step's CPUs are rounded up to whole cores.
	CPUs   int `json:"cpus,omitempty"`
	GPUs   int `json:"gpus,omitempty"`
	Memory int `json:"memory,omitempty"` // MB

	// Of the job only.
	Nodes int    `json:"nodes,omitempty"`
	State string `json:"state,omitempty"`

	// Of the script and the steps only.
	Status       int               `json:"status,omitempty"`
	Tasks        int               `json:"tasks,omitempty"`
	TasksPerNode []int             `json:"tasks per node,omitempty"` // descending
	GPUsPerTask  []int             `json:"gpus per task,omitempty"`  // ascending
	Env          map[string]string `json:"env,omitempty"`            // the tasks' common value, or all values in order
}

// A recording is stored as compressed lines of JSON, each an array of a case and its answer.
type recording map[jobCase]answer

func (s site) recordingPath() string { return filepath.Join(*recordingDir, s.name+".jsonl.gz") }

func (r recording) cases() []jobCase { return slices.Sorted(maps.Keys(r)) }

// readRecording returns an empty recording if the file does not exist.
func readRecording(t *testing.T, path string) recording {
	t.Helper()
	r := recording{}
	compressed, err := os.ReadFile(path)
	if errors.Is(err, fs.ErrNotExist) {
		return r
	} else if err != nil {
		t.Fatal(err)
	}
	lines, err := gzip.NewReader(bytes.NewReader(compressed))
	if err != nil {
		t.Fatalf("read %s: %v", path, err)
	}
	decoder := json.NewDecoder(lines)
	decoder.DisallowUnknownFields()
	for {
		var c jobCase
		var a answer
		if err := decoder.Decode(&[]any{&c, &a}); err == io.EOF {
			return r
		} else if err != nil {
			t.Fatalf("read %s: %v", path, err)
		}
		r[c] = a
	}
}

// examples returns the site's cases in testdata/examples.txt.
func (s site) examples(t *testing.T) []jobCase {
	t.Helper()
	text, err := os.ReadFile("testdata/examples.txt")
	if err != nil {
		t.Fatal(err)
	}
	var cases []jobCase
	for line := range strings.Lines(string(text)) {
		name, c, _ := strings.Cut(strings.TrimSpace(line), " ")
		switch {
		case name == s.name:
			cases = append(cases, jobCase(c))
		case name != "" && name != "#" && !slices.ContainsFunc(sites, func(s site) bool { return s.name == name }):
			t.Fatalf("testdata/examples.txt: unknown site %q", name)
		}
	}
	return cases
}
