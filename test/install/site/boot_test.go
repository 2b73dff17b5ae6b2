//go:build full

package site

import (
	"fmt"
	"regexp"
	"runtime"
	"testing"
	"time"

	"muster/test/framework/site"
)

// queuedTasks is the size of the array that waits for a node to boot.
const queuedTasks = 20

// runsTwice is a job that only ends once it has been requeued.
const runsTwice = `echo started >>starts; [ "$(wc -l <starts)" = 2 ] || sleep infinity`

// queueWhileOff shuts the only node down, and submits an array whose tasks need the user's home directory.
func queueWhileOff(t *testing.T, s *site.Site) (id string) {
	t.Helper()
	must(t, s.Nodes[0].Shutdown())
	s.Login.Await(t, user, `test -z "$(sinfo -h --responding -t idle -o %N)"`)
	return submit(t, s, fmt.Sprintf("--array 1-%d", queuedTasks), "id -un >>proof")
}

// expectEachRanOnce checks that the tasks of queueWhileOff complete, and that the node did not even try
// to start them too early.
func expectEachRanOnce(t *testing.T, s *site.Site, id string) {
	t.Helper()
	awaitCompleted(t, s, id, queuedTasks)
	expect(t, s, "uniq -c proof", fmt.Sprintf("%d %s", queuedTasks, user))
	expect(t, s, "sacct -nXP --duplicates -j "+id+" -o State | uniq -c", fmt.Sprintf("%d COMPLETED", queuedTasks))
}

// awaitReason waits until sinfo and muster health say that n1 is out of service, and name the cause.
func awaitReason(t *testing.T, s *site.Site, cause string) {
	t.Helper()
	s.Controllers[0].Await(t, "root", "sinfo -hR -o '%N %E' | tee /dev/stderr | grep -i '^n1 .*"+cause+"'")
	s.Controllers[0].Await(t, "root", "muster health | tee /dev/stderr | grep -i 'n1.*"+cause+"'")
}

func jobsWaitForLateMount(t *testing.T, s *site.Site) {
	id := queueWhileOff(t, s)
	must(t, s.Nodes[0].DelayMount(15*time.Second))
	must(t, s.Nodes[0].PowerOn())
	expectEachRanOnce(t, s, id)
}

// systemd does not order remote-fs.target after a mount with nofail.
func jobsWaitForLateNofailMount(t *testing.T, s *site.Site) {
	n1 := s.Nodes[0]
	n1.MustRun(t, "root", "sed -i s/_netdev/_netdev,nofail/ /etc/fstab")
	id := queueWhileOff(t, s)
	must(t, n1.DelayMount(time.Hour))
	must(t, n1.BeginBoot())
	awaitReason(t, s, site.SharedDir)
	must(t, n1.Mount())
	expectEachRanOnce(t, s, id)
}

func jobsWaitForFailedMount(t *testing.T, s *site.Site) {
	n1 := s.Nodes[0]
	id := queueWhileOff(t, s)
	must(t, n1.FailMount())
	must(t, n1.PowerOn())
	awaitReason(t, s, site.SharedDir)
	must(t, n1.Mount())
	expectEachRanOnce(t, s, id)
}

func jobsWaitForStalledProlog(t *testing.T, s *site.Site) {
	n1, c1 := s.Nodes[0], s.Controllers[0]
	const prolog = site.SharedDir + "/prolog"
	s.Login.MustRun(t, "root", "echo '#!/bin/sh' | install /dev/stdin "+prolog)
	c1.MustRun(t, "root", `printf '\n[programs]\nprolog = "`+prolog+`"\n' >>/etc/muster/cluster.toml; muster conf apply /etc/muster/cluster.toml`)
	expect(t, s, "srun --quiet hostname", "n1")

	must(t, n1.StallMount())
	kept, canceled := submit(t, s, "", "true"), submit(t, s, "", "true")
	awaitReason(t, s, "prolog")
	c1.MustRun(t, "root", "scancel "+canceled)
	c1.Await(t, "root", `test -z "$(squeue -h -j `+canceled+`)"`)

	must(t, n1.ReleaseMount())
	awaitCompleted(t, s, kept, 1)
	expect(t, s, "srun --quiet hostname", "n1")
}

