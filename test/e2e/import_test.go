package e2e

import (
	"cmp"
	"compress/gzip"
	"context"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"muster/test/framework/cluster"
	"muster/test/framework/slurmarchive"
)

// TestImport_SlurmHistory imports the account tree and job history of a real Slurm cluster and
// checks that sacct, sshare and sreport print what they printed there, apart from the differences
// listed in normalizeOutput.
//
// testdata/history26 has 1,888 jobs from Slurm 26.05.3; testdata/history and testdata/history400
// have 2,043 and 400 jobs from Slurm 22.05.8. Set MUSTER_HISTORY to test another directory,
// recorded with testdata/history/record from a local Slurm.
func TestImport_SlurmHistory(t *testing.T) {
	for _, dir := range strings.Fields(cmp.Or(os.Getenv("MUSTER_HISTORY"), "testdata/history26 testdata/history testdata/history400")) {
		t.Run(filepath.Base(dir), func(t *testing.T) { testImport(t, dir) })
	}
}

func testImport(t *testing.T, from string) {
	if os.Getuid() != 0 {
		t.Skip("needs root: only root may change accounts in a muster dev cluster")
	}
	data, err := filepath.Abs(from)
	if err != nil {
		t.Fatal(err)
	}
	t.Setenv("TZ", "UTC")
	c := cluster.Up(t, "--defaults", "slurm", "--conf", filepath.Join(data, "cluster.toml"))
	dir := t.TempDir()
	lines := readGzipLines(t, filepath.Join(data, "sacct.txt.gz"))
	tables := map[string]string{}
	if events, err := os.ReadFile(filepath.Join(data, "events.txt")); err == nil {
		tables["events"] = string(events)
	}
	history := slurmarchive.Write(t, dir, time.Now(), strings.Join(lines, "\n")+"\n", tables)
	c.MustRun(dir, "sacctmgr", "-i", "add", "qos", "high", "Priority=1000", "UsageFactor=2.0")
	c.MustRun(dir, "sacctmgr", "-i", "add", "qos", "cheap", "Priority=1", "UsageFactor=0.5")
	c.MustRun(dir, "sacctmgr", "-i", "load", "file="+filepath.Join(data, "tree.cfg"))
	jobs := 0
	for _, l := range lines[1:] {
		if raw := strings.Split(l, delimiter)[1]; !strings.Contains(raw, ".") {
			jobs++
		}
	}
	for _, want := range []string{fmt.Sprintf("%d jobs imported, 0 already present", jobs), fmt.Sprintf("0 jobs imported, %d already present", jobs)} {
		if got := c.MustRun(dir, "muster", "migrate", "import", history); !strings.HasPrefix(got, want) {
			t.Fatalf("muster migrate import: %s, want %s", got, want)
		}
	}
	answers, err := os.ReadFile(filepath.Join(data, "answers.txt"))
	if err != nil {
		t.Fatal(err)
	}
	isSlurm22 := strings.Contains(lines[0], "Reserved") // 22.05; 26.05 calls the field Planned
	for _, block := range strings.Split(string(answers), "$ ")[1:] {
		command, want, _ := strings.Cut(block, "\n")
		words := strings.Fields(command)
		got := normalizeOutput(command, c.MustRun(dir, words[0], words[1:]...), isSlurm22)
		compareLines(t, command, got, normalizeOutput(command, want, isSlurm22))
	}
	compareRecords(t, c, dir, lines)
	c.MustRun(dir, "sacctmgr", "-i", "add", "user", "without-login", "account=root")
	c.MustRun(dir, "sacct", "-u", "without-login") // imported users may have no login on this host
}

const delimiter = "\x1f"

func readGzipLines(t *testing.T, path string) []string {
	t.Helper()
	f, err := os.Open(path)
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	z, err := gzip.NewReader(f)
	if err != nil {
		t.Fatal(err)
	}
	b, err := io.ReadAll(z)
	if err != nil {
		t.Fatal(err)
	}
	return strings.Split(strings.TrimSpace(string(b)), "\n")
}

// compareRecords compares every field of every job that ran, and of its steps, with the imported
// history. Jobs that never ran are left out: Slurm 22.05 shows their requested CPUs as allocated,
// and 26.05 does not.
func compareRecords(t *testing.T, c *cluster.Cluster, dir string, history []string) {
	t.Helper()
	head := strings.Split(history[0], delimiter)
	start := slices.Index(head, "Start")
	nodes := slices.Index(head, "NodeList")
	ran := func(lines []string) (out []string) {
		for _, l := range lines[1:] {
			if v := strings.Split(l, delimiter); v[start] != "Unknown" && v[start] != "None" && v[nodes] != "None assigned" {
				out = append(out, strings.ReplaceAll(l, delimiter, "|"))
			}
		}
		return out
	}
	fields := strings.Replace(strings.Join(head, ","), "Reserved", "Planned", 1) // the name in 26.05
	t.Setenv("SLURM_TIME_FORMAT", "%s")
	out := c.Run(context.Background(), dir, "", "sacct", "-a", "-D", "-P", "--delimiter="+delimiter, "-S", "2020-01-01", "-o", fields)
	compareLines(t, "sacct with all fields", ran(strings.Split(strings.TrimSpace(out.Stdout), "\n")), ran(history))
}

