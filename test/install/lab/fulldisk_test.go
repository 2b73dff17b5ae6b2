package lab

import (
	"fmt"
	"strings"
	"testing"

	"muster/test/framework/hosts"
	"muster/test/framework/lab"
	"muster/test/framework/smalldisk"
)

// startOnSmallDisk returns a lab's only server. Its /tmp and all of Muster's data share a file system of 600 MB.
func startOnSmallDisk(t *testing.T, kind string) *hosts.Host {
	t.Helper()
	dir := t.TempDir()
	smalldisk.Mount(t, kind, dir, 600)
	l := lab.Start(t, lab.Config{Servers: 1, NoCluster: true, WritableMounts: map[string]string{"/disk": dir}})
	l.Servers[0].MustRun(t, "root", `set -e
for dir in /var/lib/muster /etc/muster /tmp; do
	mkdir -p $dir /disk$dir
	cp -aT $dir /disk$dir
	mount --bind /disk$dir $dir
done`)
	if err := l.CreateCluster(); err != nil {
		t.Fatal(err)
	}
	return l.Servers[0]
}

func TestFullDisk_JobsAreListedCanceledAndKept(t *testing.T) {
	t.Parallel()
	for _, kind := range smalldisk.Kinds() {
		t.Run(kind, func(t *testing.T) {
			h := startOnSmallDisk(t, kind)
			h.MustRun(t, "carol", "sbatch -H -J kept -o kept.out --wrap 'echo survived' && for i in $(seq 50); do sbatch -H -J held --wrap true; done")
			// The job keeps taking every block that is freed, in a working directory that the node does not limit.
			h.MustRun(t, "bob", `mkdir /tmp/run && cd /tmp/run && sbatch -J filler -o /dev/null --wrap 'while :; do dd if=/dev/zero bs=4k >>checkpoint; sleep 0.05; done'`)
			h.Await(t, "bob", "[ $(stat -f -c %a /tmp) = 0 ]")

			wantFailure(t, h, "carol", "sbatch --wrap true", "low on disk space")
			h.MustRun(t, "carol", "scancel -n held")
			h.MustRun(t, "root", `sbatch -H -J late -o /root/late.out --wrap "echo survived # $(head -c 30000 /dev/urandom | base64 -w0)"`)
			h.Await(t, "root", "journalctl -u muster-ctld | grep 'no space left'")
			h.MustRun(t, "root", "[ $(systemctl show -P NRestarts muster-ctld) = 0 ]")

			const canceled = "[ $(sacct -nX -j $(seq -s, 2 51) -o state | grep -c CANCELLED) = 50 ]"
			for _, restart := range []string{"kill --kill-whom=main --signal=KILL", "restart"} {
				h.MustRun(t, "root", "systemctl "+restart+" muster-ctld muster-login muster-noded")
				h.Await(t, "carol", canceled)
				wantText(t, h.MustRun(t, "carol", "squeue -ho '%j %T'"), "kept PENDING", "late PENDING", "filler RUNNING")
			}
			h.MustRun(t, "bob", "scancel -n filler")
			h.Await(t, "bob", "sacct -nX --name filler -o state | grep CANCELLED && ! squeue | grep filler")

			h.MustRun(t, "bob", "rm /tmp/run/checkpoint")
			h.Await(t, "carol", "sbatch -o new.out --wrap 'echo resumed'")
			h.MustRun(t, "root", "scontrol release $(squeue -ho %i -n kept,late)")
			h.Await(t, "root", "grep resumed ~carol/new.out && grep survived ~carol/kept.out && grep survived /root/late.out")
			h.Await(t, "root", "grep -rqF new.out /var/lib/muster/ctld/ledger")
			h.MustRun(t, "carol", canceled)
		})
	}
}

func TestSmallDisk_UserWhoTakesTheSpaceIsRefusedFirst(t *testing.T) {
	t.Parallel()
	h := startOnSmallDisk(t, "tmpfs")
	const submit = "{ echo '#!/bin/sh'; head -c 3000000 /dev/urandom | base64; } | sbatch -H"
	out := h.MustRun(t, "bob", fmt.Sprintf("while %s; do :; done", submit))
	wantText(t, out, "share of the controller's disk space")
	if n := strings.Count(out, "Submitted"); n < 10 {
		t.Errorf("only %d scripts of 4 MB fit on a disk of 600 MB", n)
	}
	h.MustRun(t, "carol", submit)
	h.MustRun(t, "bob", "scancel --me && "+submit)

	h.MustRun(t, "bob", fmt.Sprintf("while %s; do scancel --me; done", submit))
	h.MustRun(t, "carol", submit+" && srun true")
}
