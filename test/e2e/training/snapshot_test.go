package training

import (
	"fmt"
	"os"
	"os/exec"
	"slices"
	"strings"
	"testing"

	"muster/test/framework/cluster"
)

// versionedTrainer takes its version. It records the versions that it runs, and waits while the file "hold" exists.
const versionedTrainer = `import os, time
import model
with open("results.out", "a") as file:
    file.write(f"%s {model.VERSION}\n")
while os.path.exists("hold"):
    time.sleep(0.1)
`

const snapshotConfig = `
[[node]]
names = "n[1-2]"
cpus = 2
memory = 1000
`

// snapshotProject is a Git repository on a cluster of its own.
type snapshotProject struct {
	*trainingJob
	home string
}

func newSnapshotProject(t *testing.T) *snapshotProject {
	for _, program := range []string{"git", "python3"} {
		if _, err := exec.LookPath(program); err != nil {
			t.Skipf("requires %s", program)
		}
	}
	if _, err := os.Stat("/dev/fuse"); err != nil || os.Getuid() != 0 {
		t.Skip("requires root and /dev/fuse")
	}
	p := &snapshotProject{&trainingJob{t: t, dir: t.TempDir()}, t.TempDir()}
	p.write("train.sh", "#!/bin/sh\nsrun python3 train.py\n")
	p.write("cluster.toml", snapshotConfig)
	p.Cluster = cluster.Up(t, "--controllers", "1", "--conf", p.path("cluster.toml"))
	p.Cluster = p.WithEnv("HOME="+p.home, "PATH="+p.Bin+":"+os.Getenv("PATH"))
	p.edit("committed")
	p.write(".gitignore", "*.out\nhold\n__pycache__\n")
	p.write("old.py", "")
	p.shell("git init -q; git add .gitignore train.* old.py; git -c user.name=test -c user.email=test@localhost commit -qm first; rm old.py")
	p.edit("submitted") // train.py has an uncommitted edit, model.py is untracked, and old.py has been deleted
	return p
}

// shell runs a command as the user would, in the repository.
func (p *snapshotProject) shell(command string) string {
	p.t.Helper()
	return p.command("/bin/sh", "-ec", command)
}

// expect runs a command, which may fail, and checks what it prints.
func (p *snapshotProject) expect(command string, parts ...string) {
	p.t.Helper()
	out := p.shell("{ " + command + "; } 2>&1 || echo failed")
	for _, part := range parts {
		if !strings.Contains(out, part) {
			p.t.Errorf("%s does not print %q:\n%s", command, part, out)
		}
	}
}

func (p *snapshotProject) edit(version string) {
	p.write("train.py", fmt.Sprintf(versionedTrainer, version))
	p.write("model.py", fmt.Sprintf("VERSION = %q\n", version))
}

// awaitRuns waits for further runs of the trainer, and checks their version.
func (p *snapshotProject) awaitRuns(count int, version string) {
	p.t.Helper()
	p.await(fmt.Sprint(count, " runs"), func() bool { return strings.Count(p.read("results.out"), "\n") >= count })
	p.checkEqual("versions", slices.Collect(strings.Lines(p.read("results.out"))), slices.Repeat([]string{version + " " + version + "\n"}, count))
	p.remove("results.out")
}

func TestSnapshot_IsUsedByEveryAttemptTaskAndRerun(t *testing.T) {
	p := newSnapshotProject(t)
	p.write("hold", "")
	status, commit := p.shell("git status --porcelain"), p.shell("git rev-parse HEAD")
	p.id = p.shell("sbatch --snapshot --parsable --hold --array=0-1 train.sh")
	if got := p.shell("git status --porcelain"); got != status {
		t.Errorf("git status has changed from %q to %q", status, got)
	}
	p.expect("scontrol show job "+p.id, "Commit="+commit+" CommitEdited=1", "SnapshotDir="+p.dir)
	p.expect("muster why "+p.id, "commit "+commit[:7]+" with edits")
	p.expect("muster diff", "nothing has changed")

	p.edit("queued")
	p.command("scontrol", "release", p.id)
	p.awaitRuns(2, "submitted")

	p.edit("running")
	p.command("scontrol", "requeue", p.id+"_0")
	p.command("scontrol", "update", "job="+p.id+"_0", "StartTime=now")
	p.awaitRuns(1, "submitted")
	p.remove("hold")
	p.awaitEnd()

	p.edit("finished")
	p.write("new.py", "added = True\n")
	p.expect("muster diff --brief "+p.id, "3 files have changed", "modified: model.py\nadded: new.py\nmodified: train.py")
	p.expect("muster diff --json "+p.id, `"new.py"`, `"added"`, commit)
	p.expect("muster diff "+p.id, "--- a/model.py\n+++ b/model.py\n", "-VERSION = \"submitted\"\n+VERSION = \"finished\"\n", "+added = True")
	p.expect("muster why "+p.id, "commit "+commit[:7]+" with edits")
	rerun := "muster rerun --parsable " + p.id // --hold is repeated too
	p.shell("scontrol release $(" + rerun + ")")
	p.awaitRuns(2, "submitted")

	again := p.shell(rerun + " -- --snapshot")
	live := p.shell(rerun + " -- --no-snapshot")
	p.edit("later")
	p.command("scontrol", "release", again)
	p.awaitRuns(2, "finished")
	p.command("scontrol", "release", live)
	p.awaitRuns(2, "later")
	p.expect("muster diff "+live, "has no snapshot", "failed")
}

