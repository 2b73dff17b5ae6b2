package conf

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"reflect"
	"strings"
	"testing"

	"muster/conf/settings"
	"muster/gres"
	"muster/internal/wire"
	"muster/job"
	"muster/partition"
)

const minimalConfig = "[[node]]\nnames = \"n[1-4]\"\ncpus = 8\nmemory = \"16G\"\n"

func parse(t *testing.T, text string) *File {
	t.Helper()
	f, err := Parse("cluster.toml", []byte(text))
	if err != nil {
		t.Fatal(err)
	}
	return f
}

func TestParse_MinimalFile(t *testing.T) {
	f := parse(t, minimalConfig)
	c := f.Cluster
	if c.Name != "cluster" || c.TimeZone != "UTC" || c.Source != minimalConfig || len(c.Nodes) != 4 {
		t.Errorf("got name %q, zone %q, %d nodes", c.Name, c.TimeZone, len(c.Nodes))
	}
	want := partition.Hardware{Boards: 1, Sockets: 1, CoresPerSocket: 8, ThreadsPerCore: 1, CPUs: 8, MemoryMB: 16384}
	if n := c.Nodes[3]; n.Name != "n4" || n.Declared != want || n.Weight != 1 || n.Port != 6818 || n.Address[0] != "n4" {
		t.Errorf("last node: %+v", n)
	}
	if len(c.Partitions) != 1 {
		t.Fatalf("%d partitions, want 1", len(c.Partitions))
	}
	if p := c.Partitions[0]; p.Name != "main" || !p.Default || p.NodeList != "ALL" || p.MaxTime != job.Unlimited || p.PriorityTier != 1 {
		t.Errorf("partition: %+v", p)
	}
	wantController := []Daemon{{Name: "localhost", Addresses: []string{"127.0.0.1"}, Port: 6817, DataDir: "/var/lib/muster/ctld", Voter: true, HTTPPort: 6820}}
	if !reflect.DeepEqual(f.Controllers, wantController) {
		t.Errorf("controllers: %+v", f.Controllers)
	}
	if c.Timers.KillWait != 30 || c.Limits.MaxArraySize != 1_000_001 || c.Limits.MaxScript != 4<<20 || !c.Policy.Requeueing.Requeue {
		t.Errorf("defaults: %+v %+v %+v", c.Timers, c.Limits, c.Policy)
	}
}

func TestLoad_FullFile(t *testing.T) {
	f, err := Load(filepath.Join("testdata", "whole.toml"))
	if err != nil {
		t.Fatal(err)
	}
	c := f.Cluster
	if n := c.Nodes[1]; n.Name != "gpu002" || !reflect.DeepEqual(n.Address, []string{"10.0.0.2", "fd00::2"}) || n.Port != 7002 {
		t.Errorf("gpu002: %+v", n)
	}
	if d, ok := f.Node("gpu001"); !ok || d.Bind != "0.0.0.0" || d.DataDir != "/scratch/noded" || !d.RealCPUs {
		t.Errorf("daemon of gpu001: %+v", d)
	}
	wantGres := gres.Inventory{
		Devices: []gres.Device{
			{Name: "gpu", Type: "a100", Index: 0, File: "/dev/nvidia0", VisibleEnv: "CUDA_VISIBLE_DEVICES"},
			{Name: "gpu", Type: "a100", Index: 1, File: "/dev/nvidia1", VisibleEnv: "CUDA_VISIBLE_DEVICES"},
			{Name: "gpu", Type: "t4", Index: 2, File: "/dev/nvidia2", VisibleEnv: "CUDA_VISIBLE_DEVICES"},
		},
		Counts: []gres.Item{{Name: "nic", Count: 2}},
	}
	if !reflect.DeepEqual(c.Nodes[0].GRES, wantGres) {
		t.Errorf("gres: %+v", c.Nodes[0].GRES)
	}
	wantShape := partition.Hardware{Boards: 1, Sockets: 2, CoresPerSocket: 16, ThreadsPerCore: 2, CPUs: 64, MemoryMB: 512 << 10, TmpDiskMB: 1 << 20, CoreSpec: 2, MemSpecMB: 2048}
	if c.Nodes[0].Declared != wantShape {
		t.Errorf("shape: %+v", c.Nodes[0].Declared)
	}
	p := c.Partitions[1]
	if p.Name != "long" || p.State != partition.PartitionDrain || p.MaxTime != 2880 || p.DefaultTime != 90 ||
		p.DefMemory != (job.Memory{Per: job.MemoryPerCPU, MB: 500}) || p.Alternate != "gpu" || p.OverSubscribe != "EXCLUSIVE" || p.Default {
		t.Errorf("partition long: %+v", p)
	}
	pol := c.Policy
	if !reflect.DeepEqual(pol.GRES, partition.GRESPolicy{Unconstrained: true, NICVariables: []string{"NCCL_IB_HCA"}, IMEXChannels: 2048, OneNode: true}) {
		t.Errorf("devices: %+v", pol.GRES)
	}
	if pol.EnforcePartLimits != "ANY" || pol.DefMemory.MB != 1024 || !reflect.DeepEqual(pol.Priority.TRES, []job.TRESWeight{{TRES: "cpu", Weight: 1000000}, {TRES: "gres/gpu", Weight: 2500}}) ||
		pol.Priority.MaxAge != 14*86400 || !reflect.DeepEqual(pol.Tasks.PropagateExcept, []string{"MEMLOCK"}) {
		t.Errorf("policy: %+v", pol)
	}
	if len(f.Controllers) != 3 || f.Controllers[2].Addresses[1] != "fd00::13" || c.Licenses[0] != (partition.License{Name: "foo", Total: 4}) {
		t.Errorf("controllers %+v, licenses %+v", f.Controllers, c.Licenses)
	}
	if c.Timers.KillWait != 5 || c.Timers.HeartbeatInterval != 250 || c.Timers.NotRespondingTimeout != 20 || c.TimeZone != "Europe/Berlin" {
		t.Errorf("timers: %+v, zone %s", c.Timers, c.TimeZone)
	}
}