func compareLines(t *testing.T, desc string, got, want []string) {
	t.Helper()
	if len(got) != len(want) || len(want) == 0 {
		t.Errorf("%s: %d lines, want %d:\n%s", desc, len(got), len(want), strings.Join(got[:min(len(got), 20)], "\n"))
		return
	}
	for i := range want {
		if got[i] != want[i] {
			t.Errorf("%s: line %d:\ngot  %s\nwant %s", desc, i+1, got[i], want[i])
			return
		}
	}
}

// normalizeOutput splits the output of command into lines and removes the known differences
// between Muster and Slurm. isSlurm22 selects the additional differences from Slurm 22.05.
func normalizeOutput(command, output string, isSlurm22 bool) []string {
	lines := strings.Split(strings.TrimSpace(output), "\n")
	switch {
	case strings.HasPrefix(command, "sshare -l"):
		// In Slurm the last column, the time left to running jobs, holds floating-point residue,
		// and a user's associations are in a different order.
		for i, l := range lines {
			lines[i] = l[:strings.LastIndex(l, "|")]
		}
		slices.Sort(lines)
	case isSlurm22 && strings.Contains(command, "sizesby"):
		lines = dropColumn(lines, "Total Count") // only 26.05 has this column
	case strings.Contains(strings.ToLower(command), "wckey") && len(lines) > 5:
		// Slurm lists usage under a user's default WCKey separately (*KEY), and has a row for
		// usage without a WCKey.
		body := slices.DeleteFunc(lines[5:], func(l string) bool { return strings.Contains(l, "|*|") })
		for i, l := range body {
			body[i] = strings.Replace(l, "|*", "|", 1)
		}
		lines = mergeRows(append(lines[:5:5], body...), false)
		slices.Sort(lines[5:])
	case isSlurm22 && strings.Contains(command, "ByUser"): // 26.05 prints one row per user and account, across partitions.
		lines = mergeRows(lines, false)
	case isSlurm22 && strings.Contains(command, "topusage"): // 26.05 adds the partition of each row's association.
		lines = mergeRows(dropColumn(lines, "Partition"), true)
	case isSlurm22 && strings.HasPrefix(command, "sacct"):
		for i, l := range lines { // 26.05 shows no CPUs for jobs that never ran
			if v := strings.Split(l, "|"); len(v) == 7 && strings.HasPrefix(v[5], "CANCELLED by") {
				v[4] = "0"
				lines[i] = strings.Join(v, "|")
			}
		}
	}
	return lines
}

// dropColumn removes the named column from a parsable report, or the Partition column from a
// fixed-width one.
func dropColumn(lines []string, name string) []string {
	const wide = "      Partition " // header in a report without -P
	if at := strings.Index(strings.Join(lines[min(4, len(lines)):], "\n"), wide); at >= 0 {
		for i := range lines[4:] {
			lines[4+i] = lines[4+i][:at] + lines[4+i][at+len(wide):]
		}
		return lines
	}
	at := -1
	for i, l := range lines {
		values := strings.Split(l, "|")
		if at < 0 {
			at = slices.Index(values, name)
		}
		if at >= 0 && at < len(values) {
			lines[i] = strings.Join(slices.Delete(values, at, at+1), "|")
		}
	}
	return lines
}

// mergeRows sums the Used column of rows that are otherwise equal, such as those of one user in
// one account. If sortByUsage is set, it sorts the rows by descending usage.
func mergeRows(lines []string, sortByUsage bool) []string {
	if len(lines) < 5 {
		return lines
	}
	used := slices.Index(strings.Split(lines[4], "|"), "Used")
	number := func(line string) int {
		n, _ := strconv.Atoi(strings.Split(line, "|")[used])
		return n
	}
	var out []string
	at := map[string]int{}
	for _, l := range lines {
		v := strings.Split(l, "|")
		if used < 0 || len(v) <= used {
			out = append(out, l)
			continue
		}
		sum := v[used]
		v[used] = ""
		i, known := at[strings.Join(v, "|")]
		if !known {
			at[strings.Join(v, "|")] = len(out)
			out = append(out, l)
			continue
		}
		n, _ := strconv.Atoi(sum)
		v[used] = strconv.Itoa(n + number(out[i]))
		out[i] = strings.Join(v, "|")
	}
	if sortByUsage && used >= 0 {
		slices.SortStableFunc(out[5:], func(a, b string) int { return number(b) - number(a) })
	}
	return out
}
