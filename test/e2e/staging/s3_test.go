//go:build full

package staging

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"muster/test/framework/poll"
)

// guideScript returns the job script of the guide that keeps its checkpoints in a bucket.
func guideScript(t *testing.T) string {
	guide, err := os.ReadFile("../../../docs/user/storage.md")
	if err != nil {
		t.Fatal(err)
	}
	_, section, _ := strings.Cut(string(guide), "### Resume from a bucket")
	script := regexp.MustCompile("(?s)```bash\n(.*?)```").FindStringSubmatch(section)
	if script == nil {
		t.Fatal("the guide has no script")
	}
	return script[1]
}

// trainer adds a line to its state in each epoch. It hangs in the third epoch of the first attempt.
const trainer = `#!/bin/sh
[ "$6" = 3 ] && [ -z "$SLURM_RESTART_COUNT" ] && echo hanging && sleep 1000
echo "$6 $SLURMD_NODENAME $(cat $2/shard)" >>$4
`

func TestTrainingResumesFromBucket(t *testing.T) {
	t.Parallel()
	s := newSite(t, "datasets", "runs")
	s.store.put("datasets/corpus/shard", "words")
	writeFile(t, filepath.Join(s.dir, "train"), trainer)
	writeFile(t, filepath.Join(s.dir, "job.sh"), guideScript(t))
	id := s.submit("job.sh", "4")
	poll.UntilWithin(t, 2*time.Minute, "the third epoch", func() bool { return strings.Contains(s.output(id), "hanging") })
	first := strings.TrimSpace(s.MustRun(s.dir, "squeue", "-hj", id, "-o", "%N"))
	other := map[string]string{"n1": "n2", "n2": "n1"}[first]
	s.Kill("node/" + first)
	s.MustRun(s.dir, "scontrol", "update", "NodeName="+first, "State=DRAIN", "Reason=test")
	s.Start("node/" + first)
	s.complete(id)
	want := fmt.Sprintf("1 %[1]s words\n2 %[1]s words\n3 %[2]s words\n4 %[2]s words\n", first, other)
	if got := s.store.rclone("cat", "store:runs/"+id+"/model/state"); got != want {
		t.Errorf("the model is %q, want %q", got, want)
	}

	read := func(source string) (output string, bytes int64) {
		before := s.store.readBytes.Load()
		output = s.complete(s.submit("-w", other, "--stage-in-cached="+source, "--wrap", "cat $MUSTER_SCRATCH/corpus/shard"))
		return output, s.store.readBytes.Load() - before
	}
	if got, bytes := read("s3://datasets/corpus"); got != "words" || bytes != 0 {
		t.Errorf("a second job read %q and downloaded %d bytes, want words from the cache", got, bytes)
	}
	for _, source := range []string{"s3://datasets/corpus", "store:datasets/corpus"} {
		for _, data := range []string{"alpha", "omega"} { // of the same size
			s.store.put("datasets/corpus/shard", data)
			if got, bytes := read(source); got != data || bytes != 5 {
				t.Errorf("%s: a job read %q and downloaded %d bytes, want the changed object", source, got, bytes)
			}
		}
	}
}

func TestBadInputNamesObjectAndCause(t *testing.T) {
	t.Parallel()
	s := newSite(t, "data")
	s.store.put("data/set/object", "x")
	const wrongKey = "another-secret-key"
	wrong := *s
	wrong.Cluster = s.WithEnv("AWS_SECRET_ACCESS_KEY=" + wrongKey)
	for _, c := range []struct {
		site         *site
		option, want string
	}{
		{s, "--stage-in=s3://nobucket/set", `s3://nobucket/set: .*(not found|NoSuchBucket)`},
		{s, "--stage-in=s3://data/typo", `s3://data/typo: there is no object`},
		{s, "--stage-in-cached=s3://data/typo", `s3://data/typo: there is no object`},
		{s, "--stage-in=nostore:data", `no such remote as "nostore"`},
		{&wrong, "--stage-in=s3://data/set", `s3://data/set: .*(403|SignatureDoesNotMatch)`},
		{&wrong, "--stage-out=r:s3://data/out", `not saved.*kept.*copy r to s3://data/out: .*(403|SignatureDoesNotMatch)`},
	} {
		id := c.site.submit("--no-requeue", "--mem=1000", c.option, "--wrap", "echo x >$MUSTER_SCRATCH/r")
		state, comment := s.await(id)
		t.Log(comment)
		for _, text := range []string{comment, s.output(id)} {
			if state != "FAILED" || !regexp.MustCompile(c.want).MatchString(text) || strings.Contains(text, wrongKey) {
				t.Errorf("%s: the job is %s with %q, want FAILED with %s", c.option, state, text, c.want)
			}
		}
	}
}

