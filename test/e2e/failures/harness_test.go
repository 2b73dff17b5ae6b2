package failures

import (
	"encoding/json"
	"fmt"
	"io"
	"os"
	"os/user"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	v1 "muster/api/v1"
	"muster/test/framework/cluster"
	"muster/test/framework/poll"
)

// clusterConfig takes further keys of [policy].
const clusterConfig = `
[[node]]
names = "n[1-2]"
cpus = 16
memory = 16000

[[failure_signature]]
name = "license_server_down"
pattern = "License checkout failed"
advice = "Wait for the license server."

[policy]
def_mem_per_cpu = 1000
administrators = [%q]
%s
`

// site is a cluster with a directory that has the programs in testdata.
type site struct {
	*cluster.Cluster
	dir  string
	user string
}

func newSite(t *testing.T, dir, policy string) *site {
	s := &site{dir: dir, user: cluster.OrdinaryUser(t)}
	if err := os.CopyFS(s.dir, os.DirFS("testdata")); err != nil {
		t.Fatal(err)
	}
	me, err := user.Current()
	if err != nil {
		t.Fatal(err)
	}
	s.write(t, "cluster.toml", fmt.Sprintf(clusterConfig, me.Username, policy))
	s.Cluster = cluster.Up(t, "--controllers", "1", "--conf", filepath.Join(s.dir, "cluster.toml"))
	return s
}

func (s *site) write(t *testing.T, name, text string) {
	t.Helper()
	if err := os.WriteFile(filepath.Join(s.dir, name), []byte(text), 0o755); err != nil {
		t.Fatal(err)
	}
}

func (s *site) run(t *testing.T, name string, args ...string) string {
	t.Helper()
	return s.RunAs(t, s.user, s.dir, name, args...)
}

// submit submits a bash script, and returns the job's ID.
func (s *site) submit(t *testing.T, options, script string) string {
	t.Helper()
	name := strings.NewReplacer("/", "-", " ", "-").Replace(t.Name()) + ".sh"
	s.write(t, name, "#!/bin/bash\nexport PATH="+s.Bin+":/usr/bin:/bin LC_ALL=C\n"+script+"\n")
	return s.run(t, "sbatch", append(strings.Fields(options), "--parsable", name)...)
}

// explainEnd waits for the end of a job, and returns its explanation.
func (s *site) explainEnd(t *testing.T, id string) *v1.JobWhy {
	t.Helper()
	if !poll.Happens(4*time.Minute, func() bool { return s.run(t, "squeue", "-h", "-j", id) == "" }) {
		t.Fatalf("the job has not ended:\n%s", s.run(t, "muster", "why", id))
	}
	return decode(t, s.run(t, "muster", "why", "--json", id))
}

func decode(t *testing.T, document string) *v1.JobWhy {
	t.Helper()
	why := new(v1.JobWhy)
	if err := json.Unmarshal([]byte(document), why); err != nil {
		t.Fatalf("%v:\n%s", err, document)
	}
	return why
}

// kind is a way in which a job fails.
type kind struct {
	name    string
	options string // of sbatch
	script  string
	cause   string
	culprit string // the process and node that the sentence must name, if any
	text    string // must be part of the explanation
	// isDoubtful is set if the evidence cannot prove the cause, so that the explanation must not claim it.
	isDoubtful bool
}

// lostMPIMessage matches what the mpirun of Open MPI 4.1 occasionally prints instead of a rank's message. The
// evidence for the cause is then missing.
var lostMPIMessage = regexp.MustCompile(`ORTE_ERROR_LOG: .*show_help\.c`)

// readOutput returns the first megabyte of a job's output, or nothing if it has no file. One job's file has 10 GB.
func (s *site) readOutput(id string) []byte {
	f, err := os.Open(filepath.Join(s.dir, "slurm-"+id+".out"))
	if err != nil {
		return nil
	}
	defer f.Close()
	output, _ := io.ReadAll(io.LimitReader(f, 1<<20))
	return output
}

// check runs a job of each kind, at most width at a time.
func (s *site) check(t *testing.T, width int, kinds []kind) {
	for start := 0; start < len(kinds); start += width {
		batch := kinds[start:min(start+width, len(kinds))]
		ids := make([]string, len(batch))
		for i, k := range batch {
			ids[i] = s.submit(t, k.options, k.script) // sbatch copies the script, so its file is reused
		}
		for i, k := range batch {
			t.Run(k.name, func(t *testing.T) {
				why := s.explainEnd(t, ids[i])
				for try := 0; try < 3 && lostMPIMessage.Match(s.readOutput(ids[i])); try++ {
					ids[i] = s.submit(t, k.options, k.script)
					why = s.explainEnd(t, ids[i])
				}
				isRight := why.Cause == k.cause && strings.Contains(why.Sentence, k.culprit) && strings.Contains(why.Text, k.text)
				if !isRight || k.isDoubtful && !why.Likely {
					output := s.readOutput(ids[i])
					t.Fatalf("want cause %s (doubtful: %t) of %q, with %q; got %s:\n%s\noutput:\n%s",
						k.cause, k.isDoubtful, k.culprit, k.text, why.Cause, why.Text, output[max(len(output)-6000, 0):])
				}
				t.Log(why.Text)
			})
		}
	}
}
