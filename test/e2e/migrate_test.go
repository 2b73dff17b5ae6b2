package e2e

import (
	"context"
	"fmt"
	"os"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"muster/test/framework/cluster"
	"muster/test/framework/slurmarchive"
)

// exportAt returns an archive in which alice has the given MaxJobs and usage. Deleted associations
// account for another 5,000 of the usage of sci.
func exportAt(t *testing.T, at time.Time, maxJobs string, usage int) string {
	associations := "ID|Account|User|ParentName|Fairshare|QOS|MaxJobs|Comment\n1|root|||1|normal\n2|root|root||1|normal\n" +
		"3|sci||root|1|normal|| a\\nb \n4|sci|Alice B||1|normal|" + maxJobs + "\n5|sci|root||1|normal"
	end := at.Add(-time.Hour).Truncate(24 * time.Hour).Unix()
	history := strings.ReplaceAll("JobID#JobIDRaw#JobName#User#UID#Account#Partition#State#Submit#Start#End#AllocTRES#NodeList#\n"+
		fmt.Sprintf("7#7#a\xff\n8|8|b#Alice B#1234#sci#main#REQUEUED#%d#%[1]d#%d#cpu=2,node=1#n1#\n", end-200, end-100)+
		fmt.Sprintf("7#7#again#Alice B#1234#sci#main#COMPLETED#%d#%[1]d#%d#cpu=2,node=1#n1#\n", end-100, end), "#", "\x1f12\x1e")
	return slurmarchive.Write(t, t.TempDir(), at, history, map[string]string{
		"associations": associations, "limits": associations,
		"accounts":  "Account|Description|Flags|Coordinators\nroot|top\nsci|it's: a\\pb\\n\xff|UsersAreCoords|Alice B,boss,root",
		"users":     "User|DefaultAccount|AdminLevel\nroot|root|Administrator\nAlice B|sci|None\nboss||Operator",
		"qos":       "ID|Name|Priority|MaxWallDurationPerJob|GrpJobs\n1|normal|10|7-00:00:00|",
		"resources": "Name|Server|Count|Cluster|Allowed\nmatlab|flex|10|other|20\nmatlab|flex|10|old|50",
		"events":    "Cluster|NodeName|TimeStart|TimeEnd|TRES\nold||1700000000|Unknown|cpu=1",
		"usage": fmt.Sprintf("Association|Raw|Wall|TRES\n1|%d|0|cpu=N(100)\n3|%[1]d|0|cpu=N(100)\n4|%d|0|cpu=N(60)",
			usage+5000, usage),
	})
}