func TestLinksSurviveButCannotEscape(t *testing.T) {
	t.Parallel()
	s := newSite(t, "data")
	s.Cluster = s.WithEnv("RCLONE_TRANSFERS=1", "RCLONE_EXCLUDE=*")
	s.complete(s.submit("--stage-out=r:s3://data/r", "--wrap", "cd $MUSTER_SCRATCH; mkdir r; echo text >r/file; ln -s file r/link"))
	if got := s.complete(s.submit("--stage-in=s3://data/r", "--wrap", "cd $MUSTER_SCRATCH/r; readlink link; cat link")); got != "file\ntext\n" {
		t.Errorf("the job printed %q, want the link and its file", got)
	}

	victim := t.TempDir()
	s.store.put("data/evil/a.rclonelink", victim)
	s.store.put("data/evil/0", randomData(3<<20))
	s.store.put("data/evil/a/x", "x")
	state, _ := s.await(s.submit("--no-requeue", "--stage-in=s3://data/evil", "--wrap=true"))
	if written, err := os.ReadDir(victim); state != "COMPLETED" || len(written) > 0 || err != nil {
		t.Errorf("the job is %s, and has written %v (%v)", state, written, err)
	}
}

func TestServerDiesDuringTransfer(t *testing.T) {
	t.Parallel()
	s := newSite(t, "runs")
	data := randomData(24 << 20)
	writeFile(t, filepath.Join(s.dir, "data"), data)
	s.Cluster = s.WithEnv("RCLONE_BWLIMIT=2M")
	killDuringTransfer := func(id string) {
		underWay := regexp.MustCompile(`stage-.*MiB of 24.0 MiB \(\d+%\), .*/s, .* left`)
		poll.UntilWithin(t, time.Minute, "progress in muster why", func() bool { return underWay.MatchString(s.MustRun(s.dir, "muster", "why", id)) })
		if commands := commandLines(t); !strings.Contains(commands, "rclone") || strings.Contains(commands, secretKey) {
			t.Errorf("want rclone to run without the secret key in a command line:\n%s", commands)
		}
		s.store.kill()
	}
	const makeResult = "cp data $MUSTER_SCRATCH/result"

	id := s.submit("--stage-out=result:s3://runs/first", "--wrap", makeResult)
	killDuringTransfer(id)
	s.store.start()
	if output := s.complete(id); !strings.Contains(output, "stage-out from n") || s.store.rclone("cat", "store:runs/first/result") != data {
		t.Errorf("the result is damaged, or the output lacks the progress: %s", output)
	}

	id = s.submit("--stage-in=s3://runs/first/result", "--wrap", "cmp data $MUSTER_SCRATCH/result")
	killDuringTransfer(id)
	s.store.start()
	if output := s.complete(id); !strings.Contains(output, "stage-in of s3://runs/first/result") {
		t.Errorf("the output lacks the progress: %s", output)
	}

	id = s.submit("--stage-out=result:s3://runs/second", "--wrap", makeResult)
	killDuringTransfer(id)
	s.MustRun(s.dir, "scancel", id)
	state, comment := s.await(id)
	kept := regexp.MustCompile(`kept there in (\S+) until`).FindStringSubmatch(comment)
	if !strings.HasPrefix(state, "CANCELLED") || kept == nil {
		t.Fatalf("the job is %s: %s", state, comment)
	}
	if got, err := os.ReadFile(filepath.Join(kept[1], "result")); string(got) != data {
		t.Errorf("the kept result has %d bytes (%v)", len(got), err)
	}
}