func TestOrder(t *testing.T) {
	for _, c := range []struct {
		text, order, problem string
	}{
		{"", "balanced", ""},
		{`order = "slurm"`, "slurm", ""},
		{`order = "fair"`, "", "order"},
		{"order = \"slurm\"\n[priority]\nshortness = 5", "", "shortness requires order"},
		{"[priority]\ntake_turns = true\nfair_share = 5", "", "take_turns orders users by fair share itself"},
	} {
		f, err := Parse("cluster.toml", []byte(minimalConfig+"[policy]\n"+c.text+"\n"))
		switch {
		case c.problem != "":
			if err == nil || !strings.Contains(err.Error(), c.problem) {
				t.Errorf("%q: error %v, want %q", c.text, err, c.problem)
			}
		case err != nil || f.Cluster.Policy.Order != c.order:
			t.Errorf("%q: %v, %+v", c.text, err, f)
		}
	}
}

func TestOrder_DepthAndShortness(t *testing.T) {
	const balanced, slurm = "order = \"balanced\"\n", "order = \"slurm\"\n"
	for _, c := range []struct {
		text   string
		depth  int
		weight uint32
	}{
		{slurm, 0, 0},
		{slurm + "reservation_depth = 5", 5, 0},
		{balanced, 1, 10_000},
		{balanced + "[priority]\nage = 10\nfair_share = 20\nqos = 1000", 1, 30},
		{balanced + "reservation_depth = 5\n[priority]\nage = 10\nshortness = 7", 5, 7},
	} {
		f, err := Parse("cluster.toml", []byte(minimalConfig+"[policy]\n"+c.text+"\n"))
		if err != nil {
			t.Fatal(err)
		}
		if p := &f.Cluster.Policy; p.BackfillDepth() != c.depth || p.ShortnessWeight() != c.weight {
			t.Errorf("%q: got depth %d and weight %d, want %d and %d", c.text, p.BackfillDepth(), p.ShortnessWeight(), c.depth, c.weight)
		}
	}
}

func TestTooManyPartitions(t *testing.T) {
	text := strings.Builder{}
	text.WriteString(minimalConfig)
	for i := range partition.MaxPartitions + 1 {
		fmt.Fprintf(&text, "[[partition]]\nname = \"p%d\"\n", i)
	}
	if _, err := Parse("cluster.toml", []byte(text.String())); err == nil || !strings.Contains(err.Error(), "10001 partitions, want 10000 at most") {
		t.Errorf("error %.200v", err)
	}
}

func TestContainersAndCache(t *testing.T) {
	c := parse(t, minimalConfig).Cluster
	if !reflect.DeepEqual(c.Containers, settings.Containers{}) || c.Cache != (settings.Cache{}) {
		t.Errorf("defaults are %+v and %+v, want zero values", c.Containers, c.Cache)
	}
	c = parse(t, minimalConfig+`
[containers]
mount_home = false
remap_root = true
scope = "job"
writable = false
mounts = ["/data:/mnt:ro+nofail"]
cdi_dirs = ["/opt/cdi"]
insecure_registries = ["registry.example.com:5000"]
mirrors = ["docker.io=cache:5000/hub"]
[cache]
dir = "/nvme/cache"
size = "2G"
shared_dir = "/shared/cache"
shared_size = "1G"
`).Cluster
	want := settings.Containers{
		NoMountHome: true, RemapRoot: true, ReadOnly: true, JobScope: true,
		Mounts:  []job.ContainerMount{{Source: "/data", Target: "/mnt", Flags: []string{"ro", "nofail"}}},
		CDIDirs: []string{"/opt/cdi"}, InsecureRegistries: []string{"registry.example.com:5000"},
		Mirrors: []string{"docker.io=cache:5000/hub"},
	}
	if !reflect.DeepEqual(c.Containers, want) {
		t.Errorf("got %+v, want %+v", c.Containers, want)
	}
	if want := (settings.Cache{Dir: "/nvme/cache", SizeMB: 2048, SharedDir: "/shared/cache", SharedSizeMB: 1024}); c.Cache != want {
		t.Errorf("got %+v, want %+v", c.Cache, want)
	}
}

