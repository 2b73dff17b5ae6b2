package migrate

import (
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"pgregory.net/rapid"

	"muster/conf"
	"muster/internal/textfile/textfiletest"
	"muster/partition"
)

// TestSite checks that a realistic configuration keeps its meaning, and that every loss is
// reported with its line.
func TestSite(t *testing.T) {
	r, err := FromSlurm("testdata/site/slurm.conf", "UTC")
	if err != nil {
		t.Fatal(err, "\n", string(r.File))
	}
	f, err := conf.Parse("site", r.File)
	if err != nil {
		t.Fatal(err)
	}
	c := &f.Cluster
	batch := &c.Partitions[0]
	old := &c.Partitions[1]
	g1 := &c.Nodes[slices.IndexFunc(c.Nodes, func(n partition.Node) bool { return n.Name == "g1" })]
	for what, pair := range map[string][2]any{
		"name":               {c.Name, "site"},
		"controllers":        {fmt.Sprint(f.Controllers[0].Addresses, f.Controllers[0].Port, f.Controllers[0].Voter, f.Controllers[1].Voter), "[10.0.0.1] 6820 true false"},
		"octal kill wait":    {c.Timers.KillWait, uint32(24)},
		"prolog":             {c.Programs.Prolog, "[/etc/slurm/prolog.d/*]"},
		"nodes":              {len(c.Nodes), 18},
		"inherited CPUs":     {g1.Declared.CPUs, uint32(8)},
		"memory":             {g1.Declared.MemoryMB, uint64(48000)},
		"device files":       {g1.GRES.Devices[1].File, "/dev/nvidia1"},
		"node set":           {batch.NodeList, "fast,g1"},
		"obsolete Priority":  {[2]uint32{uint32(old.PriorityTier), uint32(old.JobFactor)}, [2]uint32{50, 50}},
		"default":            {batch.Default, true},
		"leaves":             {len(c.Topologies[0].Leaves), 2},
		"licenses":           {len(c.Licenses), 2},
		"retention months":   {c.Limits.Retention.Jobs, uint32(3)},
		"limits":             {c.Policy.EnforcePartLimits, "ANY"},
		"track memory":       {c.Policy.TrackMemory, false},
		"max age in minutes": {c.Policy.Priority.MaxAge, uint32(420)},
	} {
		if fmt.Sprint(pair[0]) != fmt.Sprint(pair[1]) {
			t.Errorf("%s: %v, want %v", what, pair[0], pair[1])
		}
	}
	var lost []string
	for _, n := range r.Notes {
		if n.Kind.IsChange() && n.Line > 0 {
			what, _, _ := strings.Cut(n.Parameter, "=")
			lost = append(lost, fmt.Sprintf("%s:%d %s", filepath.Base(n.File), n.Line, what))
		}
	}
	want := []string{"slurm.conf:5 SlurmctldHost", "slurm.conf:21 Prolog", "slurm.conf:24 NoSuchThing"}
	if !slices.Equal(lost, want) {
		t.Errorf("lost:\n%s\nwant\n%s", strings.Join(lost, "\n"), strings.Join(want, "\n"))
	}
	if again, err := FromSlurm("testdata/site/slurm.conf", "UTC"); err != nil || string(again.File) != string(r.File) {
		t.Errorf("second import produced a different file: %v", err)
	}
}

