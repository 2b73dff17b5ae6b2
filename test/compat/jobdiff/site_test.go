package jobdiff

import (
	"cmp"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// A site is a cluster's configuration. The zero value has four standard nodes in each partition,
// CR_Core_Memory and DefMemPerCPU=250.
type site struct {
	name        string
	selectType  string   // SelectTypeParameters
	partition   string   // further settings of each partition
	nodes       []node   // of each partition
	gpuAffinity bool     // each socket has two of the GPUs
	background  []string // the options of a job that occupies a part of the first node, the second, and so on
	focus       string   // a regular expression; only generated cases that match it are recorded
}

// memoryLimit is MaxMemPerCPU, in MB, at the site that sets it.
const memoryLimit = 300

var maxMemPerCPU = fmt.Sprint("MaxMemPerCPU=", memoryLimit)

var sites = []site{
	{name: "default"},
	{name: "gpu-affinity", gpuAffinity: true, focus: `^[^;]*gpu`},
	{name: "unequal", nodes: []node{{48, 16000, 4}, {32, 12000, 4}, {16, 8000, 2}, {24, 16000, 0}}},
	{name: "occupied", background: []string{"--cpus-per-task=12 --gpus=2 --mem=4000", "--cpus-per-task=6 --gpus=1 --mem=10000"}},
	{name: "max-mem-per-cpu", partition: maxMemPerCPU, focus: `--mem`},
	{name: "one-task-per-core", selectType: "CR_Core_Memory,CR_ONE_TASK_PER_CORE,CR_CORE_DEFAULT_DIST_BLOCK", focus: `^smt`},
	{name: "exclusive", partition: "OverSubscribe=EXCLUSIVE"},
	{name: "def-per-gpu", partition: "DefCpuPerGPU=4 DefMemPerGPU=2000", focus: `^[^;]*gpu`},
	{name: "cpu-memory", selectType: "CR_CPU_Memory", focus: `^smt`},
	{name: "def-mem-per-node", partition: "DefMemPerNode=4000"},
}

// A node has two sockets. Its memory is in MB.
type node struct{ cpus, memory, gpus int }

// standardNode is what generated jobs are sized for. No node has more memory or GPUs.
var standardNode = node{cpus: 32, memory: 16000, gpus: 4}

// threadsPerCore is indexed by the kind of node that a case names.
var threadsPerCore = map[string]int{"smt": 2, "flat": 1}

// A lane is a partition in which one case runs at a time.
type lane struct{ name, kind string }

var lanes = []lane{{"smt1", "smt"}, {"smt2", "smt"}, {"flat1", "flat"}, {"flat2", "flat"}}

// A host is a node in a lane.
type host struct {
	node
	name    string
	threads int // per core
}

func (h host) coresPerSocket() int { return h.cpus / h.threads / 2 }

// hosts returns the nodes of a lane. Their names contain the site's, because Slurm names cgroups after nodes.
func (s site) hosts(l lane) []host {
	nodes := s.nodes
	if nodes == nil {
		nodes = []node{standardNode, standardNode, standardNode, standardNode}
	}
	var hosts []host
	for i, n := range nodes {
		hosts = append(hosts, host{n, fmt.Sprintf("%s-%sn%d", s.name, l.name, i+1), threadsPerCore[l.kind]})
	}
	return hosts
}

const commonSettings = `ClusterName=peer
SlurmctldHost=localhost
SlurmUser=root
ProctrackType=proctrack/cgroup
TaskPlugin=task/cgroup
MpiDefault=none
ReturnToService=2
SelectType=select/cons_tres
DefMemPerCPU=250
GresTypes=gpu
EnforcePartLimits=ALL
KillWait=5
MessageTimeout=60
SchedulerParameters=sched_interval=1,batch_sched_delay=0,bf_interval=2
`

// writeConf writes slurm.conf, gres.conf and cgroup.conf to dir, and returns the path of the first.
// The GPUs are the files dir/dev/NODE/gpuN.
func (s site) writeConf(t *testing.T, dir string) string {
	t.Helper()
	var conf, gres strings.Builder
	fmt.Fprintf(&conf, "%sSelectTypeParameters=%s\n", commonSettings, cmp.Or(s.selectType, "CR_Core_Memory"))
	port := 17000
	for _, l := range lanes {
		var names []string
		for _, h := range s.hosts(l) {
			names = append(names, h.name)
			port++
			fmt.Fprintf(&conf, "NodeName=%s NodeAddr=127.0.0.1 Port=%d Sockets=2 CoresPerSocket=%d ThreadsPerCore=%d RealMemory=%d",
				h.name, port, h.coresPerSocket(), h.threads, h.memory)
			if h.gpus > 0 {
				fmt.Fprintf(&conf, " Gres=gpu:a100:%d", h.gpus)
			}
			conf.WriteString("\n")
			s.writeGRES(&gres, dir, h)
		}
		fmt.Fprintf(&conf, "PartitionName=%s Nodes=%s DefaultTime=30 MaxTime=1-0 %s\n", l.name, strings.Join(names, ","), s.partition)
	}
	writeFile(t, filepath.Join(dir, "gres.conf"), gres.String())
	writeFile(t, filepath.Join(dir, "cgroup.conf"), "ConstrainDevices=yes\nConstrainRAMSpace=yes\nConstrainSwapSpace=yes\n")
	return writeFile(t, filepath.Join(dir, "slurm.conf"), conf.String())
}

func (s site) writeGRES(gres *strings.Builder, dir string, h host) {
	prefix := fmt.Sprintf("NodeName=%s Name=gpu Type=a100 File=%s/dev/%[1]s/gpu", h.name, dir)
	switch cores := h.coresPerSocket(); {
	case s.gpuAffinity:
		fmt.Fprintf(gres, "%s[0-1] Cores=0-%d\n%[1]s[2-3] Cores=%[3]d-%d\n", prefix, cores-1, cores, 2*cores-1)
	case h.gpus > 0:
		fmt.Fprintf(gres, "%s[0-%d]\n", prefix, h.gpus-1)
	}
}

// gpuTopology describes a node with gpuAffinity as nvidia-smi topo -m does. Muster detects the affinity instead
// of importing it; a development cluster derives it from the NUMA domains.
const gpuTopology = `	GPU0	GPU1	GPU2	GPU3	CPU Affinity	NUMA Affinity
GPU0	X	NODE	SYS	SYS	0-15	0
GPU1	NODE	X	SYS	SYS	0-15	0
GPU2	SYS	SYS	X	NODE	16-31	1
GPU3	SYS	SYS	NODE	X	16-31	1
`

func writeFile(t *testing.T, path, text string) string {
	t.Helper()
	if err := os.WriteFile(path, []byte(text), 0o644); err != nil {
		t.Fatal(err)
	}
	return path
}
