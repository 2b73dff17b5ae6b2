//go:build full

package main

import (
	"archive/tar"
	"bytes"
	"fmt"
	"io"
	"math"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"

	"muster/sched/sim/trace"
)

// traceDir returns the directory named by MUSTER_TRACES, or skips the test. The real traces cannot
// be redistributed.
func traceDir(t *testing.T) string {
	t.Helper()
	dir := os.Getenv("MUSTER_TRACES")
	if dir == "" {
		t.Skip("MUSTER_TRACES is not set")
	}
	return dir
}

// Checks the 40 numbers in RLScheduler's Tables V and VI that need no training, in the order FCFS,
// WFP3, UNI, SJF, F1.
func TestRLSchedulerAsPublished(t *testing.T) {
	printed := map[string][5]string{
		"Lublin-1 false":      {"7273.77", "19753.53", "22274.74", "277.35", "258.37"},
		"Lublin-2 false":      {"7842.47", "9523.18", "11265.31", "787.89", "698.34"},
		"Lublin-1 true":       {"235.82", "133.87", "307.23", "73.31", "75.07"},
		"Lublin-2 true":       {"247.61", "318.35", "379.59", "91.99", "148.25"},
		"Lublin-1 false util": {"0.657", "0.747", "0.691", "0.762", "0.816"},
		"Lublin-2 false util": {"0.404", "0.543", "0.510", "0.562", "0.478"},
		"Lublin-1 true util":  {"0.868", "0.864", "0.883", "0.778", "0.840"},
		"Lublin-2 true util":  {"0.587", "0.583", "0.587", "0.593", "0.552"},
	}
	rows, err := Table("rlscheduler", Options{Data: traceDir(t)})
	if err != nil || len(rows) != 20 {
		t.Fatalf("%d rows, %v", len(rows), err)
	}
	for i, r := range rows {
		key := fmt.Sprint(r.Workload, " ", *r.Backfill)
		if got, want := fmt.Sprintf("%.2f", r.MeanSlowdown), printed[key][i%5]; got != want {
			t.Errorf("%s %s: slowdown %s, published %s", key, r.Policy, got, want)
		}
		if got, want := fmt.Sprintf("%.3f", r.Utilization), printed[key+" util"][i%5]; got != want {
			t.Errorf("%s %s: utilization %s, published %s", key, r.Policy, got, want)
		}
	}
}

// Processing each second's events together matches the paper exactly where it did the same, and
// within 0.2% elsewhere.
func TestSC15AsPublished(t *testing.T) {
	rows, err := Table("sc15-kth", Options{Data: traceDir(t)})
	if err != nil {
		t.Fatal(err)
	}
	published := map[string]float64{"easy": 92.57653973362949, "easy-clairvoyant": 71.7223851124418, "easy-sjbf": 69.40540058030349, "easy-sjbf-clairvoyant": 49.8477189313406}
	for _, r := range rows {
		if off := math.Abs(r.MeanSlowdown/published[r.Policy] - 1); off > 0.002 {
			t.Errorf("%s: %f, published %f", r.Policy, r.MeanSlowdown, published[r.Policy])
		}
		if got := fmt.Sprintf("%.6f", r.MeanSlowdown); r.Policy == "easy-clairvoyant" && (got != "71.722385" || r.MaxTurnaround != 356843) {
			t.Errorf("%s: %s and %d s, want 71.722385 and 356843 s", r.Policy, got, r.MaxTurnaround)
		}
		if r.Jobs != 28481 {
			t.Errorf("%s: %d jobs, want 28481", r.Policy, r.Jobs)
		}
	}
}

// extractOpenb extracts the archive of openb lists into a temporary directory.
func extractOpenb(t *testing.T) string {
	t.Helper()
	data, err := trace.Load(filepath.Join(traceDir(t), "fgd-openb", "openb_csv.tar.zst"))
	if err != nil {
		t.Fatal(err)
	}
	dir := t.TempDir()
	for r := tar.NewReader(bytes.NewReader(data)); ; {
		h, err := r.Next()
		if err == io.EOF {
			return dir
		}
		if err != nil {
			t.Fatal(err)
		}
		text, err := io.ReadAll(r)
		if err != nil {
			t.Fatal(err)
		}
		if h.Typeflag != tar.TypeReg {
			continue
		}
		if err := os.WriteFile(filepath.Join(dir, filepath.Base(h.Name)), text, 0o600); err != nil {
			t.Fatal(err)
		}
	}
}

// Checks only one pod list, because all of them take half a minute of CPU time. Run go run
// ./test/baselines fgd for the rest.
func TestFGDAsPublished(t *testing.T) {
	rows, err := Table("fgd", Options{Data: extractOpenb(t), Workload: "openb_pod_list_default"})
	if err != nil {
		t.Fatal(err)
	}
	published := map[string][2]float64{"random": {86.30, 87.47}, "bestfit": {92.86, 93.08}, "fgd": {95.23, 95.39}}
	for _, r := range rows {
		if r.Policy == musterPolicy && (r.Allocated["100"] < 95.8 || r.Spread > 0.3) {
			t.Errorf("Muster's allocator: %v, spread %g; want 95.8 and at most 0.3", r.Allocated, r.Spread)
		}
		want, ok := published[r.Policy]
		if ok && (math.Abs(r.Allocated["100"]-want[0]) > 0.25 || math.Abs(r.Allocated["130"]-want[1]) > 0.25) {
			t.Errorf("%s: %v, published %v", r.Policy, r.Allocated, want)
		}
	}
}