func TestMigrate_RepeatedImportConverges(t *testing.T) {
	if os.Getuid() != 0 {
		t.Skip("needs root: only root may change accounts in a muster dev cluster")
	}
	t.Parallel()
	c := cluster.Up(t, "--controllers", "1", "--nodes", "1")
	dir := t.TempDir()
	expect := func(code int, want string, command ...string) {
		t.Helper()
		out := c.Run(context.Background(), dir, "", command[0], command[1:]...)
		if out.Code != code || !strings.Contains(out.Stdout+out.Stderr, want) {
			t.Fatalf("%q: got %+v, want exit code %d and %q", command, out, code, want)
		}
	}
	expectUsage := func(want float64) {
		t.Helper()
		line, _, _ := strings.Cut(c.MustRun(dir, "sshare", "-nP", "-A", "sci", "-o", "RawUsage"), "\n")
		if got, err := strconv.ParseFloat(line, 64); err != nil || got < want*0.99 || got > want*1.01 {
			t.Fatalf("sci has the usage %q, want %.0f", line, want)
		}
	}
	now := time.Now()
	first := exportAt(t, now.Add(-time.Minute), "0", 10_000)
	whole, err := os.ReadFile(first)
	if err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(dir+"/cut.zip", whole[:len(whole)-30], 0o600); err != nil {
		t.Fatal(err)
	}
	expect(1, "truncated", "muster", "migrate", "import", "cut.zip")
	expect(1, "account sci: only in Slurm", "muster", "migrate", "verify", first)

	expect(0, "2 jobs imported", "muster", "migrate", "import", first)
	expect(0, "0 jobs imported, 2 already present", "muster", "migrate", "import", first)
	expectUsage(15_000)
	expect(0, "a\xff 8|8|b", "sacct", "-D", "-j", "7", "-P", "-o", "JobName")
	expect(0, `\n8|8|b`, "sacct", "-D", "-j", "7", "--json")
	expect(0, "it's: a|b\n\xff", "sacctmgr", "-P", "show", "account", "sci", "format=description")
	c.MustRun(dir, "sbatch", "--wait", "-A", "sci", "-L", "matlab@flex:5", "--wrap", "sleep 1")
	expect(0, "No differences.", "muster", "migrate", "verify", first)

	later := exportAt(t, now, "", 20_000)
	expect(1, `MaxJobs is "" in Slurm and "0" in Muster`, "muster", "migrate", "verify", later)
	expect(1, "account sci: RawUsage is 25000 in Slurm", "muster", "migrate", "verify", later)
	c.MustRun(dir, "sacctmgr", "-i", "add", "account", "extra")
	expect(0, "1 event imported", "muster", "migrate", "import", "--clean", later)
	expect(0, "No differences.", "muster", "migrate", "verify", later)
	expectUsage(25_000)
	hour := now.Add(-time.Hour).Truncate(time.Hour)
	expect(0, "3600\n", "sreport", "-nP", "-t", "seconds", "cluster", "utilization", "format=reported",
		"start="+hour.Add(-time.Hour).Format("2006-01-02T15:04"), "end="+hour.Format("2006-01-02T15:04"))

	// A script follows the license server. Of 10 licenses, 5 are the cluster's, and 8 are in use elsewhere.
	c.MustRun(dir, "sacctmgr", "-i", "modify", "resource", "matlab", "set", "lastconsumed=8")
	expect(0, "LastConsumed=8 LastDeficit=3", "scontrol", "show", "licenses")
	expect(0, "matlab|10|8|dev|50", "sacctmgr", "-nP", "show", "resource", "withclusters", "format=name,count,lastconsumed,cluster,allowed")
	c.MustRun(dir, "srun", "-L", "matlab@flex:2", "true")
	expect(1, "", "srun", "--immediate=1", "-L", "matlab@flex:3", "true")
	id := strings.TrimSpace(c.MustRun(dir, "sbatch", "--parsable", "-L", "matlab@flex:3", "--wrap", "true"))
	c.MustRun(dir, "sacctmgr", "-i", "modify", "resource", "matlab", "set", "lastconsumed=0")
	c.MustRun(dir, "srun", "--dependency=afterok:"+id, "true")
	c.MustRun(dir, "sacctmgr", "-i", "delete", "resource", "matlab")
	expect(1, "Invalid license", "sbatch", "-L", "matlab@flex", "--wrap", "true")
}

func TestMigrate_OverlappingImportsAddNoDuplicates(t *testing.T) {
	if os.Getuid() != 0 {
		t.Skip("needs root: only root may import into a muster dev cluster")
	}
	t.Parallel()
	c := cluster.Up(t, "--controllers", "1", "--nodes", "1")
	dir := t.TempDir()
	const jobs = 2000
	end := time.Now().Add(-time.Hour).Unix()
	var history strings.Builder
	history.WriteString("JobID|JobIDRaw|User|UID|Account|Partition|State|Submit|Start|End|AllocTRES|NodeList\n")
	for id := 1; id <= jobs; id++ {
		fmt.Fprintf(&history, "%d|%[1]d|root|0|root|main|COMPLETED|%d|%[2]d|%d|cpu=1,node=1|n1\n", id, end-10, end)
	}
	archive := slurmarchive.Write(t, dir, time.Now(), history.String(), nil)
	var imports sync.WaitGroup
	for range 4 {
		imports.Go(func() {
			if out := c.Run(t.Context(), dir, "", "muster", "migrate", "import", archive); out.Code != 0 {
				t.Errorf("import: %+v", out)
			}
		})
	}
	imports.Wait()
	// Slurm clears the start time of an attempt whose node failed during the launch.
	later := strings.ReplaceAll(history.String(), fmt.Sprintf("|%d|%d|", end-10, end), fmt.Sprintf("|None|%d|", end))
	c.MustRun(dir, "muster", "migrate", "import", slurmarchive.Write(t, dir, time.Now(), later, nil))
	if got := strings.Count(c.MustRun(dir, "sacct", "-anDX", "-S", "now-1days", "-E", "now", "-s", "CD", "-o", "JobID"), "\n"); got != jobs {
		t.Errorf("the history has %d records, want %d", got, jobs)
	}
}

func TestMigrate_RenamedReservationReplacesTheOldOne(t *testing.T) {
	if os.Getuid() != 0 {
		t.Skip("needs root: only root may import into a muster dev cluster")
	}
	t.Parallel()
	c := cluster.Up(t, "--controllers", "1", "--nodes", "1")
	dir := t.TempDir()
	start := time.Now().Add(time.Hour).Unix()
	for _, name := range []string{"old", "new"} {
		table := fmt.Sprintf("ReservationName|StartTime|EndTime|Users|Flags\n%s|%d|%d|root|ALL_NODES", name, start, start+60)
		archive := slurmarchive.Write(t, dir, time.Now(), "", map[string]string{"reservations": table})
		c.MustRun(dir, "muster", "migrate", "import", "--clean", archive)
		c.MustRun(dir, "muster", "migrate", "verify", archive)
	}
}

