package migrate

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

// clusterCase describes the import of some lines of slurm.conf and of the files next to it.
// test/compat/importdiff covers the parameters that scontrol shows.
type clusterCase struct {
	name   string
	lines  string
	files  map[string]string
	want   []string // parts of the new file
	absent []string // must not occur in the new file
	change string   // part of a reported behavior change; if empty, no line may have one
}

func (c clusterCase) run(t *testing.T) {
	dir := t.TempDir()
	write := func(name, text string) {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	write("slurm.conf", "ClusterName=c\nSlurmctldHost=h\nAccountingStorageEnforce=associations\n"+c.lines+"\n")
	for name, text := range c.files {
		write(name, text)
	}
	r, err := FromSlurm(filepath.Join(dir, "slurm.conf"), "UTC")
	if err != nil {
		t.Fatal(err)
	}
	for _, want := range c.want {
		if !strings.Contains(string(r.File), want+"\n") {
			t.Errorf("the file lacks %q:\n%s", want, r.File)
		}
	}
	for _, text := range c.absent {
		if strings.Contains(string(r.File), text) {
			t.Errorf("the file contains %q:\n%s", text, r.File)
		}
	}
	isExpected := func(n Note) bool {
		return n.Kind.IsChange() && strings.Contains(n.String(), c.change) && (c.change != "" || n.Line > 3)
	}
	if slices.ContainsFunc(r.Notes, isExpected) != (c.change != "") {
		t.Errorf("want the change %q, got the notes %v", c.change, r.Notes)
	}
}

func TestImportNodes(t *testing.T) {
	for _, c := range []clusterCase{
		{name: "no nodes", lines: "MaxNodeCount=100\nNodeSet=dyn Feature=dyn\nPartitionName=p Nodes=dyn",
			want: []string{"max_node_count = 100", `feature = "dyn"`, `nodes = "dyn"`}, absent: []string{"[[node]]"}},
		{name: "down nodes split a line", lines: "NodeName=n[1-3] NodeAddr=10.0.0.[1-3]\nDownNodes=n2 State=DRAIN Reason=fan",
			want: []string{"names = \"n[1,3]\"\naddresses = [\"10.0.0.[1,3]\"]", "state = \"DRAIN\"\nreason = \"fan\""}},
		{name: "one address for all", lines: "NodeName=n[1-2] NodeHostname=vm Port=7001-7002",
			want: []string{`addresses = ["vm,vm"]`, `port = "[7001-7002]"`}},
		{name: "invalid address", lines: "NodeName=n1 NodeAddr=a:1", absent: []string{"a:1"}, change: "NodeAddr=a:1"},
		{name: "odd name", lines: "NodeName=a+b\nPartitionName=p Nodes=a+b", want: []string{`names = "a_b"`, `nodes = "a_b"`}, change: "becomes a_b"},
		{name: "odd feature", lines: "NodeName=n1 Feature=ib,a&b", want: []string{`features = ["ib"]`}, change: "Feature=a&b"},
		{name: "CPUs are sockets", lines: "NodeName=n1 CPUs=2 Sockets=2 CoresPerSocket=4",
			want: []string{"cpus = 2\nsockets = 2\ncores = 1"}, change: "whole sockets"},
		{name: "specialized CPUs", lines: "NodeName=n1 CoresPerSocket=4 ThreadsPerCore=2 CPUSpecList=0-2", want: []string{"core_spec = 2"}, change: "CPUSpecList"},
		{name: "external", lines: "NodeName=n1 State=EXTERNAL", want: []string{`state = "FUTURE"`}, change: "external nodes"},
		{name: "feature function", lines: "NodeName=n1 Feature=ib\nNodeName=n2\nPartitionName=p Nodes=feature{ib}", want: []string{`nodes = "n1"`}, change: "feature{ib}"},
		{name: "undefined member", lines: "NodeName=n1\nNodeSet=s Nodes=n[1-3]", want: []string{`nodes = "n1"`}, change: "Nodes=n[2-3]"},
	} {
		t.Run(c.name, c.run)
	}
}

func TestImportGRES(t *testing.T) {
	const nodes = "GresTypes=gpu,shard\nNodeName=n[1-2] Gres=gpu:a:1(S:0,1),gpu:b:1"
	gresConf := func(text string) map[string]string { return map[string]string{"gres.conf": text} }
	for _, c := range []clusterCase{
		{name: "files by type", lines: nodes, files: gresConf("Name=gpu Type=b File=/dev/g0\nName=gpu Type=a File=/dev/g[1-2]"),
			want: []string{`gres = ["gpu:a:1", "gpu:b:1"]`, `devices = { "gpu" = "/dev/g[1,0]" }`}, absent: []string{"visible"}},
		{name: "files by node", lines: nodes, files: gresConf("NodeName=n1 Name=gpu File=/dev/g[0-1]\nNodeName=n2 Name=gpu File=/dev/g[2-3]"),
			want: []string{`names = "n2"`, `devices = { "gpu" = "/dev/g[2-3]" }`}},
		{name: "too few files", lines: nodes, files: gresConf("Name=gpu File=/dev/g0"), absent: []string{"/dev/g0"}, change: "File=/dev/g0"},
		{name: "vendor flag", lines: nodes, files: gresConf("Name=gpu File=/dev/g[0-1] Flags=nvidia_gpu_env"),
			want: []string{`visible = { gpu = "CUDA_VISIBLE_DEVICES" }`}},
		{name: "autodetect", lines: nodes, files: gresConf("AutoDetect=rsmi"), want: []string{`visible = { gpu = "ROCR_VISIBLE_DEVICES" }`}},
		{name: "two vendors", lines: nodes, files: gresConf("AutoDetect=nvml\nNodeName=n2 AutoDetect=rsmi"),
			want: []string{`visible = { gpu = "CUDA_VISIBLE_DEVICES,ROCR_VISIBLE_DEVICES" }`}, change: "AutoDetect=nvml"},
		{name: "mps", lines: "GresTypes=gpu,mps\nNodeName=n1 Gres=gpu:2,mps:200", files: gresConf("Name=gpu File=/dev/g[0-1]\nName=mps Count=200"),
			want: []string{`gres = ["gpu:2", "mps:200"]`}},
		{name: "uneven mps", lines: "GresTypes=gpu,mps\nNodeName=n1 Gres=gpu:2,mps:200", change: "Count=150",
			files: gresConf("Name=gpu File=/dev/g[0-1]\nName=mps Count=150 File=/dev/g0\nName=mps Count=50 File=/dev/g1")},
		{name: "uneven shards", lines: "GresTypes=gpu,shard\nNodeName=n1 Gres=shard:7,gpu:2", want: []string{`gres = ["gpu:2", "shard:6"]`}, change: "6 of the 7"},
		{name: "not in GresTypes", lines: "GresTypes=gpu\nNodeName=n1 Gres=gpu:1,fpga:1", want: []string{`gres = ["gpu:1"]`}, change: "fpga:1"},
		{name: "no GresTypes", lines: "NodeName=n1 Gres=gpu:1", want: []string{`gres = ["gpu:1"]`}, change: "GresTypes"},
	} {
		t.Run(c.name, c.run)
	}
}

// TestImportPartitions checks above all that no partition admits more jobs than in Slurm.
func TestImportPartitions(t *testing.T) {
	const p = "NodeName=n1\nPartitionName=p Nodes=n1 "
	const closed = `state = "INACTIVE"`
	for _, c := range []clusterCase{
		{name: "none is a name", lines: p + "AllowAccounts=none AllowGroups=NONE AllowQos=0",
			want: []string{`allow_accounts = ["none"]`, `allow_groups = ["NONE"]`, `allow_qos = ["0"]`}},
		{name: "ALL in a list is a name", lines: p + "AllowGroups=all,hpc DenyAccounts=ALL", want: []string{`allow_groups = ["hpc"]`, `deny_accounts = ["all"]`}},
		{name: "empty list", lines: p + `AllowGroups=""`, want: []string{`allow_groups = ["none"]`}, change: "only root"},
		{name: "QOS names", lines: p + "AllowQos=High,low DenyQos=low QOS=Part", want: []string{`allow_qos = ["high", "low"]`, `qos = "part"`}, absent: []string{"deny_qos"}},
		{name: "submit hosts", lines: p + "AllocNodes=login[1-2] ReqResv=YES", want: []string{`alloc_nodes = "login[1-2]"`, "req_resv = true"}},
		{name: "no nodes", lines: "NodeName=n1\nPartitionName=p", want: []string{`nodes = ""`}},
		{name: "no default", lines: p, want: []string{"default = false"}},
		{name: "no partition", lines: "NodeName=n1", want: []string{closed}, change: "to open it"},
		{name: "zero nodes", lines: p + "MaxNodes=0 MaxCPUsPerNode=0 MaxCPUsPerSocket=2", want: []string{"max_nodes = 0", "max_cpus_per_node = 0", "max_cpus_per_socket = 2"}},
		{name: "zero time", lines: p + "MaxTime=0", want: []string{`max_time = "00:00:00"`}},
		{name: "empty node range", lines: p + "MinNodes=4 MaxNodes=2", want: []string{closed}, change: "to open it"},
		{name: "misspelled restriction", lines: p + "AllowGroup=hpc", want: []string{closed}, change: "to open it"},
		{name: "mandatory time limit", lines: p + "DefaultTime=0", want: []string{`default_time = "00:00:00"`}},
		{name: "canceled default", lines: "DefMemPerGPU=100\n" + p + "DefMemPerGPU=0", change: "cannot cancel"},
		{name: "zero default is unset", lines: "DefMemPerCPU=100\n" + p + "DefMemPerCPU=0", absent: []string{"def_mem_per_cpu = 0"}},
		{name: "canceled limit", lines: "MaxMemPerCPU=100\n" + p + "MaxMemPerCPU=0", want: []string{"max_mem_per_cpu = 0"}},
		{name: "small weights", lines: p + "TRESBillingWeights=CPU=1,Mem=0.000244140625,GRES/gpu=0.3333",
			want: []string{`tres_billing_weights = ["cpu=1", "mem=0.25G", "gres/gpu=0.333"]`}, change: "rounded"},
		{name: "power keys without programs", lines: p + "SuspendTime=60 PowerDownOnIdle=YES", absent: []string{"suspend_time", "power_down"}},
	} {
		t.Run(c.name, c.run)
	}
}

func TestImportTopologyConf(t *testing.T) {
	const tree = "TopologyPlugin=topology/tree\nNodeName=n[1-4]\nPartitionName=p Nodes=ALL"
	const block = "TopologyPlugin=topology/block\nNodeName=n[1-4]\nPartitionName=p Nodes=ALL"
	const leaves = "SwitchName=l1 Nodes=n[1-2]\nSwitchName=l2 Nodes=n[3-4]\n"
	const blocks = "BlockName=a Nodes=n[1-2]\nBlockName=b Nodes=n[3-4]\n"
	file := func(text string) map[string]string { return map[string]string{"topology.conf": text} }
	for _, c := range []clusterCase{
		{name: "two spines", lines: tree, files: file(leaves + "SwitchName=s1 Switches=l[1-2]\nSwitchName=s2 Switches=l[1-2]\nSwitchName=top Switches=s[1-2]"),
			want: []string{`switches = "s1"`, `topology = "default"`}, absent: []string{`"s2"`}, change: "SwitchName=s2"},
		{name: "node on two leaves", lines: tree, files: file(leaves + "SwitchName=l3 Nodes=n[4-5]"), want: []string{`nodes = "n5"`}, change: "SwitchName=l3"},
		{name: "cycle", lines: tree, files: file(leaves + "SwitchName=a Switches=b,l1\nSwitchName=b Switches=a,l2"), change: "SwitchName=b"},
		{name: "only empty switches", lines: tree, files: file("SwitchName=root Switches=l1\nSwitchName=l1"), absent: []string{"[[switch]]", "topology ="}},
		{name: "no plugin", lines: "NodeName=n[1-4]", files: file(leaves), absent: []string{"[[switch]]"}},
		{name: "switch named by a node", lines: tree + "\nNodeName=x1 Topology=default:top:l9", files: file(leaves), want: []string{`switches = "l9"`, `nodes = "x1"`}},
		{name: "default block sizes", lines: block, files: file(blocks), want: []string{"block_sizes = [2, 4, 8, 16, 32]"}},
		{name: "block sizes", lines: block, files: file(blocks + "BlockSizes=1,4"), want: []string{"block_sizes = [1, 4]"}},
		{name: "invalid block sizes", lines: block, files: file(blocks + "BlockSizes=2,6"), want: []string{"block_sizes = [2, 4, 8, 16, 32]"}, change: "BlockSizes"},
	} {
		t.Run(c.name, c.run)
	}
}
