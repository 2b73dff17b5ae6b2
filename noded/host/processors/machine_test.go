package processors

import (
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/fstest"

	"muster/gres"
	"muster/internal/bitset"
)

// sysfs describes a machine, given the sibling lists of its sockets and cores and the CPUs of its NUMA nodes.
func sysfs(online, sockets, cores, nodes string) fstest.MapFS {
	sys := fstest.MapFS{}
	add := func(name, text string) { sys["devices/system/"+name] = &fstest.MapFile{Data: []byte(text + "\n")} }
	add("cpu/online", online)
	for name, lists := range map[string]string{"core": sockets, "thread": cores} {
		for _, list := range strings.Fields(lists) {
			for id := range gres.ParseCPUList(list).All {
				add(fmt.Sprintf("cpu/cpu%d/topology/%s_siblings_list", id, name), list)
			}
		}
	}
	for i, list := range strings.Fields(nodes) {
		add(fmt.Sprintf("node/node%d/cpulist", 8*i), list)
	}
	return sys
}

var (
	server = sysfs("0-7", "0-1,4-5 2-3,6-7", "0,4 1,5 2,6 3,7", "0,4 1,5 2,6 3,7")
	hybrid = sysfs("0-7", "0-7", "0-1 2-3 4 5 6 7", "0-7")
)

func detect(t *testing.T, sys fs.FS) Machine {
	t.Helper()
	m, err := Detect(sys)
	if err != nil {
		t.Fatal(err)
	}
	return m
}

func TestShape_HasExactlyTheOnlineCPUs(t *testing.T) {
	for name, tt := range map[string]struct {
		sys  fs.FS
		want Shape
	}{
		"uniform":         {server, Shape{2, 2, 2}},
		"hybrid":          {hybrid, Shape{1, 8, 1}},
		"unequal sockets": {sysfs("0-5", "0-3 4-5", "0-1 2-3 4-5", ""), Shape{1, 3, 2}},
		"offline sibling": {sysfs("1-3", "0-3", "0-1 2-3", ""), Shape{1, 3, 1}},
		"no topology":     {sysfs("0-2", "", "", ""), Shape{1, 3, 1}},
	} {
		if got := detect(t, tt.sys).Shape(); got != tt.want {
			t.Errorf("%s: got %v, want %v", name, got, tt.want)
		}
	}
}

func TestDetect_RejectsBadLists(t *testing.T) {
	for _, sys := range []fs.FS{fstest.MapFS{}, sysfs("3-1", "", "", ""), sysfs("0", "", "", "x")} {
		if m, err := Detect(sys); err == nil {
			t.Errorf("detected %v, want an error", m)
		}
	}
}

func TestMap(t *testing.T) {
	for name, tt := range map[string]struct {
		sys          fs.FS
		shape        Shape
		want, remedy string
	}{
		"as detected":           {server, Shape{2, 2, 2}, "0,4 1,5 2,6 3,7", ""},
		"only cpus":             {server, Shape{1, 8, 1}, "0 4 1 5 2 6 3 7", ""},
		"only CPUs, imported":   {server, Shape{8, 1, 1}, "0 4 1 5 2 6 3 7", ""},
		"a CPU for each core":   {server, Shape{1, 4, 1}, "0 1 2 3", ""},
		"NUMA nodes as sockets": {server, Shape{4, 1, 2}, "0,4 1,5 2,6 3,7", ""},
		"part of each socket":   {server, Shape{2, 1, 2}, "0,4 2,6", ""},
		"too many":              {server, Shape{1, 5, 2}, "0,4 1,5 2,6 3,7 0,4", ""},
		"hybrid in pairs":       {hybrid, Shape{1, 4, 2}, "0-1 2-3 4-5 6-7", ""},
		"ambiguous":             {hybrid, Shape{1, 3, 2}, "0-1 2-3 4-5", "declare sockets = 1, cores = 8, threads = 1"},
	} {
		layout, err := detect(t, tt.sys).Map(tt.shape)
		if (err == nil) != (tt.remedy == "") || err != nil && !strings.Contains(err.Error(), tt.remedy) {
			t.Errorf("%s: got error %v, want %q", name, err, tt.remedy)
		}
		var cores []string
		for _, core := range Machine(layout).cores() {
			cores = append(cores, gres.FormatIndex(IDs(core)))
		}
		if got := strings.Join(cores, " "); got != tt.want {
			t.Errorf("%s: got %s, want %s", name, got, tt.want)
		}
	}
}

// Besides the fixtures, this checks each $MUSTER_SYSFS_CAPTURES/*/sys.
func TestDetect_AgreesWithTheListsOfEveryCPU(t *testing.T) {
	all := map[string]fs.FS{"server": server, "hybrid": hybrid}
	if dir := os.Getenv("MUSTER_SYSFS_CAPTURES"); dir != "" {
		captures, err := filepath.Glob(dir + "/*/sys")
		if len(captures) == 0 {
			t.Fatalf("no captures in %s: %v", dir, err)
		}
		for _, sys := range captures {
			all[filepath.Base(filepath.Dir(sys))] = os.DirFS(sys)
		}
	}
	for name, sys := range all {
		t.Run(name, func(t *testing.T) {
			read := func(name string) *bitset.Set {
				text, _ := fs.ReadFile(sys, "devices/system/"+name) // captures lack some files
				return gres.ParseCPUList(strings.Trim(string(text), "\n\x00"))
			}
			online := read("cpu/online")
			m := detect(t, sys)
			t.Logf("%s: %d CPUs, %d cores, %d sockets", name, len(m), len(m.cores()), len(m.sockets()))
			if layout, err := m.Map(m.Shape()); err != nil || len(layout) != online.Len() || !IDs(layout).Equal(online) {
				t.Errorf("layout %v, %v; want each of the CPUs %v once", layout, err, online.Slice())
			}
			for _, c := range m {
				for list, got := range map[string]Machine{"thread": m.cores()[c.Core], "core": m.sockets()[c.Socket]} {
					want := read(fmt.Sprintf("cpu/cpu%d/topology/%s_siblings_list", c.ID, list))
					if want == nil {
						continue
					}
					want.Intersect(online)
					if !IDs(got).Equal(want) {
						t.Fatalf("%s siblings of CPU %d: got %v, want %v", list, c.ID, got, want.Slice())
					}
				}
				if node := read(fmt.Sprintf("node/node%d/cpulist", c.NUMA)); node != nil && !node.Has(c.ID) {
					t.Errorf("CPU %d is not in NUMA node %d", c.ID, c.NUMA)
				}
			}
		})
	}
}