func jobsWaitForLateNameService(t *testing.T, s *site.Site) {
	n1 := s.Nodes[0]
	n1.MustRun(t, "root", `mkdir /etc/systemd/system/sssd.service.d && printf '[Service]\nExecStartPre=sleep 10\n' >$_/late.conf`)
	id := queueWhileOff(t, s)
	must(t, n1.PowerOn())
	expectEachRanOnce(t, s, id)
}

func jobsWaitForStoppedNameService(t *testing.T, s *site.Site) {
	n1 := s.Nodes[0]
	n1.MustRun(t, "root", "systemctl disable sssd")
	id := queueWhileOff(t, s)
	must(t, n1.PowerOn())
	awaitReason(t, s, "sss")
	n1.MustRun(t, "root", "systemctl start sssd")
	expectEachRanOnce(t, s, id)
}

func shutdownRequeuesJobAndUnmounts(t *testing.T, s *site.Site) {
	n1 := s.Nodes[0]
	id := submit(t, s, "", runsTwice)
	s.Login.Await(t, user, "test -s starts")
	must(t, n1.Shutdown())
	if console := n1.Console(); !regexp.MustCompile(`Unmounted .*` + site.SharedDir).MatchString(console) {
		t.Errorf("%s was not unmounted cleanly:\n%s", site.SharedDir, console)
	}
	must(t, n1.PowerOn())
	awaitCompleted(t, s, id, 1)
	expect(t, s, "cat starts", "started\nstarted")
}

func disklessNodeRejoinsAfterCrash(t *testing.T, s *site.Site) {
	n1 := s.Nodes[0]
	id := submit(t, s, "", runsTwice)
	s.Login.Await(t, user, "test -s starts")
	must(t, n1.PowerOff())

	// The node must also outlast a network that comes up late.
	must(t, n1.Disconnect())
	must(t, n1.BootDiskless())
	n1.Await(t, "root", "journalctl --unit muster-up | grep c1:6817")
	must(t, n1.Reconnect())
	awaitCompleted(t, s, id, 1)
	expect(t, s, "cat starts", "started\nstarted")
}

func queueSurvivesRebootsAndDirectoryOutage(t *testing.T, s *site.Site) {
	const tasks = 100
	c1 := s.Controllers[0]
	options := fmt.Sprintf("--array 1-%d --mem 100M --cpus-per-task %d", tasks, (runtime.NumCPU()+1)/2)
	id := submit(t, s, options, `sleep 4; echo "$SLURM_ARRAY_TASK_ID $(id -G | wc -w)" >>proof`)
	c1.Await(t, "root", "test $(squeue -h -t running -o %N | sort -u | wc -l) = 3")

	must(t, s.Directory.Stop())
	outage := time.After(time.Minute)
	must(t, s.Directory.FlushCaches())
	for _, n := range s.Nodes {
		must(t, n.DelayMount(15*time.Second))
	}
	must(t, s.Nodes[0].Shutdown())
	must(t, s.Nodes[0].BeginBoot())
	must(t, s.Nodes[1].PowerOff())
	must(t, s.Nodes[1].BeginBoot())
	// This node also loses SSSD's cache, so it cannot know the user until the directory is back.
	must(t, s.Nodes[2].PowerOff())
	must(t, s.Nodes[2].BootDiskless())
	<-outage
	c1.MustRun(t, "root", "squeue -h -t pending | grep .")
	must(t, s.Directory.Start())

	awaitCompleted(t, s, id, tasks)
	expect(t, s, "sort -u proof | cut -d' ' -f2 | uniq -c", fmt.Sprintf("%d 2", tasks)) // each had both groups
	c1.Await(t, "root", "sinfo -h -o '%N %T' | tee /dev/stderr | grep -Fx 'n[1-3] idle'")
	expect(t, s, "srun --quiet --nodes 3 id -un | uniq -c", "3 "+user)
}
