//go:build full

package site

import (
	"encoding/json"
	"fmt"
	"strings"
	"testing"

	v1 "muster/api/v1"
	"muster/test/framework/hosts"
	"muster/test/framework/site"
)

// user exists only in the directory, and has a home directory on the network file system.
const user = "bob"

// Every test has a site of its own, because a site boots in seconds and many faults affect all its
// hosts. They share the packages, which take longer to build.
func TestSite(t *testing.T) {
	hosts.SkipIfUnavailable(t)
	packages := hosts.Packages(t)
	for _, test := range []struct {
		name string
		cfg  site.Config
		run  func(*testing.T, *site.Site)
	}{
		{"QueueSurvivesRebootsAndDirectoryOutage", site.Config{Controllers: 3, Nodes: 3}, queueSurvivesRebootsAndDirectoryOutage},
		{"RemovedMemberLosesGroup", withPartitionFor("physics"), removedMemberLosesGroup},
		{"AccountsFollowTheDirectory", site.Config{Nodes: 1}, accountsFollowTheDirectory},
		{"ModulesLoadWithoutExportedEnvironment", site.Config{Nodes: 1}, modulesLoadWithoutExportedEnvironment},
		{"ManyGroupsInSlowDirectory", withPartitionFor("biology"), manyGroupsInSlowDirectory},
		{"JobsWaitForLateMount", site.Config{Nodes: 1}, jobsWaitForLateMount},
		{"JobsWaitForLateNofailMount", site.Config{Nodes: 1}, jobsWaitForLateNofailMount},
		{"JobsWaitForFailedMount", site.Config{Nodes: 1}, jobsWaitForFailedMount},
		{"JobsWaitForStalledProlog", site.Config{Nodes: 1}, jobsWaitForStalledProlog},
		{"JobsWaitForLateNameService", site.Config{Nodes: 1}, jobsWaitForLateNameService},
		{"JobsWaitForStoppedNameService", site.Config{Nodes: 1}, jobsWaitForStoppedNameService},
		{"ShutdownRequeuesJobAndUnmounts", site.Config{Nodes: 1}, shutdownRequeuesJobAndUnmounts},
		{"RollingUpdateRebootsHosts", withRebootAndTest(), rollingUpdateRebootsHosts},
		{"DisklessNodeRejoinsAfterCrash", site.Config{Nodes: 1}, disklessNodeRejoinsAfterCrash},
		{"JobsRunOnOldKernel", site.Config{Nodes: 1, HostSetup: map[string]string{"n1": oldKernelSetup}}, jobsRunOnOldKernel},
		{"LogoutKeepsFilesOfJob", site.Config{Nodes: 1}, logoutKeepsFilesOfJob},
		{"DoctorFindsSiteProblems", site.Config{Nodes: 1}, doctorFindsSiteProblems},
	} {
		t.Run(test.name, func(t *testing.T) {
			t.Parallel()
			test.cfg.Mounts = map[string]string{hosts.PackageDir: packages}
			test.run(t, site.Start(t, test.cfg))
		})
	}
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// expect runs a script as user on the login host, and compares its trimmed output.
func expect(t *testing.T, s *site.Site, script, want string) {
	t.Helper()
	if got := s.Login.MustRun(t, user, script); got != want {
		t.Errorf("%s\ngot  %q\nwant %q", script, got, want)
	}
}

// submit submits a bash script as user, from the home directory, and returns the job's ID.
func submit(t *testing.T, s *site.Site, options, script string) string {
	t.Helper()
	return s.Login.MustRun(t, user, "sbatch --parsable "+options+" <<'END'\n#!/bin/bash\n"+script+"\nEND")
}

// awaitCompleted waits until a job or array has ended, and checks that its tasks, of which there must be
// count, have all completed. It fails at once if one is held.
func awaitCompleted(t *testing.T, s *site.Site, id string, count int) {
	t.Helper()
	got := s.Controllers[0].MustRun(t, "root", `
while queue=$(squeue -h -j `+id+` -o '%i %T %r') && [[ $queue ]]; do
	if grep -i held <<<"$queue" || ((SECONDS > 240)); then
		squeue; sinfo -R; exit 1
	fi
	sleep 1
done
sacct -nXP -j `+id+` -o State,ExitCode | sort | uniq -c`)
	if want := fmt.Sprintf("%d COMPLETED|0:0", count); got != want {
		t.Fatalf("job %s ended as\n%s\nwant %s", id, got, want)
	}
}

// findings returns the problems that a check of muster doctor finds, as lines of the form
// "warning: n1: PROBLEM".
func findings(t *testing.T, s *site.Site, check string) string {
	t.Helper()
	var report v1.DoctorReport
	out := s.Controllers[0].MustRun(t, "root", "muster doctor --json 2>/dev/null || true")
	if err := json.Unmarshal([]byte(out), &report); err != nil {
		t.Fatalf("muster doctor: %v\n%s", err, out)
	}
	var lines []string
	for _, f := range report.Findings {
		if f.Check == check {
			lines = append(lines, f.Severity+": "+f.Hosts+": "+f.Problem)
		}
	}
	return strings.Join(lines, "\n")
}
