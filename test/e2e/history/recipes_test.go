//go:build full

package history

import (
	"fmt"
	"math"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	"muster/test/framework/cluster"
	"muster/test/framework/slurmarchive"
)

// recipe returns the guide's first block in a language, for use in dir.
func recipe(t *testing.T, language, dir string) string {
	_, guide, _ := strings.Cut(read(t, "../../../docs/admin/reports.md"), "# Query the history with SQL")
	_, rest, _ := strings.Cut(guide, "```"+language+"\n")
	text, _, _ := strings.Cut(rest, "```")
	return strings.ReplaceAll(text, "/srv/reports", dir)
}

func TestHistory_RecipesForAnalysts(t *testing.T) {
	t.Parallel()
	sqlite, err := exec.LookPath("sqlite3")
	must(t, err)
	dir := t.TempDir()
	block := func(language string) string { return recipe(t, language, dir) }
	c := cluster.Up(t, "--controllers", "1", "--nodes", "2", "--gres", "gpu:2")
	c.MustRun(dir, "sbatch", "--wait", "--wrap", "sleep 1")
	c.MustRun(dir, "sbatch", "--wait", "-N2", "--gres=gpu:2", "--wrap", "sleep 2; scontrol update job $SLURM_JOB_ID NumNodes=1; sleep 1")
	var wide, narrow float64
	_, err = fmt.Sscan(c.MustRun(dir, "sacct", "-XnP", "-j2", "-o", "ElapsedRaw"), &wide, &narrow)
	must(t, err)

	c.MustRun(dir, "/bin/sh", "-c", `printf %s "$0" > export-history; chmod +x export-history; ./export-history 1970-01-01`, block("sh"))
	_, nightly, _ := strings.Cut(block("crontab"), " root ")
	c.MustRun("/", "/usr/bin/env", "-i", "PATH="+c.Bin+":/usr/bin:/bin:"+filepath.Dir(sqlite), "MUSTER_SOCKET="+c.Socket(), strings.TrimSpace(nightly))
	row := strings.Split(strings.TrimSpace(c.MustRun(dir, sqlite, "history.db", block("sql"))), "|")
	hours, err := strconv.ParseFloat(row[len(row)-1], 64)
	must(t, err)
	if want := 4*wide + 2*narrow; row[2] != "2" || math.Round(hours*3600) != want {
		t.Errorf("got %q, want 2 jobs and %v GPU-seconds", row, want)
	}

	const records, fields = 3, 26
	if out := strings.TrimSpace(c.MustRun(dir, "/bin/bash", "-c", block("bash"))); strings.Count(out, "|") != records*(fields-1) || strings.Contains(out, "Unknown") {
		t.Errorf("the command of Open XDMoD printed\n%s", out)
	}
}

// Slurm and earlier releases have stored accounts that new jobs cannot have.
func TestHistory_ExportToSQLLosesNoJob(t *testing.T) {
	t.Parallel()
	c, dir := up(t)
	accounts := []string{`"x`, "a|b", "it's", "lab"}
	table := "JobID,JobIDRaw,User,UID,Account,Partition,State,Submit,Eligible,Start,End,AllocTRES,NodeList\n"
	for i, account := range accounts {
		table += fmt.Sprintf("%d,%[1]d,ann,7,%s,main,COMPLETED,%d,%[3]d,%[3]d,%d,cpu=1,n01\n", i+1, account, 1_700_000_000+i, 1_700_000_060+i)
	}
	c.MustRun(dir, "muster", "migrate", "import", slurmarchive.Write(t, dir, time.Now(), strings.ReplaceAll(table, ",", "\x1f"), nil))
	must(t, os.WriteFile(filepath.Join(dir, "export-history"), []byte(recipe(t, "sh", dir)), 0o644))
	c.MustRun(dir, "/bin/sh", "-e", "export-history", "1970-01-01")
	got := c.MustRun(dir, "/usr/bin/env", "sqlite3", "history.db", "SELECT account FROM jobs WHERE seconds = 60 AND tres = 'cpu=1,node=1' ORDER BY id")
	if want := strings.Join(accounts, "\n"); strings.TrimSpace(got) != want {
		t.Errorf("got the accounts\n%s\nwant\n%s", got, want)
	}

	const withBrokenLine = `sacct() { command sacct "$@"; echo broken; }; . ./export-history`
	if out := c.Run(t.Context(), dir, "", "/bin/sh", "-ec", withBrokenLine, "export-history", "1970-01-01"); !strings.Contains(out.Stderr, "every_line_was_imported") {
		t.Errorf("a broken line gives %+v", out)
	}
}