// TestTopologyYAML checks that each partition keeps its own topology or inherits the cluster
// default.
func TestTopologyYAML(t *testing.T) {
	dir := t.TempDir()
	for name, text := range map[string]string{
		"slurm.conf": "ClusterName=c\nSlurmctldHost=h\nNodeName=n[1-8] CPUs=2 RealMemory=1000\nPartitionName=a Nodes=ALL Default=YES\nPartitionName=b Nodes=ALL Topology=racks\n" +
			"PartitionName=f Nodes=ALL Topology=plain\nPartitionName=r Nodes=ALL Topology=round\nPartitionName=x Nodes=ALL Topology=none-such\n",
		"topology.conf": "SwitchName=old Nodes=n[1-8]\n", // ignored when topology.yaml exists
		"topology.yaml": `---
- topology: racks
  block:
    block_sizes: [4, 8]
    blocks:
      - {block: b1, nodes: "n[1-4]"}
      - {block: b2, nodes: "n[5-8]"}
- topology: tree
  cluster_default: true
  tree:
    switches:
      - switch: top
        children: s[1-2]
      - switch: s1
        nodes: n[1-4]
      - switch: s2
        nodes: n[5-8]
- topology: plain
  flat: true
- topology: round
  ring:
    rings:
      - {ring: r, nodes: "n[1-8]"}
`,
	} {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	r, err := FromSlurm(filepath.Join(dir, "slurm.conf"), "UTC")
	if err != nil {
		t.Fatal(err, "\n", string(r.File))
	}
	f, err := conf.Parse("site", r.File)
	if err != nil {
		t.Fatal(err)
	}
	got := ""
	for _, p := range f.Cluster.Partitions {
		got += p.Name + ":" + p.Topology + " "
	}
	if want := "a:tree b:racks f: r: x: "; got != want || len(f.Cluster.Topologies) != 2 || !strings.Contains(string(r.File), "block_sizes = [4, 8]") {
		t.Errorf("topologies %q, want %q; the file:\n%s", got, want, r.File)
	}
	var lost []string
	for _, n := range r.Notes {
		if n.Kind.IsChange() && n.Line > 0 {
			lost = append(lost, fmt.Sprintf("%s:%d %s", filepath.Base(n.File), n.Line, n.Parameter))
		}
	}
	if want := []string{"slurm.conf:8 Topology=none-such", "topology.yaml:20 topology=round"}; !slices.Equal(lost, want) {
		t.Errorf("lost %q, want %q", lost, want)
	}
}

// FuzzSlurmConf checks that no input makes the parser panic or hang.
func FuzzSlurmConf(f *testing.F) {
	f.Add("NodeName=a[1-2] Gres=gpu:(\nPartitionName=x Nodes=a1 \\\n")
	f.Add("include slurm.conf\ninclude slurm.conf")
	f.Add("=\"x Licenses=,:,a: SlurmctldPort=- PriorityMaxAge=-1")
	f.Fuzz(func(t *testing.T, text string) {
		path := filepath.Join(t.TempDir(), "slurm.conf")
		if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		FromSlurm(path, "UTC")
	})
}

// importFiles imports a directory with the given files.
func importFiles(dir string, files map[string]string) (*Result, error) {
	for name, text := range files {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600); err != nil {
			return nil, err
		}
	}
	return FromSlurm(filepath.Join(dir, "slurm.conf"), "UTC")
}

func TestImport_DoesNotDependOnHowTheFilesWereSaved(t *testing.T) {
	dir := t.TempDir()
	clean := map[string]string{
		"slurm.conf": "PrivateData=jobs,usage\nClusterName=c\nSlurmctldHost=h # the only one\nAccountingStorageEnforce=limits\nGresTypes=gpu\n" +
			"TaskPlugin=task/cgroup\nTopologyPlugin=topology/tree\nInclude nodes.conf\nPartitionName=a Nodes=ALL AllowGroups=vision\n",
		"nodes.conf":     "NodeName=n[1-2] CPUs=2 \\\n RealMemory=1000 Gres=gpu:a100:4\n",
		"gres.conf":      "Name=gpu Type=a100 File=/dev/nvidia[4-7]\n",
		"cgroup.conf":    "ConstrainDevices=yes\nConstrainRAMSpace=yes\n",
		"topology.conf":  "SwitchName=s Nodes=n[1-2]\n",
		"plugstack.conf": "required spank_pyxis.so remap_root=1\n",
		"enroot.conf":    "ENROOT_MOUNT_HOME y\n",
	}
	want, err := importFiles(dir, clean)
	if err != nil {
		t.Fatal(err)
	}
	textfiletest.Check(t, func(t *rapid.T) {
		files := map[string]string{}
		for _, name := range slices.Sorted(maps.Keys(clean)) {
			files[name] = textfiletest.Saved(t, textfiletest.Pasted(t, clean[name]))
		}
		got, err := importFiles(dir, files)
		if err != nil {
			t.Fatal(err)
		}
		if string(got.File) != string(want.File) || !slices.Equal(got.Notes, want.Notes) {
			t.Fatalf("got\n%s%v\nwant\n%s%v", got.File, got.Notes, want.File, want.Notes)
		}
	})
}