// upForImport starts a cluster, and returns it with a function that checks the exit code and output of
// a command line.
func upForImport(t *testing.T) (*cluster.Cluster, func(code int, want, line string)) {
	if os.Getuid() != 0 {
		t.Skip("needs root: only root may import into a muster dev cluster")
	}
	t.Parallel()
	c := cluster.Up(t, "--controllers", "1", "--nodes", "1")
	dir := t.TempDir()
	return c, func(code int, want, line string) {
		t.Helper()
		words := strings.Fields(line)
		if out := c.Run(t.Context(), dir, "", words[0], words[1:]...); out.Code != code || !strings.Contains(out.Stdout+out.Stderr, want) {
			t.Errorf("%s: got %+v, want exit code %d and %q", line, out, code, want)
		}
	}
}

func TestMigrate_CollidingJobIDsAreReportedAndKeptApart(t *testing.T) {
	c, expect := upForImport(t)
	dir := t.TempDir()
	expect(0, "job 1", "sbatch --wait -J local --wrap true")
	expect(0, "job 2", "sbatch -H -J held --wrap true")
	// Slurm's job 1 was even submitted in the same second.
	submit, err := time.ParseInLocation("2006-01-02T15:04:05", strings.TrimSpace(c.MustRun(dir, "sacct", "-nPX", "-j", "1", "-o", "Submit")), time.Local)
	if err != nil {
		t.Fatal(err)
	}
	history := "JobID|JobIDRaw|JobName|User|UID|Account|Partition|State|Submit|Eligible|Start|End|AllocTRES|NodeList\n"
	for id := 1; id <= 3; id++ {
		history += fmt.Sprintf("%d|%[1]d|slurm%[1]d|root|0|root|main|FAILED|%d|%[2]d|%[2]d|%[2]d|cpu=1,node=1|n1\n", id, submit.Unix())
	}
	archive := slurmarchive.Write(t, dir, time.Now(), history, nil)
	expect(0, "3 jobs imported, 0 already present\nWarning: 2 job IDs", "muster migrate import "+archive)
	expect(0, "2 job IDs were issued by both", "muster migrate verify "+archive)
	for line, want := range map[string]string{"-j 1": "local", "-D -j 1": "local slurm1", "-S now-1hours": "local slurm1 slurm2 slurm3"} {
		names := strings.Fields(c.MustRun(dir, "sacct", strings.Fields("-nPX -o JobName "+line)...))
		if slices.Sort(names); strings.Join(names, " ") != want {
			t.Errorf("sacct %s lists %q, want %s", line, names, want)
		}
	}
}

func TestMigrate_OlderArchiveNeedsForce(t *testing.T) {
	_, expect := upForImport(t)
	older, newer := exportAt(t, time.Now().Add(-time.Minute), "1", 10_000), exportAt(t, time.Now(), "2", 20_000)
	expect(0, "jobs imported", "muster migrate import "+newer)
	expect(1, "--force", "muster migrate import "+older)
	expect(0, "No differences.", "muster migrate verify "+newer)
	expect(0, "jobs imported", "muster migrate import --force "+older)
	expect(0, "No differences.", "muster migrate verify "+older)
}

func TestMigrate_MixedCaseNamesCanBeChanged(t *testing.T) {
	_, expect := upForImport(t)
	expect(0, "jobs imported", "muster migrate import "+slurmarchive.Write(t, t.TempDir(), time.Now(), "", map[string]string{
		"associations": "ID|Account|User|ParentName|Fairshare\n1|root|||1\n2|root|root||1\n3|Sci||root|1\n4|Sci|Ann||1",
		"accounts":     "Account\nroot\nSci",
		"users":        "User|DefaultAccount\nroot|root\nAnn|Sci",
		"qos":          "ID|Name\n1|normal\n2|High",
	}))
	expect(0, "High", "sacctmgr -i modify qos High set priority=3")
	expect(0, "Ann", "sacctmgr -i modify user Ann where account=Sci set qos=High defaultqos=High")
	expect(0, "Sci", "sacctmgr -i add user bob account=Sci")
	expect(0, "Ann", "sacctmgr -i delete user Ann")
	expect(0, "Sci", "sacctmgr -i delete account Sci")
}
