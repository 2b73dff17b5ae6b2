//go:build full

package recovery

import (
	"regexp"
	"slices"
	"strings"
	"testing"

	"muster/health"
	"muster/test/framework/poll"
)

// kernelMessages has a message for each check that reads only the kernel's log.
var kernelMessages = map[health.Check]string{
	health.CheckSXid:         "nvidia-nvswitch0: SXid (PCI:0000:05:00.0): 12028, Non-fatal, Link 32 egress non-posted PRIV error",
	health.CheckAMDGPU:       "amdgpu 0000:18:00.0: amdgpu: GPU reset begin!",
	health.CheckNIC:          "mlx5_core 0000:5e:00.0: Port module event: module 0, Cable unplugged",
	health.CheckNFS:          "nfs: server fileserver not responding, timed out",
	health.CheckDisk:         "critical medium error, dev nvme0n1, sector 8 op 0x0:(READ)",
	health.CheckReadOnly:     "EXT4-fs (nvme0n1p1): Remounting filesystem read-only",
	health.CheckSoftLockup:   "watchdog: BUG: soft lockup - CPU#3 stuck for 26s!",
	health.CheckMachineCheck: "{1}[Hardware Error]: event severity: recoverable",
}

// faultOf returns the arguments of muster dev fault for a check. Where there is a choice, the fault is one for which
// Muster does not end the job itself.
func faultOf(check health.Check) []string {
	if message, ok := kernelMessages[check]; ok {
		return []string{"kernel", "--message", message}
	}
	if check == health.CheckXid {
		return []string{"xid", "--code=94"}
	}
	return []string{string(check)}
}

func TestCrashesAreRecovered(t *testing.T) {
	t.Parallel()
	var checks []health.Check
	testedElsewhere := []health.Check{
		health.CheckContainer,  // this job uses no container; see TestNode_ThatCannotStartContainers
		health.CheckGPUMonitor, // simulated GPUs have no driver; see TestBrokenDriver_RequeuesJobsAndSparesRunningOnes
	}
	for _, r := range health.Responses() {
		if r.Lookback > 0 && !slices.Contains(testedElsewhere, r.Check) && !slices.Contains(checks, r.Check) {
			checks = append(checks, r.Check)
		}
	}
	options := []string{"--spare-nodes=1", "--requeue", "--on-node-fail=restart-step", "--on-node-fail=restart-job", "--on-node-fail=continue"}
	turn := 0
	for _, check := range checks {
		for _, when := range []string{"before-detection", "during", "after-clearing"} {
			option := options[turn%len(options)]
			node := []string{"n1", "n2"}[turn%2]
			turn++
			t.Run(string(check)+"/"+when, func(t *testing.T) {
				t.Parallel()
				testCrash(t, check, when, option, node)
			})
		}
	}
}

func testCrash(t *testing.T, check health.Check, when, option, node string) {
	l := newLab(t, 3, 1)
	l.start("train", option)
	l.Fault(node, faultOf(check)...)
	if when != "before-detection" {
		l.awaitCondition(node, check)
	}
	if when == "after-clearing" {
		l.Fault(node, "clear")
		poll.Until(t, "no probe finds the fault", func() bool { return l.Run(t.Context(), l.dir, "", "muster", "health", "clear", node).Code == 0 })
	}
	// If Muster has already ended the program, its next run must not crash.
	if check != health.CheckGPULost && check != health.CheckECC || when == "before-detection" {
		l.write("train/crash", "")
	}
	poll.Until(t, "the job restarts or ends", func() bool { return strings.Count(l.proof("train"), "start") >= 4 || l.hasEnded("train") })
	l.write("train/finish", "")
	records := l.records("train")
	incidents := l.run("muster", "incidents", "--node", node)
	if records[len(records)-1] != "COMPLETED" || !strings.Contains(incidents, "health_check") {
		t.Errorf("with %s and a fault on %s, the records are %v and the incidents:\n%s\n%s", option, node, records, incidents, l.run("muster", "health"))
	}
}

func TestOwnBugFails(t *testing.T) {
	t.Parallel()
	l := newLab(t, 3, 1)
	l.Fault("n2", "ib-down") // over before the job starts
	l.awaitCondition("n2", health.CheckIBDown)
	l.Fault("n2", "clear")
	l.start("train", "--spare-nodes=1")
	l.Fault("n1", "xid", "--code=31")
	l.write("train/crash", "")
	if records := l.records("train"); !slices.Equal(records, []string{"FAILED"}) {
		t.Errorf("the records are %v, want only FAILED", records)
	}
}

// The job keeps a node whose fault has passed, so only srun's restart shows that the job has recovered from the first crash.
func TestOwnBugAfterARestartIsTheOnlyCause(t *testing.T) {
	t.Parallel()
	l := newLab(t, 3, 1)
	l.write("program", strings.Replace(program, "restarted=1", "exit 1", 1))
	l.start("train", "--on-node-fail=restart-step")
	id := l.run("squeue", "-h", "-o", "%i")
	l.Fault("n2", "ib-down")
	l.awaitCondition("n2", health.CheckIBDown)
	l.Fault("n2", "clear")
	poll.Until(t, "no probe finds the fault", func() bool { return l.Run(t.Context(), l.dir, "", "muster", "health", "clear", "n2").Code == 0 })
	l.write("train/crash", "")
	poll.Until(t, "the job ends", func() bool { return l.hasEnded("train") })
	why := l.run("muster", "why", id)
	if !regexp.MustCompile(`^Job \d+ failed: task \d of step 1 `).MatchString(why) || strings.Contains(why, "of step 0") {
		t.Errorf("muster why does not blame the restarted step alone:\n%s", why)
	}
}