func TestScratch(t *testing.T) {
	f := parse(t, minimalConfig+"scratch = \"none\"\n[[node]]\nnames = \"m[1-2]\"\ncpus = 1\nmemory = 1\n[[node]]\nnames = \"big\"\ncpus = 1\nmemory = 1\nscratch = \"/nvme\"\n"+
		"[scratch]\nbase = \"/local\"\nprivate = [\"/tmp\", \"/dev/shm\"]\n")
	for _, n := range f.Cluster.Nodes {
		if want := map[string]string{"m1": "/local", "m2": "/local", "big": "/nvme"}[n.Name]; n.Scratch != want {
			t.Errorf("node %s: scratch = %q, want %q", n.Name, n.Scratch, want)
		}
	}
	if p := f.Cluster.Scratch.Private; !reflect.DeepEqual(p, []string{"/tmp", "/dev/shm"}) {
		t.Errorf("private directories %q", p)
	}
}

func TestFence(t *testing.T) {
	for _, c := range []struct {
		text string
		want partition.Fence
	}{
		{"", partition.FenceTimeout}, {"fence = \"node_timeout\"\n", partition.FenceTimeout}, {"fence = \"proof\"\n", partition.FenceProof},
		{"fence = \"lease\"\n", partition.FenceLease},
	} {
		f, err := Parse("cluster.toml", []byte(minimalConfig+"[[partition]]\nname = \"p\"\n"+c.text))
		if err != nil || f.Cluster.Partitions[0].Fence != c.want {
			t.Errorf("%q: %+v, %v", c.text, f, err)
		}
	}
	if _, err := Parse("cluster.toml", []byte(minimalConfig+"[[partition]]\nname = \"p\"\nfence = \"hope\"\n")); err == nil {
		t.Error("unknown fence value was accepted")
	}
}

