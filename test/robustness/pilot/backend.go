package pilot

import (
	"context"
	"fmt"
	"os/exec"
	"strings"
	"syscall"
	"time"

	"muster/cmd/muster/dev/hardware"
	"muster/test/robustness/pilot/check"
)

// Backend is a running cluster with the configuration of ClusterConfig and the controllers c1 to c3.
type Backend interface {
	// Command returns a command that runs a bash script on a host, in a directory that the user may
	// write on all nodes. The host is a node, loginHost or adminHost. On a node, $noded is the daemon's
	// PID and $data its data directory.
	Command(ctx context.Context, host, user, script string) *exec.Cmd
	// Log returns the log of Muster's daemons on a node or controller.
	Log(host string) ([]byte, error)
	// Machine returns the simulated hardware of a node.
	Machine(node string) hardware.Machine

	// PowerOff kills all processes of a node or controller at once.
	PowerOff(host string) error
	// PowerOn boots a host. Where mounts are real, those of a node are late.
	PowerOn(host string) error
	// RestartDaemon restarts the daemon of a node or controller.
	RestartDaemon(host string) error
	// SignalController sends a signal to the daemon of a controller.
	SignalController(host string, signal syscall.Signal) error
	// ControlNoded stops or starts a node's daemon cleanly; verb is "stop" or "start".
	ControlNoded(verb, node string) error
	// SetConnected cuts a node off the network, or connects it again.
	SetConnected(node string, connected bool) error
	// SetMountStalled makes a node's network file system stop answering, or answer again.
	SetMountStalled(node string, stalled bool) error
}

// Site is a Backend with real hosts and a directory service.
type Site interface {
	Backend
	// Shutdown stops a node in an orderly way.
	Shutdown(node string) error
	// SetDirectory stops or starts the directory, sets its latency, and expires the hosts' caches.
	SetDirectory(running bool, latency time.Duration) error
	// SetMember adds a user to the group "project" or removes it, and expires the hosts' caches.
	SetMember(user string, member bool) error
	// Install installs the packages of a release on a host, which restarts its daemons.
	Install(host string, release Release) error
}

// Release selects a set of packages.
type Release int

// The releases of a Site.
const (
	Current   Release = iota // the working tree, with which the site starts
	Successor                // see test/framework/successor
)

// Layout says where things are on a Backend.
type Layout struct {
	Users      []string
	Dir        string // a directory that all hosts share and that no disturbance affects; it has a container's files in "image"
	LocalDir   string // the same directory on this machine
	Scratch    string // the base of the scratch directories
	ConfigFile string // cluster.toml on adminHost
	URL        string // of the REST API, from loginHost
}

// Hosts of a Backend, besides the nodes.
const (
	loginHost = "login1"
	adminHost = "c1"
)

const (
	cpusPerNode   = 16
	memoryPerNode = 4096 // MB
	memoryPerCPU  = 100  // MB, by default
	gpusPerNode   = 4
	shardsPerNode = 8
	reservedNode  = "n6" // it belongs to the reservation "course"
)

var controllers = []string{adminHost, "c2", "c3"}

var nodes = []string{"n1", "n2", "n3", "n4", "n5", reservedNode}

// inventory describes the nodes.
func inventory() []check.Node {
	var all []check.Node
	for i, name := range nodes {
		all = append(all, check.Node{
			Name: name, GPUType: either(i < 4, "h100", "a100"), Reserved: name == reservedNode,
			Resources: check.Resources{CPUs: cpusPerNode, MemoryMB: memoryPerNode, GPUs: gpusPerNode, Shards: shardsPerNode},
		})
	}
	return all
}

// ClusterConfig returns the tables of cluster.toml other than the controllers. Timers are shortened, and
// the policies for health and recovery are the defaults.
func ClusterConfig(scratch string) string {
	var declared strings.Builder
	for _, n := range inventory() {
		fmt.Fprintf(&declared, `
[[node]]
names = %q
cpus = %d
memory = "%dM"
gres = ["gpu:%s:%d", "shard:%d"]
`, n.Name, n.CPUs, n.MemoryMB, n.GPUType, n.GPUs, n.Shards)
	}
	return declared.String() + fmt.Sprintf(`
[[partition]]
name = "main"
priority_tier = 2
tres_billing_weights = [] # the checks take RawUsage for CPU seconds

[[partition]]
name = "low"
tres_billing_weights = []

[policy]
def_mem_per_cpu = "%dM"
def_share_per_gpu = false # the checks derive a job's resources from its options
mem_spec_percent = 0
enforce = ["associations", "limits"]
preempt = "partition_prio"
reclaim_min_run_time = %q
reclaim_grace_time = %q
resize_interval = "5s"

[timers]
kill_wait = %q
lease = %q
node_timeout = "90s"

[recovery]
spare_wait = %q
max_backoff = %q

[scratch]
base = %q
keep_unsaved = "1s"
`, memoryPerCPU, check.ReclaimMinRunTime, check.ReclaimGraceTime, check.KillWait, check.Lease, check.SpareWait, check.MaxBackoff, scratch)
}
