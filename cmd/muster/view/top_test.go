package view

import (
	"encoding/json"
	"fmt"
	"strings"
	"testing"

	"muster/api"
	"muster/api/convert"
	"muster/job"
)

func sampleReply() *api.TopReply {
	busy := api.GPULoad{Measured: 2, Busy: 2, UtilizationSum: 181, MemoryUsedMB: 122_880, MemoryTotalMB: 163_840, Watts: 1200, MaxCelsius: 70}
	idle := api.GPULoad{Measured: 2, Idle: 1}
	return &api.TopReply{
		Cluster: "c",
		Nodes: []api.TopNode{
			{Name: "n1", MemoryMB: 4000, GPUs: api.GPUTotals{Total: 2}},
			{Name: "n2", Reporting: true, Jobs: 1, AllocatedCPUs: 4, CPUHundredths: 350, MemoryMB: 4000, RSSKB: 2048, GPUs: api.GPUTotals{Total: 2, Allocated: 2, Load: busy}},
			{Name: "n3", Reporting: true, Jobs: 1, AllocatedCPUs: 1, MemoryMB: 4000, GPUs: api.GPUTotals{Total: 2, Allocated: 1, Load: idle}},
		},
		Jobs: []api.TopJob{
			{ID: "7_1", User: "ann", Name: "a\x1b[2J\tb", Nodes: 2, ReportingNodes: 1, CPUs: 8, MemoryMB: 100, GPUs: 4, Load: api.JobLoad{Job: 8, CPUHundredths: 350, RSSKB: 2048, GPUs: busy}},
			{ID: "9", User: "bob", Name: "shell", Nodes: 1, ReportingNodes: 1, CPUs: 1, GPUs: 1, Load: api.JobLoad{Job: 9, GPUs: api.GPULoad{Measured: 1, Idle: 1}}},
		},
		GPUs: []api.GPUReading{
			{Node: "n3", Name: "gpu0", Jobs: []job.ID{9}, Utilization: new(uint32), UnusedSeconds: 90},
			{Node: "n3", Name: "gpu1", Error: "GPU is lost"},
		},
		Unreachable: []string{"n1"},
	}
}

// render returns the lines of a view after the first, which has the time, with single spaces
// between the columns.
func render(t *testing.T, v *Top, maxLines int) string {
	var out strings.Builder
	if err := v.WriteText(&out, 0, maxLines); err != nil {
		t.Fatal(err)
	}
	var lines []string
	for line := range strings.Lines(out.String()) {
		lines = append(lines, strings.Join(strings.Fields(line), " "))
	}
	return strings.Join(lines[1:], "\n")
}

func TestTopWriteText(t *testing.T) {
	const summary = "GPUs: 3 of 6 allocated, 2 busy, 1 idle, mean utilization 45% on the reporting nodes\nNo GPU readings from n1\n"
	for _, tt := range []struct {
		name     string
		tables   convert.TelemetryTables
		onlyIdle bool
		want     string
	}{
		{"nodes", convert.TelemetryTables{Nodes: true}, false, `
NODE JOBS CPUS MEM GPUS FREE BUSY IDLE UTIL GPU_MEM TEMP POWER
n3 1 0.0/1 0M/4000M 1/2 - 0 1 0% - - -
n2 1 3.5/4 2M/4000M 2/2 - 2 0 91% 120G/160G 70C 1200W
n1 0 -/0 -/4000M 0/2 - - - - - - -`},
		{"jobs", convert.TelemetryTables{Jobs: true}, false, `
JOBID USER NAME NODES CPUS MEM GPUS BUSY IDLE UTIL GPU_MEM TEMP POWER
9 bob shell 1 0.0/1 0M 1 0 1 0% - - -
7_1 ann a [2J b 1/2 3.5/8 2M/100M 4 2 0 91% 120G/160G 70C 1200W`},
		{"GPUs", convert.TelemetryTables{GPUs: true}, false, `
NODE GPU JOBS UTIL GPU_MEM TEMP POWER STATUS
n3 gpu0 9 0% - - - idle for 1m30s
n3 gpu1 - - - - - GPU is lost`},
		{"only idle", convert.TelemetryTables{Jobs: true, GPUs: true}, true, `
JOBID USER NAME NODES CPUS MEM GPUS BUSY IDLE UTIL GPU_MEM TEMP POWER
9 bob shell 1 0.0/1 0M 1 0 1 0% - - -

NODE GPU JOBS UTIL GPU_MEM TEMP POWER STATUS
n3 gpu0 9 0% - - - idle for 1m30s`},
	} {
		t.Run(tt.name, func(t *testing.T) {
			if got := render(t, NewTop(sampleReply(), tt.tables, tt.onlyIdle), 0); got != summary+tt.want {
				t.Errorf("got:\n%s\nwant:\n%s", got, summary+tt.want)
			}
		})
	}
}