func commandLines(t *testing.T) string {
	files, err := filepath.Glob("/proc/[0-9]*/cmdline")
	if err != nil {
		t.Fatal(err)
	}
	var all strings.Builder
	for _, file := range files {
		line, _ := os.ReadFile(file) // the process may have exited
		all.Write(append(line, '\n'))
	}
	return all.String()
}

// BenchmarkStaging compares whole jobs that stage 1 GiB in 64 objects with rclone alone.
func BenchmarkStaging(b *testing.B) {
	s := newSite(b, "bench")
	source := b.TempDir()
	data := randomData(16 << 20)
	for i := range 64 {
		writeFile(b, filepath.Join(source, fmt.Sprint(i)), data)
	}
	s.store.rclone("copy", source, "store:bench/set")
	job := func(args ...string) {
		s.MustRun(s.dir, "sbatch", append([]string{"--wait", "--exclusive"}, args...)...)
	}
	for _, c := range []struct {
		name          string
		alone, muster func(dir, prefix string)
	}{
		{"in",
			func(dir, _ string) { s.store.rclone("copy", "store:bench/set", dir) },
			func(_, _ string) { job("--stage-in=s3://bench/set", "--wrap=true") }},
		{"cached",
			func(dir, _ string) { s.store.rclone("copy", "store:bench/set", dir) },
			func(dir, _ string) { job("--stage-in-cached=s3://bench/set@"+filepath.Base(dir), "--wrap=true") }},
		{"out",
			func(_, prefix string) { s.store.rclone("copy", source, "store:"+prefix+"/alone") },
			func(_, prefix string) {
				job("--stage-out=r:s3://"+prefix+"/muster", "--wrap=cp -al "+source+" $MUSTER_SCRATCH/r")
			}},
	} {
		b.Run(c.name, func(b *testing.B) {
			var alone, muster time.Duration
			for b.Loop() {
				dir := b.TempDir()
				prefix := "bench/" + filepath.Base(dir)
				start := time.Now()
				c.alone(dir, prefix)
				alone += time.Since(start)
				os.RemoveAll(dir) // so that the job does not wait for these files to reach the disk
				start = time.Now()
				c.muster(dir, prefix)
				muster += time.Since(start)
			}
			b.ReportMetric(alone.Seconds()/float64(b.N), "rclone-s")
			b.ReportMetric(muster.Seconds()/alone.Seconds(), "ratio")
		})
	}
}

func TestResultsThatDifferAreAllKept(t *testing.T) {
	t.Parallel()
	s := newSite(t, "runs")
	const write = `mkdir $MUSTER_SCRATCH/r; echo same >$MUSTER_SCRATCH/r/same; echo $SLURM_ARRAY_TASK_ID$SLURMD_NODENAME >$MUSTER_SCRATCH/r/metrics`
	id := s.submit("-N2", "--stage-out=r:s3://runs/nodes", "--wrap", "srun sh -c '"+write+"'")
	s.complete(id)
	contents := s.store.rclone("cat", "store:runs/nodes")
	if !strings.Contains(contents, "n1") || !strings.Contains(contents, "n2") || strings.Count(contents, "same") != 1 || !strings.Contains(s.output(id), "both are kept") {
		t.Errorf("the objects hold %q:\n%s\noutput:\n%s", contents, s.store.rclone("lsf", "-R", "store:runs/nodes"), s.output(id))
	}

	s.complete(s.submit("--stage-out=r:s3://runs/nodes", "--wrap", "mkdir $MUSTER_SCRATCH/r; echo new >$MUSTER_SCRATCH/r/same"))
	if got := s.store.rclone("cat", "--include=same*", "store:runs/nodes"); got != "new\n" {
		t.Errorf("a new submission has left %q", got)
	}

	s.MustRun(s.dir, "sbatch", "--wait", "-wn1", "--array=1-3%1", "--stage-out=r:s3://runs/tasks", "--wrap", write)
	got := strings.Fields(s.store.rclone("cat", "store:runs/tasks"))
	slices.Sort(got)
	if want := []string{"1n1", "2n1", "3n1", "same"}; !slices.Equal(got, want) || s.store.rclone("cat", "store:runs/tasks/metrics") != "3n1\n" {
		t.Errorf("the objects hold %q, want %q with the last task's as metrics:\n%s", got, want, s.store.rclone("lsf", "-R", "store:runs/tasks"))
	}
}