// Every problem must be reported with its line number, unless it concerns the whole file.
func TestParse_ReportsProblems(t *testing.T) {
	for _, c := range []struct{ text, want string }{
		{minimalConfig + "kill_wait = 2\n", "unknown key kill_wait in [[node]]; it belongs in [timers]"},
		{minimalConfig + "time_zone = 'UTC'\n", "it belongs above the first table"},
		{minimalConfig + "name = 'n'\n", "did you mean names?"},
		{minimalConfig + "addresses = '10.0.0.[253-256]'\n", `cluster.toml:5: addresses: "10.0.0.256": want a host name`},
		{minimalConfig + "bind = '[::]'\n", "without port and brackets"},
		{minimalConfig + "[[controller]]\nname = 'c'\nhttp_port = 6817\n", "http_port: 6817 is also the controller's port"},
		{minimalConfig + "[[controller]]\nname = 'c'\nhttp_bind = 'c:6820'\n", "without port and brackets"},
		{minimalConfig + "[web]\nhttp_trusted_networks = ['lan']\n", `"lan" is not a network`},
		{minimalConfig + "[[controller]]\nname = 'c'\naddresses = 'c:6817'\n", "without port and brackets"},
		{minimalConfig + "gres = 'gpu:-1'\n", "want name:count"},
		{minimalConfig + "gres = 'gpu:2K'\n", "at most 1024 GPUs"},
		{minimalConfig + "gres = 'gpu:99999999999'\n", "at most 1024 GPUs"},
		{minimalConfig + "gres = 'fpga:4G'\ndevices = {fpga = '/dev/f'}\n", "at most 1024 devices"},
		{minimalConfig + "wieght = 2\n", "cluster.toml:5: unknown key wieght in [[node]]; did you mean weight?"},
		{minimalConfig + "[[node]]\nnames = \"m1\"\ncpus = 1\nmemory = 1\nweihgt = 1\n", "cluster.toml:9: unknown key weihgt"},
		{minimalConfig + "[timers]\nlease = \"1s\"\n", "lease: 1 s; want at least 2 s and three heartbeats"},
		{minimalConfig + "[timers]\nlease = \"5s\"\nheartbeat = \"2s\"\n", "lease: 5 s; want at least"},
		{minimalConfig + "[timer]\nkill_wait = 5\n", "cluster.toml:5: unknown key timer; did you mean timers?"},
		{minimalConfig + "[timers]\nkillwait = 5\n", "cluster.toml:6: unknown key killwait in [timers]; did you mean kill_wait?"},
		{"time_zone = \"Mars/Base\"\n" + minimalConfig, `cluster.toml:1: time_zone: "Mars/Base" is not a time zone`},
		{"time_zone = \"Local\"\n" + minimalConfig, "is not a time zone"},
		{minimalConfig + "port = 65536\n", "cluster.toml:5: port: invalid port 65536"},
		{minimalConfig + "port = \"[1-3]\"\n", "cluster.toml:5: port: 3 ports for 4 nodes"},
		{minimalConfig + "[[node]]\nnames = \"n4\"\ncpus = 1\nmemory = 1\n", "cluster.toml:6: duplicate node n4; first defined on line 2"},
		{"[[node]]\nnames = \"n1\"\nmemory = 1\n\n\n# x\n[[node]]\nnames = \"n2\"\ncpus = 0\nmemory = 1", "cluster.toml:9: cpus: want a positive number, got 0"},
		{"[[node]]\nnames = \"n1\"\ncpus = 4\nstate = \"CLOUD\"\n", "cluster.toml:1: [[node]] n1 needs cpus and memory"},
		{"[[node]]\nnames = \"n1\"\nmemory = 4\nstate = \"CLOUD\"\n", "cluster.toml:1: [[node]] n1 needs cpus"},
		{"[[node]]\ncpus = 4\nmemory = 4\n", "cluster.toml:1: [[node]] without names"},
		{minimalConfig + "sockets = 3\n", "cluster.toml:3: cpus: 8 CPUs cannot be divided among 3 sockets"},
		{minimalConfig + "sockets = 2\ncores = 2\n", "cluster.toml:3: cpus: 8, but 2 sockets of 2 cores"},
		{minimalConfig + "core_spec = 8\n", "core_spec: 8 of 8 cores leaves none"},
		{minimalConfig + "addresses = \"10.0.0.[1-3]\"\n", "gives 3 addresses for 4 nodes"},
		{minimalConfig + "[gres]\nnic_variables = [\"LD_PRELOAD\"]\n", `cluster.toml:6: "LD_PRELOAD": want the name of an environment variable`},
		{minimalConfig + "[gres]\nvisible = { gpu = \"A,B C\" }\n", `cluster.toml:6: "B C": want the name`},
		{minimalConfig + "gres = [\"gpu:a100:x:1\"]\n", `cluster.toml:5: gres: "gpu:a100:x:1": want name:count`},
		{minimalConfig + "gres = [\"gpu:2\"]\ndevices = { gpu = \"/dev/x[0-2]\" }\n", "cluster.toml:6: devices: 3 files for gpu, but gres declares 2"},
		{minimalConfig + "gres = 4\n", "gres: want a list of strings, got 4"},
		{minimalConfig + "features = [\"a b\"]\n", `feature name "a b"`},
		{minimalConfig + "[[partition]]\nname = \"p\"\nnodes = \"n[1-5],.x\"\n", "cluster.toml:7: node name \".x\""},
		{minimalConfig + "[[partition]]\nname = \"p\"\nnodes = \"n[1-\"\n", "cluster.toml:7: nodes: host list"},
		{minimalConfig + "[[partition]]\nnodes = \"n1\"\n", "cluster.toml:5: the partition has no name"},
		{minimalConfig + "[[partition]]\nname = \"p\"\n[[partition]]\nname = \"p\"\n", "cluster.toml:7: duplicate partition p"},
		{minimalConfig + "[[partition]]\nname = \"p\"\nstate = \"OFF\"\n", `cluster.toml:7: state: unknown value "OFF"`},
		{minimalConfig + "[[partition]]\nname = \"p\"\nmax_time = \"1:x\"\n", "cluster.toml:7: max_time: want minutes"},
		{minimalConfig + "[[partition]]\nname = \"p\"\nspare_nodes = 100\n", "spare_nodes 100 leaves none of its"},
		{minimalConfig + "[[partition]]\nname = \"p\"\nmax_time = 5\ndefault_time = 6\n", "default_time is more than max_time"},
		{minimalConfig + "[[partition]]\nname = \"p\"\nalternate = \"q\"\n", "alternate partition q does not exist"},
		{minimalConfig + "[[partition]]\nname = \"p\"\ndefault = true\n[[partition]]\nname = \"q\"\ndefault = true\n", "cluster.toml:10: partition q: another partition is already the default"},
		{minimalConfig + "[containers]\nmounts = [\"./data:/data\"]\n", `cluster.toml:6: mounts: invalid source "./data"`},
		{minimalConfig + "[containers]\ncdi_dirs = [\"cdi\"]\n", `cluster.toml:6: cdi_dirs: "cdi": want an absolute directory`},
		{minimalConfig + "[containers]\ninsecure_registries = [\"http://registry.example.com\"]\n", "want HOST or HOST:PORT"},
		{minimalConfig + "[containers]\nmirrors = [\"cache\"]\n", "want REGISTRY=HOST"},
		{minimalConfig + "[containers]\nmirrors = [\"docker.io=https://cache\"]\n", "want REGISTRY=HOST"},
		{minimalConfig + "[containers]\nmirrors = [\"docker.io=user:password@cache\"]\n", "want REGISTRY=HOST"},
		{minimalConfig + "[containers]\nmirrors = [\"*=cache\"]\n", "want REGISTRY=HOST"},
		{minimalConfig + "[[failure_signature]]\nname = \"disk_full\"\npattern = \"x\"\nadvice = \"y\"\n", "that of a built-in signature"},
		{minimalConfig + "[[failure_signature]]\nname = \"own\"\npattern = \"(\"\nadvice = \"y\"\n", "failure_signature own: pattern: error parsing regexp"},
		{minimalConfig + "[[failure_signature]]\nname = \"own\"\npattern = \"x*\"\nadvice = \"y\"\n", "must not match an empty line"},
		{minimalConfig + "[[failure_signature]]\nname = \"own\"\npattern = \"x\"\nadvice = \"\"\n", "advice must be one line"},
		{minimalConfig + "[[failure_signature]]\nname = \"Own\"\npattern = \"x\"\nadvice = \"y\"\n", "lowercase letters"},
		{minimalConfig + "[[option]]\nname = \"container-image\"\nhelp = \"image\"\n", "reserved for the built-in container options"},
		{minimalConfig + "[cache]\ndir = \"cache\"\n", `cluster.toml:6: dir: "cache": want an absolute directory`},
		{minimalConfig + "[cache]\ndir = \"/c\"\nshared_dir = \"/c\"\n", "want a directory other than dir"},
		{minimalConfig + "[cache]\nshared_size = \"1G\"\n", "shared_size needs shared_dir"},
		{minimalConfig + "[cache]\nshared_dir = \"/tmp/c\"\n[scratch]\nprivate = [\"/tmp\"]\n", "makes /tmp private"},
		{minimalConfig + "[scratch]\nprivate = [\"tmp\"]\n", `cluster.toml:6: private: "tmp": want an absolute directory on the nodes`},
		{minimalConfig + "[scratch]\nprivate = [\"/tmp\", \"/tmp/x\"]\n", "private: /tmp and /tmp/x are nested"},
		{minimalConfig + "[scratch]\nbase = \"/tmp\"\nprivate = [\"/tmp\"]\n", "base: /tmp is also a private directory"},
		{minimalConfig + "gpu_monitor = \"npu-monitor -v\"\n", `cluster.toml:5: gpu_monitor: "npu-monitor" is not an absolute path`},
		{minimalConfig + "scratch = \"local\"\n", `cluster.toml:5: scratch: "local": want a directory`},
		{minimalConfig + "[programs]\nprolog = \"/p\"\nprolog_epilog_timeout = 0\n", "cluster.toml:7: prolog_epilog_timeout: want at least 1s"},
		{minimalConfig + "[programs]\nreboot = \"/r\"\n[timers]\nreboot_timeout = 0\n", "cluster.toml:8: reboot_timeout: want the time that a node needs"},
		{minimalConfig + "[programs]\nepilog = \"e\"\n", "epilog: \"e\": want an absolute path or an empty string"},
		{minimalConfig + "[policy]\ndef_mem_per_cpu = 1\ndef_mem_per_node = 2\n", "cluster.toml:7: def_mem_per_cpu and def_mem_per_node are both set"},
		{minimalConfig + "[policy]\nenforce = [\"limit\"]\n", `cluster.toml:6: enforce: unknown value "limit"; did you mean limits?`},
		{minimalConfig + "[policy]\nrequeue = 1\n", "requeue: want true or false, got 1"},
		{minimalConfig + "[priority]\ntres = [\"cpu=1.2345\"]\n", "at most three decimals"},
		{minimalConfig + "[timers]\nkill_wait = \"5 s\"\n", "cluster.toml:6: kill_wait: want a time such as"},
		{minimalConfig + "[timers]\nkill_wait = -1\n", "kill_wait: want a time such as"},
		{minimalConfig + "[timers]\nunresponsive_timeout = 1\n", "less than two heartbeats"},
		{minimalConfig + "[timers]\nunkillable_step_timeout = 0\n", "want at least 1s"},
		{minimalConfig + "[programs]\nhealth_check = \"nhc\"\n", "want an absolute path"},
		{minimalConfig + "[programs]\nhealth_check_timeout = 0\n", "want at least 1s"},
		{minimalConfig + "[programs]\nhealth_check_node_state = \"IDLE,MIXD\"\n", "unknown value"},
		{minimalConfig + "[programs]\nhealth_check_node_state = \"CYCLE,START_ONLY\"\n", "START_ONLY cannot be combined"},
		{minimalConfig + "[health.repair]\nsteps = \"reboot,reset\"\n", "reset must come first"},
		{minimalConfig + "[health.repair]\nsteps = \"reboot,reboot\"\n", "listed twice"},
		{minimalConfig + "[health.repair]\nsteps = \"restart\"\n", "unknown value"},
		{minimalConfig + "[health.repair]\nsteps = \"reset\"\nprogram = \"/fix\"\n", "would never run"},
		{minimalConfig + "[health.repair]\nattempts = 11\n", "want at most 10"},
		{minimalConfig + "[health.preflight]\ntimeout = 0\n", "want at least 1s"},
		{minimalConfig + "[limits]\nmax_script = \"13M\"\n", "max_script and max_environment: want at most 14M together"},
		{minimalConfig + "[limits]\nmax_environment = \"0\"\n", "max_environment: want 1M to 13M"},
		{minimalConfig + "[limits]\nmax_array_size = 5000000\n", "at most 4000001"},
		{minimalConfig + "[limits]\nfirst_job_id = 67108864\n", "at most 67108863"},
		{minimalConfig + "[[option]]\nname = \"Big_Pages\"\nhelp = \"x\"\n", "cluster.toml:5: option Big_Pages: the name may contain only lowercase letters, digits and -"},
		{minimalConfig + "[[option]]\nname = \"image\"\n", "cluster.toml:5: option image: help must be a one-line description"},
		{minimalConfig + "[[license]]\nname = \"foo\"\n", "cluster.toml:5: license foo has no total"},
		{minimalConfig + "[[controller]]\nname = \"a\"\n[[controller]]\nname = \"b\"\n", "cluster.toml:7: 2 voting controllers tolerate no more failures"},
		{minimalConfig + "[notify]\nwebhook = 'hooks.example.org/x'\n", "cluster.toml:6: webhook: want a URL"},
		{minimalConfig + "[notify]\nwebhook = 'http://h'\nwebhook_file = '/url'\n", "cluster.toml:7: webhook_file: set either"},
		{minimalConfig + "[notify]\nprogram = 'page-me'\n", "want an absolute path"},
		{minimalConfig + "[notify]\nmin_severity = 'brokn'\n", "did you mean broken?"},
		{minimalConfig + "[notify]\ntimeout = 0\n", "timeout: want at least 1s"},
		{minimalConfig + "timers = 4\n", "unknown key timers in [[node]]"},
		{"timers = 4\n" + minimalConfig, "cluster.toml:1: timers is a table"},
		{"node = 4\n", "cluster.toml:1: node is a list of tables"},
		{"name = \"a b\"\n" + minimalConfig, "cluster name"},
		{"name = \"x\"\nname = \"y\"\n", "cluster.toml:2: "},
		{"name = \n", "cluster.toml:1: "},
		{minimalConfig + "[priority]\ntres = [\"energy=1\"]\n", "want cpu, mem, node, gres/NAME or license/NAME"},
		{minimalConfig + "[priority]\ntres = [\"cpu=1.2345\"]\n", "at most three decimals"},
		{"", "cluster.toml: the file is empty"},
		{"[limits]\nmax_node_count = 65537", "cluster.toml:2: max_node_count: want at most 65536"},
		{"[[nodeset]]\nname = \"all\"", "cluster.toml:2: node set all: the name must differ"},
		{"[[nodeset]]\nname = \"s\"\nnodes = \".x\"", "cluster.toml:3: node name \".x\""},
	} {
		_, err := Parse("cluster.toml", []byte(c.text))
		var e *Error
		if !errors.As(err, &e) || !strings.Contains(err.Error(), c.want) {
			t.Errorf("%s\ngot  %v\nwant %s", c.text, err, c.want)
		}
	}
}