func TestTopWriteText_SaysWhichGPUsAreFree(t *testing.T) {
	const by = "process 7 (\"a\x1b[2J\") of ann"
	r := &api.TopReply{
		Nodes: []api.TopNode{
			{Name: "n1", GPUs: api.GPUTotals{Total: 2}, GPUTypes: []api.GPUCount{{GRES: "gpu", Type: "h100", OutOfService: 1000, UsedOutside: 1000}},
				OutsideUses: []api.OutsideUse{{Node: "n1", GPU: "gpu1", By: by}}},
			{Name: "n2", GPUs: api.GPUTotals{Total: 3}, GPUTypes: []api.GPUCount{
				{GRES: "gpu", Type: "a100", Reserved: 1000}, {GRES: "gpu", Type: "h100", Free: 1500, Allocated: 500},
			}},
		},
		GPUs: []api.GPUReading{
			{Node: "n1", Name: "gpu0", Utilization: new(uint32), Obstacle: api.GPUOutOfService, Cause: "Xid 79"},
			{Node: "n1", Name: "gpu1", Utilization: new(uint32), Obstacle: api.GPUUsedOutside, Cause: by},
			{Node: "n2", Name: "gpu0", Utilization: new(uint32), Obstacle: api.GPUReserved},
		},
	}
	const want = `GPUs: 0 of 5 allocated, utilization not measured
a100: 0 free of 1, 1 reserved
h100: 1.5 free of 4, 0.5 allocated, 1 used outside Muster, 1 out of service
gpu1 on n1 is used outside Muster by process 7 ("a [2J") of ann

NODE JOBS CPUS MEM GPUS FREE BUSY IDLE UTIL GPU_MEM TEMP POWER
n1 0 -/0 - 0/2 h100:0 - - - - - -
n2 0 -/0 - 0/3 a100:0,h100:1.5 - - - - - -

NODE GPU JOBS UTIL GPU_MEM TEMP POWER STATUS
n1 gpu0 - 0% - - - out of service: Xid 79
n1 gpu1 - 0% - - - used outside Muster by process 7 ("a [2J") of ann
n2 gpu0 - 0% - - - reserved`
	if got := render(t, NewTop(r, convert.TelemetryTables{Nodes: true, GPUs: true}, false), 0); got != want {
		t.Errorf("got:\n%s\nwant:\n%s", got, want)
	}
}

func TestTopWriteText_FitsTheTerminal(t *testing.T) {
	r := sampleReply()
	for i := range 100 {
		r.Nodes = append(r.Nodes, api.TopNode{Name: fmt.Sprint("free", i)})
	}
	got := render(t, NewTop(r, convert.TelemetryTables{Nodes: true, Jobs: true}, false), 20)
	if lines := 2 + strings.Count(got, "\n"); lines != 20 || !strings.Contains(got, "(93 more nodes") || !strings.Contains(got, "7_1 ann") {
		t.Errorf("got %d lines, want 20 with all jobs and 10 nodes:\n%s", lines, got)
	}
}

func TestTopJSON_TellsZeroFromNotMeasured(t *testing.T) {
	out, err := json.MarshalIndent(NewTop(sampleReply(), convert.TelemetryTables{Nodes: true}, false), "", " ")
	if err != nil {
		t.Fatal(err)
	}
	// The summary, n2 and n3 have readings, and n1 has none.
	for text, want := range map[string]int{`"utilization_percent"`: 3, `"utilization_percent": 0,`: 1, `"jobs": [],`: 1, "null": 0} {
		if got := strings.Count(string(out), text); got != want {
			t.Errorf("got %s %d times, want %d:\n%s", text, got, want, out)
		}
	}
}

func TestTopWriteText_ShowsOnlyMeasuredActivity(t *testing.T) {
	r := sampleReply()
	r.GPUs[0].Activity = job.GPUActivity{SM: job.Mean{Weight: 1}, PCIeReceived: job.Mean{Sum: 20480, Weight: 1}, PCIeSent: job.Mean{Weight: 1}}
	r.Jobs[0].Load.GPUs.Add(&api.GPULoad{Activity: job.GPUActivity{Tensor: job.Mean{Sum: 80, Weight: 2}}})
	got := render(t, NewTop(r, convert.TelemetryTables{Jobs: true, GPUs: true}, false), 0)
	for _, want := range []string{"POWER TENSOR\n", "1200W 40%\n", "POWER SM PCIE_RX/TX STATUS\n", "- 0% 20G/0M idle", "gpu1 - - - - - - - GPU is lost"} {
		if !strings.Contains(got, want) {
			t.Errorf("missing %q in:\n%s", want, got)
		}
	}
}