func TestSnapshot_OfADeletedStoreIsReplacedByTodaysCode(t *testing.T) {
	p := newSnapshotProject(t)
	id := p.shell("sbatch --snapshot --parsable --hold train.sh")
	p.edit("today")
	p.shell("rm -r ~/.local/share/muster/snapshots; scontrol release " + id + "; muster wait " + id + " || :")
	step := "muster rerun " + id + " -- --snapshot"
	p.expect("muster why "+id, step+"\n")
	gone := " with edits) is no longer in " + p.home
	p.expect("muster rerun "+id, gone, step+"\nfailed")
	p.expect("muster diff "+id, gone, "failed")
	p.expect("{ muster rerun "+id+"; muster diff "+id+"; } 2>&1 | grep -c '30 days'", "0\n")
	p.shell("scontrol release $(" + step + " | cut -d' ' -f4)")
	p.awaitRuns(1, "today")
}

func TestSnapshot_OfAMovedProjectRunsAgainThroughALinkOrInItsNewPlace(t *testing.T) {
	p := newSnapshotProject(t)
	// expectRun checks the version that a job finds in its submit directory, and the root of its snapshot.
	expectRun := func(rerun, version, root string) {
		t.Helper()
		id := p.shell("muster rerun --parsable " + rerun + " 2>/dev/null")
		p.shell("muster wait " + id)
		p.expect("muster logs "+id+"; scontrol show job "+id, "version="+version, "SnapshotDir="+p.home+root+"\n")
	}
	for _, setup := range []string{"git init -q; mkdir sub; cd sub", "true"} {
		p.shell("cd; rm -rf old new results; mkdir old results")
		id := p.shell("cd ~/old; " + setup + `; echo version=submitted >v.py; sbatch -Q -W --snapshot --parsable --wrap='cat $SLURM_SUBMIT_DIR/v.py' >/dev/null
			echo version=today >v.py; sacct -nXP -o JobID | sort -n | tail -1`)
		expectRun(id+" -- --snapshot --chdir ~/results", "today", "/old")

		workDir := p.shell("mv ~/old ~/new; dirname $(find ~/new -name v.py)")
		gone := "no longer at " + p.home + "/old; move the folder back, or put a symbolic link"
		for _, options := range []string{"", " -- --chdir ~/new", " -- --snapshot", " -- --snapshot --chdir ."} {
			p.expect("cd ~/new; muster rerun "+id+options, gone, "muster rerun "+id+" -- --snapshot --chdir DIR", "failed")
		}
		p.expect("muster diff "+id, gone, "failed")
		expectRun(id+" -- --snapshot --chdir "+workDir, "today", "/new")

		p.shell("ln -s new ~/old")
		expectRun(id, "submitted", "/old")
		p.expect("muster diff --brief "+id, "v.py")
	}
}

func TestDiffAndRerun_NameAJobThatWasNotFound(t *testing.T) {
	p := newSnapshotProject(t)
	for _, command := range []string{"muster diff", "muster rerun"} {
		p.expect(command+" 999", "muster: job 999 was not found; sacct lists your jobs\nfailed")
		p.expect(command+" --json 999", `"code": "not_found"`)
	}
}

func TestSnapshot_PassesToTheJobsThatAJobSubmits(t *testing.T) {
	p := newSnapshotProject(t)
	for child, want := range map[string]string{
		"sbatch train.sh":            "submitted",
		"sbatch --snapshot train.sh": "submitted",
		`srun --export=NONE $(command -v sbatch) --export=ALL --wrap="$(command -v python3) train.py"`: "submitted",
		`sbatch --wrap="sbatch train.sh"`:               "submitted",
		"sbatch --no-snapshot train.sh":                 "queued",
		`sbatch --no-snapshot --wrap="sbatch train.sh"`: "queued",
	} {
		p.edit("submitted")
		id := p.command("sbatch", "--snapshot", "--parsable", "--hold", "--wrap", child)
		p.edit("queued")
		p.command("scontrol", "release", id)
		p.awaitRuns(1, want)
	}
}

func TestSnapshot_IsDescribedOrRefusedAtSubmission(t *testing.T) {
	p := newSnapshotProject(t)
	p.expect("mkdir sub; truncate -s 2G set.tar; touch notes.txt; cd sub; sbatch --snapshot -H ../train.sh",
		" of "+p.dir+": 5 files, commit ", "warning: Files that are larger than 10 MB", "set.tar", "notes.txt", "Submitted")
	p.expect("cd; SBATCH_SNAPSHOT=1 sbatch -H "+p.path("train.sh"), " of "+p.dir+": ", "Submitted")
	p.expect("cd; sbatch --snapshot --wrap=true", "home directory", "--no-snapshot", "failed")
	p.expect("sbatch --snapshot=always train.sh", "--snapshot=nobind", "failed")
	p.expect("srun --snapshot sh -c 'cat model.py; echo ${MUSTER_SNAPSHOT:+inherited}'", "Snapshot ", `"submitted"`, "inherited")
	p.expect("salloc -Q srun --snapshot true", "a step runs the code of its job", "failed")
}

func TestSnapshot_OutlastsCleaningWhileItsJobWaits(t *testing.T) {
	p := newSnapshotProject(t)
	waiting := p.shell("sbatch --snapshot --parsable --hold train.sh")
	p.edit("never submitted")
	p.shell("sbatch --snapshot --test-only train.sh")
	p.edit("today")
	for range 2 {
		p.shell("find ~/.local/share/muster -exec touch -d '31 days ago' {} +; sbatch --snapshot --hold train.sh")
	}
	p.expect("grep -r 'never submitted' ~/.local/share/muster || echo no copy is left", "no copy is left")
	p.command("scontrol", "release", waiting)
	p.awaitRuns(1, "submitted")
}
