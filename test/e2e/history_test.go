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

	"muster/test/cluster"
)

// The tree and the history of a real Slurm are brought along, and sacct, sshare and sreport then
// answer as they did there: 1,888 jobs of Slurm 26.05.3 in testdata/history26, and of 22.05.8 2,043 in
// testdata/history and 400 in testdata/history400. How answers may differ is in settled.
// MUSTER_HISTORY names another directory, which testdata/history/record has made with a Slurm of this host.
func TestHistoryOfSlurm(t *testing.T) {
	for _, dir := range strings.Fields(cmp.Or(os.Getenv("MUSTER_HISTORY"), "testdata/history26 testdata/history testdata/history400")) {
		t.Run(filepath.Base(dir), func(t *testing.T) { bringHistory(t, dir) })
	}
}

func bringHistory(t *testing.T, from string) {
	if os.Getuid() != 0 {
		t.Skip("needs root: nobody else changes accounts in a cluster of muster dev")
	}
	data, err := filepath.Abs(from)
	if err != nil {
		t.Fatal(err)
	}
	t.Setenv("TZ", "UTC")
	c := cluster.Up(t, "--conf", filepath.Join(data, "cluster.toml"))
	dir := t.TempDir()
	history := filepath.Join(dir, "sacct.txt")
	lines := unpack(t, filepath.Join(data, "sacct.txt.gz"))
	if err := os.WriteFile(history, []byte(strings.Join(lines, "\n")+"\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	c.Good(dir, "sacctmgr", "-i", "add", "qos", "high", "Priority=1000", "UsageFactor=2.0")
	c.Good(dir, "sacctmgr", "-i", "add", "qos", "cheap", "Priority=1", "UsageFactor=0.5")
	c.Good(dir, "sacctmgr", "-i", "load", "file="+filepath.Join(data, "tree.cfg"))
	jobs := 0
	for _, l := range lines[1:] {
		if raw := strings.Split(l, delimiter)[1]; !strings.Contains(raw, ".") {
			jobs++
		}
	}
	for _, want := range []string{fmt.Sprintf("%d jobs imported, 0 already present", jobs), fmt.Sprintf("0 jobs imported, %d already present", jobs)} {
		if got := c.Good(dir, "muster", "import", history); !strings.HasPrefix(got, want) {
			t.Fatalf("muster import: %s, want %s", got, want)
		}
	}
	if events := filepath.Join(data, "events.txt"); exists(events) {
		c.Good(dir, "muster", "import", events)
	}
	answers, err := os.ReadFile(filepath.Join(data, "answers.txt"))
	if err != nil {
		t.Fatal(err)
	}
	old := strings.Contains(lines[0], "Reserved") // 26.05 calls it Planned
	for _, block := range strings.Split(string(answers), "$ ")[1:] {
		command, want, _ := strings.Cut(block, "\n")
		words := strings.Fields(command)
		got := settled(command, c.Good(dir, words[0], words[1:]...), old)
		compare(t, command, got, settled(command, want, old))
	}
	sameRecords(t, c, dir, lines)
	c.Good(dir, "sacctmgr", "-i", "add", "user", "without-login", "account=root")
	c.Good(dir, "sacct", "-u", "without-login") // as the users of the history may be on this host
}

const delimiter = "\x1f"

func exists(path string) bool {
	_, err := os.Stat(path)
	return err == nil
}

func unpack(t *testing.T, path string) []string {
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

// sameRecords compares every field of every job that ran, and of its steps, with the
// history. (Of others Slurm 22.05 shows the CPUs that were asked for as allocated; 26.05
// does not.)
func sameRecords(t *testing.T, c *cluster.Cluster, dir string, history []string) {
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
	fields := strings.Replace(strings.Join(head, ","), "Reserved", "Planned", 1) // as 26.05 calls it
	t.Setenv("SLURM_TIME_FORMAT", "%s")
	out := c.Run(context.Background(), dir, "", "sacct", "-a", "-D", "-P", "--delimiter="+delimiter, "-S", "2020-01-01", "-o", fields)
	compare(t, "sacct with all fields", ran(strings.Split(strings.TrimSpace(out.Stdout), "\n")), ran(history))
}

func compare(t *testing.T, what string, got, want []string) {
	t.Helper()
	if len(got) != len(want) || len(want) == 0 {
		t.Errorf("%s: %d lines, want %d:\n%s", what, len(got), len(want), strings.Join(got[:min(len(got), 20)], "\n"))
		return
	}
	for i := range want {
		if got[i] != want[i] {
			t.Errorf("%s: line %d:\ngot  %s\nwant %s", what, i+1, got[i], want[i])
			return
		}
	}
}

// settled leaves out what is known to differ between an answer and that of Slurm, old if that is 22.05.
func settled(command, answer string, old bool) []string {
	lines := strings.Split(strings.TrimSpace(answer), "\n")
	switch {
	case strings.HasPrefix(command, "sshare -l"):
		// What running jobs have left is a remainder of floating point there; associations
		// of one user are in another order.
		for i, l := range lines {
			lines[i] = l[:strings.LastIndex(l, "|")]
		}
		slices.Sort(lines)
	case old && strings.Contains(command, "sizesby"):
		lines = without(lines, "Total Count") // 26.05 has it
	case strings.Contains(strings.ToLower(command), "wckey") && len(lines) > 5:
		// What ran with a user's default key stands apart there (*KEY), and what ran without one has a line.
		body := slices.DeleteFunc(lines[5:], func(l string) bool { return strings.Contains(l, "|*|") })
		for i, l := range body {
			body[i] = strings.Replace(l, "|*", "|", 1)
		}
		lines = joined(append(lines[:5:5], body...), false)
		slices.Sort(lines[5:])
	case old && strings.Contains(command, "ByUser"): // 26.05 has one line for a user in an account, whatever the partition
		lines = joined(lines, false)
	case old && strings.Contains(command, "topusage"): // 26.05 says which partition the association of a line is for
		lines = joined(without(lines, "Partition"), true)
	case old && strings.HasPrefix(command, "sacct"):
		for i, l := range lines { // 26.05 shows no CPUs for jobs that never ran
			if v := strings.Split(l, "|"); len(v) == 7 && strings.HasPrefix(v[5], "CANCELLED by") {
				v[4] = "0"
				lines[i] = strings.Join(v, "|")
			}
		}
	}
	return lines
}

// without drops a column.
func without(lines []string, name string) []string {
	const wide = "      Partition " // not -P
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

// joined adds up the lines of the same user in the same account, and orders them by use if
// the report does.
func joined(lines []string, ordered bool) []string {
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
	if ordered && used >= 0 {
		slices.SortStableFunc(out[5:], func(a, b string) int { return number(b) - number(a) })
	}
	return out
}
