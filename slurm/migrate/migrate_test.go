package migrate

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"muster/conf"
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