func TestImport_FailsOnALineThatItCannotRead(t *testing.T) {
	for _, name := range []string{"cgroup.conf", "gres.conf", "slurmdbd.conf", "topology.conf", "plugstack.conf"} {
		_, err := importFiles(t.TempDir(), map[string]string{"slurm.conf": "ClusterName=c\nTopologyPlugin=topology/tree\nNodeName=n1", name: "\nConstrainDevices yes"})
		if err == nil || !strings.Contains(err.Error(), name+":2: expected") || strings.Contains(err.Error(), "yes") { // the line may hold a password
			t.Errorf("%s: got %v", name, err)
		}
	}
}

func TestImport_ReportsUnknownKeysOfYAMLFiles(t *testing.T) {
	r, err := importFiles(t.TempDir(), map[string]string{
		"slurm.conf":    "ClusterName=c\nNodeName=n1",
		"topology.yaml": "- topology: t\n\u00a0\u00a0tree:\n    switches:\n      - {switch: “s”, nodes: n1, speed: 1}\n",
	})
	if err != nil {
		t.Fatal(err)
	}
	if !strings.Contains(string(r.File), `name = "s"`) || !slices.ContainsFunc(r.Notes, func(n Note) bool { return n.Parameter == "speed" && n.Line == 4 }) {
		t.Errorf("got\n%s%v", r.File, r.Notes)
	}
}

func TestImport_ReportsALineOfGRESConfThatNoNodeUses(t *testing.T) {
	r, err := importFiles(t.TempDir(), map[string]string{
		"slurm.conf": "ClusterName=c\nGresTypes=gpu\nNodeName=n1 Gres=gpu:1",
		"gres.conf":  "AutoDetect=nvml\nName=gpu File=/dev/nvidia0\nName=gup File=/dev/nvidia1\nNodeName=n2 Name=gpu File=/dev/nvidia2",
	})
	if err != nil {
		t.Fatal(err)
	}
	var lines []int
	for _, n := range r.Notes {
		if n.Kind.IsChange() && filepath.Base(n.File) == "gres.conf" && strings.HasPrefix(n.Parameter, "Name") {
			lines = append(lines, n.Line)
		}
	}
	if !slices.Equal(lines, []int{3, 4}) {
		t.Errorf("got notes on the lines %v in %v", lines, r.Notes)
	}
}

// FuzzCompanions is FuzzSlurmConf for the files next to slurm.conf.
func FuzzCompanions(f *testing.F) {
	names := []string{"gres.conf", "cgroup.conf", "topology.conf", "topology.yaml", "namespace.yaml", "slurmdbd.conf", "plugstack.conf", "enroot.conf"}
	for i, text := range []string{
		"Name=gpu File=/dev/nvidia[0-1]", "ConstrainCores=yes", "SwitchName=s Nodes=n[1-2]", "- topology: t\n  block: {block_sizes: [1], blocks: [{block: b, nodes: n1}]}",
		"defaults: {base_path: /s}", "PurgeJobAfter=1month", "optional x.so a=1", "ENROOT_MOUNT_HOME y",
	} {
		f.Add(uint8(i), text)
	}
	f.Fuzz(func(t *testing.T, kind uint8, text string) {
		files := map[string]string{
			"slurm.conf":     "ClusterName=c\nGresTypes=gpu\nTopologyPlugin=topology/tree\nNamespaceType=namespace/linux\nNodeName=n[1-2] Gres=gpu:2",
			"plugstack.conf": "required spank_pyxis.so",
		}
		files[names[int(kind)%len(names)]] = text
		importFiles(t.TempDir(), files)
	})
}