// The random policy is the most likely to deviate, so it is compared with every published number.
func TestRandomAsPublished(t *testing.T) {
	summary, err := os.ReadFile(filepath.Join(traceDir(t), "results", "fgd_published_summary.csv"))
	if err != nil {
		t.Fatal(err)
	}
	rows, err := Table("fgd", Options{Data: extractOpenb(t), Policy: "random"})
	if err != nil {
		t.Fatal(err)
	}
	compared := 0
	for line := range strings.Lines(string(summary)) {
		f := strings.Split(line, ",") // workload, policy, demand %, allocated %
		i := slices.IndexFunc(rows, func(r Row) bool { return r.Workload == workloadName(f[0]) })
		if i < 0 || f[1] != "01-Random" {
			continue
		}
		compared++
		if want, _ := strconv.ParseFloat(f[3], 64); math.Abs(rows[i].Allocated[f[2]]-want) > 0.25 {
			t.Errorf("%s at %s %%: %.2f, published %s", f[0], f[2], rows[i].Allocated[f[2]], f[3])
		}
	}
	if compared < 13*5 {
		t.Errorf("%d numbers were compared, want five for each of 13 lists", compared)
	}
}

func TestFGD_SchedulerPacking(t *testing.T) {
	rows, err := Table("fgd", Options{Data: extractOpenb(t), Workload: "default", Policy: plannerPolicy})
	if err != nil || rows[0].Allocated["100"] < 95.8 {
		t.Errorf("%+v, %v; want 95.8", rows, err)
	}
}

func TestWorkloadName(t *testing.T) {
	for name, want := range map[string]string{"openb_pod_list_default.csv": "default", "cpu050": "cpu050", "lublin_256.swf": "Lublin-1", "KTH-SP2": "KTH-SP2", "": ""} {
		if got := workloadName(name); got != want {
			t.Errorf("%q is %q, want %q", name, got, want)
		}
	}
}

func TestTable_InvalidInput(t *testing.T) {
	dir := t.TempDir()
	if err := os.WriteFile(filepath.Join(dir, "lublin_256.swf"), []byte("nonsense\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	for _, c := range []struct {
		table string
		o     Options
		want  string
	}{
		{"nice", Options{}, `unknown table "nice"`},
		{"sc15-kth", Options{Data: dir}, "no KTH-SP2-1996.swf"},
		{"sc15-kth", Options{Data: dir, Workload: "CTC"}, `unknown workload "CTC"`},
		{"sc15-kth", Options{Data: dir, Policy: "nice"}, `unknown policy "nice"`},
		{"rlscheduler", Options{Data: dir}, "lublin_256.swf: line 1"},
		{"fgd", Options{Data: dir}, "openb_node_list_gpu_node.csv"},
	} {
		if _, err := Table(c.table, c.o); err == nil || !strings.Contains(err.Error(), c.want) {
			t.Errorf("%s %+v: error %v, want %q", c.table, c.o, err, c.want)
		}
	}
}

// Computes each table from tiny files in the real formats.
func TestTableOfSmallTraces(t *testing.T) {
	dir := t.TempDir()
	files := map[string]string{
		"KTH-SP2-1996.swf":             "; MaxProcs: 4\n1 0 -1 10 3 -1 -1 3 10 -1 1 1 1 -1 -1 -1 -1 -1\n2 1 -1 5 4 -1 -1 4 5 -1 1 1 1 -1 -1 -1 -1 -1\n3 2 -1 9 5 -1 -1 5 9 -1 1 1 1 -1 -1 -1 -1 -1\n",
		"openb_node_list_gpu_node.csv": "sn,cpu_milli,memory_mib,gpu,model\nn1,64000,1000,2,A\n",
		"openb_pod_list_tiny.csv":      "name,cpu_milli,memory_mib,num_gpu,gpu_milli\np1,1000,1,1,500\np2,1000,1,1,1000\n",
	}
	for name, text := range files {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	rows, err := Table("sc15-kth", Options{Data: dir, Policy: "EASY"})
	if err != nil || len(rows) != 1 || rows[0].Jobs != 2 || rows[0].MeanSlowdown != (1+1.4)/2 {
		t.Errorf("%+v, %v", rows, err)
	}
	rows, err = Table("orders", Options{Data: dir, Workload: "KTH-SP2", Variant: "original"})
	if err != nil || len(rows) != 2 || rows[0].Jobs != 2 || rows[1].Policy != "balanced" {
		t.Errorf("%+v, %v", rows, err)
	}
	rows, err = Table("fgd", Options{Data: dir, Seeds: 2})
	if err != nil || len(rows) != len(FGDPolicies())+1 || rows[0].Workload != "tiny" || rows[0].Seeds != 2 {
		t.Errorf("%+v, %v", rows, err)
	}
	for _, r := range rows {
		if got := r.Allocated["130"]; got != 75 && got != 100 {
			t.Errorf("%s: %g%% allocated, want 75 or 100", r.Policy, got)
		}
	}
}
