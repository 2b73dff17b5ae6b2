package sim

import (
	"encoding/csv"
	"slices"
	"strings"
	"testing"
)

// Ann's jobs take 10 of their 60 minutes. Each needs all GPUs and one of the four CPUs.
func TestSimRun_ReportsPredictedStarts(t *testing.T) {
	cluster := writeTempFile(t, "cluster.toml", "defaults = \"slurm\"\n[[node]]\nnames = \"n1\"\ncpus = 4\nmemory = \"8G\"\ngres = [\"gpu:2\"]\n")
	scenario := writeTempFile(t, "s.txt", `run=10m user=ann count=2 every=10m -- --gres=gpu:2 -t 60
at=11m run=10m user=bob -- --gres=gpu:2 -t 60
`)
	args := []string{"run", "--conf", cluster, "--trace", scenario, "--format"}

	text, err := runSim(t, append(args, "csv")...)
	if err != nil {
		t.Fatal(err)
	}
	rows, err := csv.NewReader(strings.NewReader(text)).ReadAll()
	if err != nil {
		t.Fatal(err)
	}
	for column, want := range map[string][]string{
		"start":        {"0", "600", "1200"},
		"latest_start": {"", "", "4200"},
		"likely_from":  {"", "", "780"},
		"likely_to":    {"", "", "4200"},
		"user":         {"ann", "ann", "bob"},
	} {
		var got []string
		for _, row := range rows[1:] {
			got = append(got, row[slices.Index(rows[0], column)])
		}
		if !slices.Equal(got, want) {
			t.Errorf("column %s is %q, want %q", column, got, want)
		}
	}

	report := runSimJSON(t, append(args, "json")...)
	latest := report["latest_start"].(map[string]any)
	if report["utilization"] != 1.0 || report["cpu_utilization"] != 0.25 || latest["median_error_seconds"] != 3000.0 || latest["started_later_share"] != 0.0 {
		t.Errorf("unexpected report %v", report)
	}

	text, err = runSim(t, append(args, "table")...)
	if err != nil {
		t.Fatal(err)
	}
	words := strings.Join(strings.Fields(text), " ")
	for _, want := range []string{"GPU utilization 100.0%", "CPU utilization 25.0%", "mean wait 3m ", "latest 1 0.0% 50m 50m", "likely 1 0.0% 100.0% 29.5"} {
		if !strings.Contains(words, want) {
			t.Errorf("the table lacks %q:\n%s", want, text)
		}
	}
}

func TestFormatSeconds(t *testing.T) {
	for seconds, want := range map[float64]string{
		0: "0s", -0.2: "0s", 44.6: "45s", 59.7: "1m", 3598: "59m58s", 3660: "1h1m", 7198: "2h", -5400: "-1h30m", 86399: "24h", 187201: "2d4h",
	} {
		if got := formatSeconds(seconds); got != want {
			t.Errorf("formatSeconds(%g) = %q, want %q", seconds, got, want)
		}
	}
}
