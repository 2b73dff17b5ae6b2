package jobdiff

import (
	"flag"
	"fmt"
	"hash/fnv"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"muster/test/framework/cluster"
)

var match = flag.String("match", "", "run the cases that match this regular expression, and log all their differences")

// Without MUSTER_FULL, one in this many recorded cases runs.
const sampleInterval = 25

func TestJobsMatchSlurm(t *testing.T) {
	if os.Getuid() != 0 {
		t.Skip("needs root to confine jobs to their memory and devices")
	}
	for _, s := range sites {
		t.Run(s.name, func(t *testing.T) {
			t.Parallel()
			slurm := readRecording(t, s.recordingPath())
			cases := selectCases(t, s, slurm)
			if len(cases) == 0 {
				t.Skipf("%s has no case to run", s.recordingPath())
			}
			judge(t, s, slurm, startMuster(t, s).runAll(t, cases))
		})
	}
}

func TestExamplesAreRecorded(t *testing.T) {
	for _, s := range sites {
		recorded := readRecording(t, s.recordingPath())
		if len(recorded) == 0 {
			t.Errorf("%s is missing or empty; see the package comment", s.recordingPath())
		}
		for _, c := range s.examples(t) {
			if recorded[c] == nil {
				t.Errorf("%s lacks %q; see the package comment", s.recordingPath(), c)
			}
		}
	}
}

func selectCases(t *testing.T, s site, slurm recording) []jobCase {
	t.Helper()
	pattern, err := regexp.Compile(*match)
	if err != nil {
		t.Fatalf("-match: %v", err)
	}
	examples := s.examples(t)
	return slices.DeleteFunc(slurm.cases(), func(c jobCase) bool {
		if *match != "" || os.Getenv("MUSTER_FULL") != "" {
			return !pattern.MatchString(string(c))
		}
		return hash(string(c))%sampleInterval != 0 && !slices.Contains(examples, c)
	})
}

func hash(text string) uint64 {
	h := fnv.New64a()
	h.Write([]byte(text))
	return h.Sum64()
}

// startMuster imports a site's configuration and starts a development cluster with it.
func startMuster(t *testing.T, at site) *system {
	t.Helper()
	dir := t.TempDir()
	imported := filepath.Join(dir, "cluster.toml")
	migrate := exec.Command(filepath.Join(cluster.BinDir(t), "muster"), "migrate", "conf", "--zone=UTC", "--output="+imported, at.writeConf(t, dir))
	if report, err := migrate.CombinedOutput(); err != nil {
		t.Fatalf("muster migrate conf: %v\n%s", err, report)
	}
	args := []string{"--conf", imported}
	if at.gpuAffinity {
		args = append(args, "--topology", writeFile(t, filepath.Join(dir, "topology"), gpuTopology))
	}
	c := cluster.Up(t, args...)
	if _, err := os.Stat(filepath.Join(c.Dir, "noded", at.hosts(lanes[0])[0].name, "data", "cgroups")); err != nil {
		t.Skipf("needs cgroups: %v", err)
	}
	s := &system{bin: c.Bin, env: []string{"MUSTER_SOCKET=" + c.Socket()}, devices: filepath.Join(c.Dir, "dev")}
	s.occupy(t, at)
	return s
}

// judge fails the test for each of Muster's answers with a harmful difference that is not accepted.
func judge(t *testing.T, s site, slurm, muster recording) {
	t.Helper()
	var counts [harmful + 1]int
	failed := 0
	for _, c := range muster.cases() {
		both := comparison{s, c, slurm[c], muster[c]}
		worst, fails := same, false
		var report strings.Builder
		for _, d := range compare(both.slurm, both.muster) {
			worst = max(worst, d.grade)
			switch reason := both.acceptance(d); {
			case d.grade == harmful && reason == "":
				fails = true
				fmt.Fprintf(&report, "\n%v", d)
			case *match != "":
				fmt.Fprintf(&report, "\n%v (%v) %s", d, d.grade, reason)
			}
		}
		counts[worst]++
		if fails {
			failed++
			t.Errorf("%s%s", c, &report)
		} else if *match != "" {
			t.Logf("%s%s", c, &report)
		}
	}
	t.Logf("%d cases: %d harmful, %d harmful but accepted, %d other, %d lenient, %d cosmetic, %d same",
		len(muster), failed, counts[harmful]-failed, counts[other], counts[lenient], counts[cosmetic], counts[same])
}
