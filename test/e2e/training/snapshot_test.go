package training

import (
	"fmt"
	"os"
	"os/exec"
	"os/user"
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

// snapshotConfig takes the name of the test's user.
const snapshotConfig = `
[policy]
administrators = [%q]
[[node]]
names = "n[1-2]"
cpus = 2
memory = 1000
`

func TestSubmittedCopy_IsUsedByEveryAttemptTaskAndRerun(t *testing.T) {
	for _, program := range []string{"git", "python3"} {
		if _, err := exec.LookPath(program); err != nil {
			t.Skipf("requires %s", program)
		}
	}
	me, err := user.Current()
	if err != nil {
		t.Fatal(err)
	}
	j := &trainingJob{t: t, dir: t.TempDir()}
	j.write("submit.sh", guideBlock(t, guidePath, "Keep the code fixed", "bash"))
	j.write("train.sh", guideBlock(t, guidePath, "Keep the code fixed", "sh"))
	j.write("python", "#!/bin/sh\nexec python3 \"$@\"\n")
	j.write("cluster.toml", fmt.Sprintf(snapshotConfig, me.Username))
	j.Cluster = cluster.Up(t, "--controllers", "1", "--conf", j.path("cluster.toml"))
	// shell runs a command as the user would, in the repository.
	shell := func(command string) string {
		cmd := exec.Command("sh", "-ec", command)
		cmd.Dir = j.dir
		cmd.Env = append(j.Env(), "GIT_CONFIG_GLOBAL=/dev/null", "PATH="+j.dir+":"+j.Bin+":"+os.Getenv("PATH"))
		var stderr strings.Builder
		cmd.Stderr = &stderr
		out, err := cmd.Output()
		if err != nil {
			t.Fatalf("%s: %v\n%s", command, err, &stderr)
		}
		return strings.TrimSpace(string(out))
	}
	edit := func(version string) {
		j.write("train.py", fmt.Sprintf(versionedTrainer, version))
		j.write("model.py", fmt.Sprintf("VERSION = %q\n", version))
	}
	awaitRuns := func(count int) {
		j.await(fmt.Sprint(count, " runs"), func() bool { return strings.Count(j.read("results.out"), "\n") >= count })
		j.checkEqual("versions", slices.Collect(strings.Lines(j.read("results.out"))), slices.Repeat([]string{"submitted submitted\n"}, count))
	}

	// At submission, train.py has an uncommitted edit, model.py is untracked, and old.py has been deleted.
	edit("committed")
	j.write(".gitignore", "*.out\nhold\n")
	j.write("old.py", "")
	shell("git init -q; git add .gitignore train.py old.py; git -c user.name=test -c user.email=test@localhost commit -qm first; rm old.py")
	edit("submitted")
	j.write("hold", "")
	status := shell("git status --porcelain")
	j.id = shell("bash submit.sh --parsable --hold --array=0-1 train.sh")
	if got := shell("git status --porcelain"); got != status {
		t.Errorf("git status has changed from %q to %q", status, got)
	}
	if got := shell("find .snapshots -name hold"); got != "" {
		t.Errorf("an ignored file was copied to %s", got)
	}

	edit("queued")
	j.command("scontrol", "release", j.id)
	awaitRuns(2)

	edit("running")
	j.command("scontrol", "requeue", j.id+"_0")
	j.command("scontrol", "update", "job="+j.id+"_0", "StartTime=now")
	awaitRuns(3)
	j.remove("hold")
	j.awaitEnd()

	edit("finished")
	j.command("scontrol", "release", j.command("muster", "rerun", "--parsable", j.id)) // --hold is repeated too
	awaitRuns(5)
}
