package examples

import (
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"testing"

	"muster/test/framework/checkout"
)

// Stand-ins for the output of dcgmi and nccl-tests, written by hand in their formats.
const (
	dcgm3Report = `Successfully ran diagnostic for group.
{
	"DCGM GPU Diagnostic" : { "test_categories" : [ { "category" : "Hardware", "tests" : [
		{ "name" : "GPU Memory", "results" : [ { "gpu_id" : "0", "status" : "Pass" }, { "gpu_id" : "1", "status" : "STATUS" } ] },
		{ "name" : "PCIe", "results" : [ { "gpu_id" : "0", "status" : "Skip" } ] }
	] } ] }
}`
	dcgm4Report = `{
	"DCGM Diagnostic" : { "test_categories" : [ { "category" : "Deployment", "tests" : [
		{ "name" : "software", "results" : [ { "entity_id" : 0, "status" : "Fail" } ], "test_summary" : { "status" : "Fail" } }
	] } ] }
}`
	dcgm4Error = `{
	"DCGM Diagnostic" : {
		"runtime_error" : "no driver"
	}
}`
	ncclReport = `  1073741824     268435456     float     sum      -1   6411.6  167.47  324.47      0   6416.7  167.33  324.21      0
# Out of bounds values : 0 OK
# Avg bus bandwidth    : 324.34 
#
`
)

// TestGPUHealthWrappers runs the examples for dcgmi diag and nccl-tests against stand-ins for those
// programs and for srun.
func TestGPUHealthWrappers(t *testing.T) {
	for _, tc := range []struct {
		name, script string
		gpus         int
		output       string
		status       int
		wantStatus   int
		wantLine     string
	}{
		{"DCGM passes", "dcgm-diag.sh", 2, strings.Replace(dcgm3Report, "STATUS", "Pass", 1), 0, 0, "dcgmi diag passed"},
		{"DCGM 3 fails", "dcgm-diag.sh", 2, strings.Replace(dcgm3Report, "STATUS", "Fail", 1), 0, 1, "dcgmi diag failed: GPU Memory"},
		{"DCGM 4 fails", "dcgm-diag.sh", 2, dcgm4Report, 226, 1, "dcgmi diag failed: software"},
		{"DCGM runs nothing", "dcgm-diag.sh", 2, dcgm4Error, 0, 1, "no driver"},
		{"DCGM without GPUs", "dcgm-diag.sh", 0, "", 0, 77, "the job has no GPUs"},
		{"NCCL passes", "nccl.sh", 8, ncclReport, 0, 0, "result: 324.340 GB/s"},
		{"NCCL without MPI", "nccl.sh", 8, ncclReport + ncclReport, 0, 1, "is it built with MPI=1?"},
		{"NCCL fails", "nccl.sh", 8, "n1: Test NCCL failure common.cu:1005 'unhandled system error'", 3, 1, "Test NCCL failure"},
		{"NCCL without GPUs", "nccl.sh", 0, "", 0, 77, "the job has no GPUs"},
	} {
		t.Run(tc.name, func(t *testing.T) {
			if _, err := exec.LookPath("jq"); err != nil && tc.script == "dcgm-diag.sh" {
				t.Skip("jq is not installed")
			}
			bin := t.TempDir()
			for _, name := range []string{"dcgmi", "srun"} {
				if err := os.WriteFile(filepath.Join(bin, name), []byte("#!/bin/sh\nprintf '%s\\n' \"$OUTPUT\"\nexit $STATUS\n"), 0o755); err != nil {
					t.Fatal(err)
				}
			}
			cmd := exec.Command(filepath.Join(checkout.Root(t), "examples/health", tc.script), "1")
			cmd.Env = []string{
				"PATH=" + bin + ":" + os.Getenv("PATH"),
				"OUTPUT=" + tc.output,
				"STATUS=" + strconv.Itoa(tc.status),
				"SLURM_JOB_NUM_NODES=2",
				"SLURM_GPUS_ON_NODE=" + strconv.Itoa(tc.gpus),
			}
			out, _ := cmd.CombinedOutput()
			lines := strings.Split(strings.TrimSpace(string(out)), "\n")
			if status := cmd.ProcessState.ExitCode(); status != tc.wantStatus || !strings.Contains(lines[len(lines)-1], tc.wantLine) {
				t.Errorf("got status %d, want %d and %q in the last line of:\n%s", status, tc.wantStatus, tc.wantLine, out)
			}
		})
	}
}
