package codeview

import (
	"strings"
	"testing"

	"muster/noded/data/codeview"
)

func TestCheckOnAllNodes(t *testing.T) {
	c := startCluster(t, 3)
	for _, test := range []struct {
		name string
		run  func(*project)
	}{
		{"another node cannot read the store", testStoreHiddenOnOneNode},
		{"only root can read the store", testCheckAsUser},
		{"noded restarts during and after the check", testRestartAroundCheck},
		{"a replacement cannot read the store", testStoreHiddenOnReplacement}, // last, because a node stays down
	} {
		t.Run(test.name, func(t *testing.T) {
			p := newProject(t, c)
			t.Cleanup(func() { c.MustRun("/", "scancel", "-u", p.user) })
			test.run(p)
			p.expect("sinfo -h -t drain -o %N", "")
		})
	}
}

// hideStore restarts a node's daemon in a mount namespace in which the user's store is empty.
func (p *project) hideStore(node string) {
	p.run("mkdir -p ~/.local")
	p.Kill("noded/" + node)
	const start = `mount -t tmpfs none "$1/../.local" && muster dev start --dir "$0" noded/$2`
	p.RunAs(p.t, "root", "/", "/usr/bin/unshare", "--mount", "sh", "-c", start, p.Dir, p.dir, node)
}

// isChecking reports whether a node's daemon has a helper that checks a snapshot.
func (p *project) isChecking(node string) bool {
	return len(helpers(p.PID(node), codeview.CheckCommand)) > 0
}

func testStoreHiddenOnOneNode(p *project) {
	p.hideStore("n2")
	const reason = "on node n2, cannot read snapshot"
	for _, option := range []string{"--comment=plain", "--stage-in=" + p.dir + "/data"} {
		p.expectEnd(p.submit("touch started.flag", "-w", "n[1-2]", option), "snapshot_unavailable", reason)
		p.expect("test ! -e started.flag; grep -c 'error: "+reason+"' job.out; rm job.out", "1")
	}
	p.expect("srun --snapshot --mem=100M -J refused -w 'n[1-2]' touch started.flag 2>srun.out || echo failed; test ! -e started.flag", "failed")
	p.expectEnd(p.run("squeue -h -t all -n refused -o %i"), "snapshot_unavailable", reason)
	p.expect("grep -o '"+reason+"' srun.out || cat srun.out", reason)
	p.expect("srun --snapshot --immediate --mem=100M -w n1,n3 cat config.yaml 2>&1 | grep -v Snapshot", "old old")
}

func testCheckAsUser(p *project) {
	id := p.submit("touch started.flag", "-N2", "--hold")
	p.run("chmod 0 ~/.local; scontrol release " + id)
	p.expectEnd(id, "snapshot_unavailable", "permission denied")
	p.expect("test ! -e started.flag; grep -c 'on node n., cannot read snapshot' job.out", "1")
}

func testRestartAroundCheck(p *project) {
	restart := func(between string) {
		p.Kill("noded/n1")
		p.Kill("noded/n2")
		p.run(between)
		p.Start("noded/n1")
		p.Start("noded/n2")
	}
	id := p.submit(`echo script >>runs.txt; srun sh -c 'touch $SLURMD_NODENAME.flag; `+gate+`cat config.yaml'; srun true`, "-w", "n[1-2]", "--hold")
	list := p.run("find ~/.local -type f -path '*/lists/*'")
	p.run(`mv "$1" ~/list; mkfifo "$1"; scontrol release `+id, list) // the checks block
	p.await("the checks", func() bool { return p.isChecking("n1") && p.isChecking("n2") })
	p.expect("squeue -h -o %T -j "+id, "CONFIGURING")
	if why := p.run("muster why " + id); !strings.Contains(why, "has waited for its launch on n[1-2]") {
		p.t.Errorf("muster why says: %s", why)
	}
	restart(": <>" + list + "; mv -f ~/list " + list)
	p.awaitFile("n1.flag")
	p.awaitFile("n2.flag")
	restart(":")
	p.run("touch go.flag")
	p.expectEnd(id, "completed", "")
	p.expect("cat runs.txt; grep -v -e ^slurmstepd -e ^srun job.out", "script old old")
}

func testStoreHiddenOnReplacement(p *project) {
	p.hideStore("n3")
	id := p.submit("echo script >>runs.txt; sync runs.txt\n"+gate, "-N2", "--on-node-fail=restart-job")
	p.awaitFile("started.flag")
	p.expect("squeue -h -o %N -j "+id, "n[1-2]")
	p.MustRun("/", "scontrol", "update", "nodename=n2", "state=down", "reason=test")
	const reason = "on node n3, cannot read snapshot"
	p.expectEnd(id, "snapshot_unavailable", reason)
	p.expect("cat runs.txt; grep -c 'error: "+reason+"' job.out", "script 1")
}
