package released

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"muster/accounting"
	"muster/api"
	"muster/ctld/store/restore"
	"muster/internal/released"
	"muster/internal/version"
	"muster/internal/wire"
	"muster/test/framework/cluster"
	"muster/test/framework/poll"
)

// recordingDir returns the directory for the files that a test records: that of the newest cluster version during make
// freeze, and otherwise a temporary one.
func recordingDir(t *testing.T) string {
	if os.Getenv("MUSTER_FREEZE") == "" {
		if os.Geteuid() != 0 { // make freeze must fail instead
			t.Skip("needs root to take a backup")
		}
		return t.TempDir()
	}
	must(t, released.CheckOpen(root, version.Newest))
	dir, err := filepath.Abs(released.Dir(root, version.Newest))
	must(t, err)
	must(t, os.MkdirAll(dir, 0o755))
	return dir
}

// TestRecord runs a cluster, crashes its daemons and archives their files. With MUSTER_FREEZE set, they become the
// files of the newest cluster version.
func TestRecord(t *testing.T) {
	release := recordingDir(t)
	c := cluster.Up(t, "--controllers=1", "--nodes=1", "--cpus=4", "--mem=1000", "--gres=gpu:2", "--ctld=--snapshot-commands=15")
	run := func(name string, args ...string) string { return c.MustRun(c.Dir, name, args...) }
	submit := func(name, script string, options ...string) {
		run("sbatch", append(options, "--job-name="+name, "--export=NIL", "--mem=50", "--time=10", "--output=/dev/null", "--wrap", script)...)
	}
	run("sacctmgr", "--immediate", "add", "account", "physics", "MaxJobs=5")
	run("scontrol", "create", "reservation", "ReservationName=later", "StartTime=now+30days", "Duration=60", "Users=root", "Nodes=n1")
	submit("array", "true", "--array=1-3", "--wait")
	submit("gpu", "true", "--gpus=1", "--wait")
	submit("held", "true", "--hold", "--comment=kept")
	submit("running", ": > started-1; /bin/sleep 600", "--gpus=1")
	submit("unreported", ": > started-2; until [ -e gate ]; do /bin/sleep 0.05; done; exit 3")
	poll.Until(t, "both scripts have started", func() bool {
		started, _ := filepath.Glob(filepath.Join(c.Dir, "started-*"))
		return len(started) == 2
	})
	node := filepath.Join(c.Dir, "noded", "n1", "data")
	size := func(name string) int64 {
		info, err := os.Stat(filepath.Join(node, name))
		must(t, err)
		return info.Size()
	}
	poll.Until(t, "the finished jobs are in the history", func() bool {
		run("muster", "backup", "--no-certs", "--force", filepath.Join(release, backupFile))
		return countJobRecords(t, filepath.Join(release, backupFile)) == 4
	})

	c.Kill("ctld/1")
	before := size("journal")
	must(t, os.WriteFile(filepath.Join(c.Dir, "gate"), nil, 0o644))
	poll.Until(t, "the node has journaled the end of a job", func() bool { return size("journal") > before })
	c.Kill("noded/n1")
	tar(t, "-czf", filepath.Join(release, controllerArchive), "--sparse", "--numeric-owner", "-C", filepath.Join(c.Dir, "ctld", "c1", "data"), ".")
	tar(t, "-czf", filepath.Join(release, nodeArchive), "--numeric-owner", "-C", node, "journal", "launches")

	contents := listContents(t, release)
	for _, want := range []string{"held PENDING", "running RUNNING", "array COMPLETED", "launch of job"} {
		if !strings.Contains(contents, want) {
			t.Errorf("the files lack %q:\n%s", want, contents)
		}
	}
	must(t, os.WriteFile(filepath.Join(release, contentsFile), []byte(contents), 0o644))
}

// countJobRecords returns the number of jobs in the history of a backup.
func countJobRecords(t *testing.T, path string) (jobs int) {
	backup, err := os.Open(path)
	must(t, err)
	defer backup.Close()
	must(t, restore.Read(t.Context(), backup, func(p *api.BackupPart) error {
		for _, encoded := range p.List {
			var record accounting.Record
			must(t, wire.Decode(encoded.Data, &record)) // not strictly, because other programs may have written it
			if record.Job != nil {
				jobs++
			}
		}
		return nil
	}))
	return jobs
}
