package examples

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"muster/test/framework/checkout"
)

// gdsReport has the format of gdscheck -p, with drivers as both old and new versions print them.
const gdsReport = ` GDS release version: 1.13.0.11
 =====================
 DRIVER CONFIGURATION:
 =====================
 NVMe P2PDMA        : Supported
 NVMe               : Unsupported
 NVMeOF             : Unsupported
 DDN EXAScaler      : Supported
 NFS                : nvfs, compat
 BeeGFS             : compat
 --rdma library        : Not Loaded (libcufile_rdma.so)
 =====================
 CUFILE CONFIGURATION:
 =====================
 properties.use_compat_mode : true
 properties.force_compat_mode : false
 =========
 GPU INFO:
 =========
 GPU index 0 NVIDIA H200 bar:1 bar size (MiB):262144 supports GDS, IOMMU State: Disabled
 GPU index 1 NVIDIA H200 bar:1 bar size (MiB):262144 supports GDS, IOMMU State: Disabled
 ==============
 PLATFORM INFO:
 ==============
 IOMMU: disabled
 Platform verification succeeded`

func TestGDSWrapper(t *testing.T) {
	bin := t.TempDir()
	if err := os.WriteFile(filepath.Join(bin, "gdscheck"), []byte("#!/bin/sh\nprintf '%s\\n' \"$OUTPUT\"\n"), 0o755); err != nil {
		t.Fatal(err)
	}
	for _, tc := range []struct {
		drivers, old, new string // old is replaced in the report
		wantStatus        int
		wantLine          string
	}{
		{"NVMe,DDN EXAScaler,NFS", "", "", 0, "has a direct path"},
		{"NFS,NVMeOF", "", "", 1, "NVMeOF has no direct path"},
		{"BeeGFS", "", "", 1, "BeeGFS has no direct path"},
		{"NVMe", ": Supported", ": Unsupported", 1, "NVMe has no direct path"},
		{"Lustre", "", "", 1, "does not list the driver Lustre"},
		{"NFS", "force_compat_mode : false", "force_compat_mode : true", 1, "compatibility mode is forced"},
		{"NFS", " bar:1 bar size (MiB):262144 supports GDS, IOMMU State: Disabled", ": Model Not Supported", 1, "GPU index 0"},
		{"NFS", gdsReport, "", 1, "did not verify"},
	} {
		cmd := exec.Command(filepath.Join(checkout.Root(t), "examples/health/gds.sh"), strings.Split(tc.drivers, ",")...)
		cmd.Env = []string{"PATH=" + bin + ":" + os.Getenv("PATH"), "SLURM_GPUS_ON_NODE=2", "OUTPUT=" + strings.Replace(gdsReport, tc.old, tc.new, 1)}
		out, _ := cmd.CombinedOutput()
		lines := strings.Split(strings.TrimSpace(string(out)), "\n")
		if status := cmd.ProcessState.ExitCode(); status != tc.wantStatus || !strings.Contains(lines[len(lines)-1], tc.wantLine) {
			t.Errorf("got status %d, want %d and %q in the last line of:\n%s", status, tc.wantStatus, tc.wantLine, out)
		}
	}
}
