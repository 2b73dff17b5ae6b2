package cgroup

import (
	"os"
	"path/filepath"
	"testing"
	"testing/fstest"

	"muster/gres"
)

func allowanceOf(t *testing.T, files map[string]string) (Allowance, error) {
	tree := fstest.MapFS{}
	for name, text := range files {
		tree[name] = &fstest.MapFile{Data: []byte(text + "\n")}
	}
	mount := t.TempDir()
	if err := os.CopyFS(mount, tree); err != nil {
		t.Fatal(err)
	}
	dirs := newLineage(mount, filepath.Join(mount, "pod/container"))
	return readAllowance(map[string]lineage{"cpuset": dirs, "cpu": dirs, "memory": dirs, "hugetlb": dirs})
}

func TestAllowance_IsTheLowestAmongAncestors(t *testing.T) {
	for version, files := range map[string]map[string]string{
		"v1": {
			"pod/container/cpuset.effective_cpus": "4-7", "cpuset.effective_cpus": "0-63",
			"pod/container/cpu.cfs_quota_us": "-1", "pod/container/cpu.cfs_period_us": "100000",
			"pod/cpu.cfs_quota_us": "250000", "pod/cpu.cfs_period_us": "100000",
			"pod/container/memory.limit_in_bytes": "9223372036854771712",
			"pod/memory.limit_in_bytes":           "1073741824", "pod/memory.usage_in_bytes": "25165824",
			"pod/container/hugetlb.2MB.limit_in_bytes": "20971520",
		},
		"v2": {
			"pod/cpuset.cpus.effective": "4-7", "cpuset.cpus.effective": "0-63",
			"pod/container/cpu.max": "max 100000", "pod/cpu.max": "250000 100000", "cpu.max": "800000 100000",
			"pod/container/memory.max": "max", "pod/memory.max": "1073741824", "pod/memory.current": "25165824",
			"pod/container/hugetlb.2MB.max": "20971520", "pod/hugetlb.2MB.max": "max",
		},
	} {
		a, err := allowanceOf(t, files)
		pages, pagesErr := a.HugePages(2 << 20)
		if err != nil || pagesErr != nil || gres.FormatIndex(a.CPUs) != "4-7" || a.Quota != 2 || a.MemoryMB != 1024 || a.FreeMemoryMB() != 1000 || pages != 10 {
			t.Errorf("%s: got %+v with %d MB free and %d pages (%v, %v)", version, a, a.FreeMemoryMB(), pages, err, pagesErr)
		}
	}
}

func TestAllowance_Extremes(t *testing.T) {
	if a, err := allowanceOf(t, map[string]string{"cpu.max": "max 100000", "memory.max": "max"}); err != nil || a.CPUs != nil || a.Quota != 0 || a.MemoryMB != 0 {
		t.Errorf("without limits: got %+v, %v", a, err)
	}
	if a, err := allowanceOf(t, map[string]string{"cpu.max": "10000 100000"}); err != nil || a.Quota != 1 {
		t.Errorf("with a tenth of a CPU: got %+v, %v", a, err)
	}
	if _, err := allowanceOf(t, map[string]string{"memory.max": "much"}); err == nil {
		t.Error("a malformed limit is no error")
	}
}

func TestContainerCgroup_IsTheSameAfterARestart(t *testing.T) {
	for own, want := range map[string]string{"/": "/", "/n_daemon": "/", "/pod/c": "/pod/c", "/pod/c/n_daemon": "/pod/c"} {
		if got := containerCgroup(own, "n"); got != want {
			t.Errorf("%s: got %s, want %s", own, got, want)
		}
	}
}