func TestParse_ReportsAllProblems(t *testing.T) {
	_, err := Parse("c", []byte("colour = 1\n"+minimalConfig+"port = 0\n[polcy]\nx = 1\n"))
	var e *Error
	if !errors.As(err, &e) || len(e.Problems) != 3 || e.Problems[0].Line != 1 || e.Problems[1].Line != 6 || e.Problems[2].Line != 7 {
		t.Errorf("got %v", err)
	}
}

// Billing weights are stored per unit, and per MB for memory.
func TestBillingWeights(t *testing.T) {
	f := parse(t, minimalConfig+"[[partition]]\nname = \"p\"\ntres_billing_weights = [\"CPU=1.5\", \"mem=0.25G\", \"mem=2\", \"mem=1k\", \"mem=1T\", \"gres/gpu=3\"]\n[priority]\nbilling = \"MAX_TRES\"\nusage_reset = \"WEEKLY\"\nfair_share_rule = \"classic\"\n")
	const unit = partition.BillingUnit
	want := []job.TRESWeight{{TRES: "cpu", Weight: unit * 3 / 2}, {TRES: "mem", Weight: unit / 4096}, {TRES: "mem", Weight: 2 * unit}, {TRES: "mem", Weight: 1024 * unit}, {TRES: "mem", Weight: 1000}, {TRES: "gres/gpu", Weight: 3 * unit}}
	if got := f.Cluster.Partitions[0].Billing; !reflect.DeepEqual(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
	p := f.Cluster.Policy.Priority
	if p.Billing != job.BillMax || p.Reset != partition.ResetWeekly || !p.Classic || p.DampeningFactor != 1 {
		t.Errorf("got %+v", p)
	}
}

func TestPrices(t *testing.T) {
	f := parse(t, minimalConfig+"[policy]\nprices = [\"CPU=0.0125\", \"gres/gpu:a100=2\"]\ncurrency = \"EUR\"\n")
	want := []partition.Price{{TRES: "cpu", Millionths: 12_500}, {TRES: "gres/gpu:a100", Millionths: 2_000_000}}
	if got := f.Cluster.Pricing.Prices; !reflect.DeepEqual(got, want) || f.Cluster.Pricing.Currency != "EUR" {
		t.Errorf("got %v", got)
	}
	for _, bad := range []string{"cpu", "cpu=", "=1", "cpu=-1", "cpu=0.1234567", "cpu=free", "cpu=1\", \"cpu=2"} {
		if _, err := Parse("cluster.toml", []byte(minimalConfig+"[policy]\nprices = [\""+bad+"\"]\n")); err == nil || !strings.Contains(err.Error(), "prices") {
			t.Errorf("%s: %v", bad, err)
		}
	}
}

func TestScanLines_MultilineValues(t *testing.T) {
	text := "name = \"a\" # [x]\n[[node]]\nnames = \"\"\"n[1-2]\"\"\"\nfeatures = [\n  \"a#b\", # ]\n  'c',\n]\ncpus = 1\nmemory = 1\n\"bad key\" = 1\n"
	index := scanLines(text)
	for path, line := range map[string]int{"name": 1, "node#0": 2, "node#0.features": 4, "node#0.cpus": 8, "node#0.badkey": 10} {
		if index[path] != line {
			t.Errorf("%s is in line %d, want %d", path, index[path], line)
		}
	}
}

func TestValues(t *testing.T) {
	for _, c := range []struct {
		kind string
		raw  any
		want uint64
	}{
		{"seconds", int64(30), 30},
		{"seconds", "7d", 7 * 86400},
		{"seconds", "2000ms", 2},
		{"milliseconds", int64(30), 30},
		{"milliseconds", "2s", 2000},
		{"minutes", int64(30), 30},
		{"minutes", "30", 30},
		{"minutes", "0", 0},
		{"minutes", "30:01", 31},
		{"minutes", "1:30:00", 90},
		{"minutes", "2-12", 3600},
		{"minutes", "2d", 2880},
		{"minutes", "90s", 2},
		{"minutes", "1-00:05", 1445},
		{"minutes", "infinite", uint64(job.Unlimited)},
		{"megabytes", int64(4000), 4000},
		{"megabytes", "64G", 65536},
		{"megabytes", "1P", 1 << 30},
	} {
		if got, err := valueTypes[c.kind].parse(c.raw); err != nil || got.Uint() != c.want {
			t.Errorf("%s of %v: got %v, %v", c.kind, c.raw, got, err)
		}
	}
	for _, c := range []struct {
		kind string
		raw  any
	}{
		{"seconds", "1500ms"}, {"seconds", ""}, {"seconds", "s"}, {"seconds", "9999999999999d"}, {"seconds", true},
		{"milliseconds", "0s"}, {"minutes", "1:2:3:4"}, {"minutes", "-5"},
		{"megabytes", "4k"}, {"megabytes", "-1"}, {"megabytes", "99999999P"}, {"megabytes", int64(-1)}, {"count", int64(0)}, {"ports", int64(0)}, {"ports", "[1-x]"},
	} {
		if _, err := valueTypes[c.kind].parse(c.raw); err == nil {
			t.Errorf("%s accepted invalid value %v", c.kind, c.raw)
		}
	}
}

func TestConformanceFile(t *testing.T) {
	f, err := Load("../test/compat/conformance/cluster.toml")
	if err != nil {
		t.Fatal(err)
	}
	if len(f.Cluster.Nodes) != 4 || len(f.Cluster.Partitions) != 3 || len(f.Controllers) != 3 {
		t.Errorf("%d nodes, %d partitions, %d controllers", len(f.Cluster.Nodes), len(f.Cluster.Partitions), len(f.Controllers))
	}
}

func TestInit(t *testing.T) {
	var b strings.Builder
	err := Init(&b, Starter{
		Name: "dev", TimeZone: "Asia/Tokyo",
		Controllers: []Daemon{{Name: "c1", Addresses: []string{"127.0.0.1"}, Bind: "127.0.0.1", Port: 7001, DataDir: `/tmp/a "b"`}},
		Nodes: []StarterNodes{
			{Names: "n[1-2]", Cores: 8, MemoryMB: 8000, GRES: []string{"gpu:a100:2"}},
			{Names: "big", Cores: 2, MemoryMB: 64000},
		},
	})
	if err != nil {
		t.Fatal(err)
	}
	f := parse(t, b.String())
	if got := f.Cluster.Policy; got.DefMemory != (job.Memory{Per: job.MemoryPerCPU, MB: 950}) || !reflect.DeepEqual(got.Tasks.PropagateExcept, []string{"MEMLOCK"}) || got.Order != "balanced" {
		t.Errorf("policy %+v", got)
	}
	if f.Controllers[0].DataDir != `/tmp/a "b"` || len(f.Nodes) != 3 || len(f.Cluster.Nodes[0].GRES.Devices) != 2 {
		t.Errorf("%s", b.String())
	}
	if z := HostZone(); !zoneExists(z) {
		t.Errorf("HostZone() = %q, which is not a valid zone", z)
	}
}

// The printed defaults must match the values of a file that sets nothing.
func TestDefaults(t *testing.T) {
	got := parse(t, Defaults()+"\n"+minimalConfig).Cluster
	want := parse(t, minimalConfig).Cluster
	got.Source, want.Source = "", ""
	if got.IdleGPUs.NoticeSeconds() == want.IdleGPUs.NoticeSeconds() { // a key of version 2 stores its default only if it is written
		got.IdleGPUs = want.IdleGPUs
	}
	if !reflect.DeepEqual(got, want) {
		t.Errorf("got  %+v\nwant %+v", got, want)
	}
}

func TestReference(t *testing.T) {
	const page = "../docs/reference/cluster-toml.md"
	if os.Getenv("MUSTER_GENERATE") != "" {
		if err := os.WriteFile(page, []byte(Reference()), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	text, err := os.ReadFile(page)
	if err != nil || string(text) != Reference() {
		t.Errorf("%s is out of date (%v); run make generate", page, err)
	}
}

func FuzzParse(f *testing.F) {
	f.Add(minimalConfig)
	f.Add("[[node]]\nnames = 'n[1-'\n")
	f.Add("node = [ { names = \"a\", cpus = 1, memory = 1 } ]\n[timers]\nx = \"\"\"\n\"\"\"\n")
	f.Add("x = \"\\")
	f.Fuzz(func(t *testing.T, text string) {
		file, err := Parse("c", []byte(text))
		if (file == nil) == (err == nil) {
			t.Fatalf("got %v, %v", file, err)
		}
	})
}

func TestParseAccepted_ToleratesInvalidValues(t *testing.T) {
	before, err := ParseDaemons("in force", []byte(minimalConfig+"bind = '[::]'\n"))
	if err != nil || len(Diff(before, parse(t, minimalConfig))) == 0 {
		t.Errorf("no difference: %v", err)
	}
}

// Otherwise no configuration could be applied between an upgrade and its finalization.
func TestParse_DefaultsNeedNoNewClusterVersion(t *testing.T) {
	file, err := ParseUnder("cluster.toml", []byte("name = \"test\"\n[[controller]]\nname = \"c1\"\n[[node]]\nnames = \"n1\"\ncpus = 1\nmemory = 100\n"), settings.SlurmDefaults)
	if err != nil {
		t.Fatal(err)
	}
	if need := wire.NeedOf(&file.Cluster); need != (wire.Need{}) {
		t.Errorf("the default of %s is stored; store zero for it instead", need.Field)
	}
}

func TestDecode_NewKeyCountsEvenWithItsDefault(t *testing.T) {
	for key, want := range map[string]wire.Need{"old": {}, "new": {Version: 2, Field: "the key new in [timers]"}} {
		var table struct {
			Old bool `toml:"old"`
			New bool `toml:"new" default:"false" since:"2"`
		}
		d := new(decoder)
		d.decodeTable("timers", map[string]any{key: false}, &table)
		if d.need != want || d.problems != nil {
			t.Errorf("the key %s needs %+v, want %+v; problems: %v", key, d.need, want, d.problems)
		}
	}
}
