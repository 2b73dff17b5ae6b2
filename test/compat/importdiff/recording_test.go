package importdiff

import (
	"compress/gzip"
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"testing"
)

const recordingFile = "testdata/slurm-26.05.json.gz"

// output holds scontrol's description of a cluster. Nodes and partitions take one line each.
type output struct {
	Digest     string // of the site's files; set only in the recording
	Config     string
	Nodes      string
	Partitions string
}

func (s site) digest() string {
	return fmt.Sprintf("%.6x", sha256.Sum256(fmt.Append(nil, s.files))) // fmt sorts maps
}

// write stores the site's files in a new directory and returns the path of slurm.conf.
func (s site) write(t *testing.T) string {
	t.Helper()
	dir := t.TempDir()
	for name, text := range s.files {
		path := filepath.Join(dir, name)
		if err := os.MkdirAll(filepath.Dir(path), 0o700); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	return filepath.Join(dir, "slurm.conf")
}

// readRecording returns Slurm's output for each seed.
func readRecording(t *testing.T) []output {
	t.Helper()
	file, err := os.Open(recordingFile)
	if err != nil {
		t.Fatal(err)
	}
	defer file.Close()
	reader, err := gzip.NewReader(file)
	if err != nil {
		t.Fatal(err)
	}
	var outputs []output
	if err := json.NewDecoder(reader).Decode(&outputs); err != nil {
		t.Fatal(err)
	}
	return outputs
}
