package conf

import (
	"cmp"
	"fmt"
	"io"
	"os"
	"strings"

	"muster/gres"
)

// Starter holds the settings from which Init generates a cluster file.
type Starter struct {
	Name        string // cluster name; "" means "cluster"
	TimeZone    string // IANA name; "" means UTC
	Controllers []Daemon
	Nodes       []StarterNodes
	// Joining is the size of a node that will join without a table. It can only lower def_mem_per_cpu. Optional.
	Joining *StarterNodes
	// MaxNodeCount allows dynamic nodes up to this total; 0 omits the key.
	MaxNodeCount uint32
	User         string // user that the controllers switch to; "" omits the key
	Order        string // value of [policy] order; "" omits the key
	// ExpectGPUs writes a billing weight for GPUs even if Nodes has none, and the settings by which a real cluster
	// shares its GPU nodes.
	ExpectGPUs    bool
	SubmitOnNodes bool // value of [access] submit_on_nodes
	// Administrators lists the users with administrator rights besides root.
	Administrators []string
}

// StarterNodes describes a group of identical nodes for Init.
type StarterNodes struct {
	Names    string // hostlist expression
	Cores    uint32 // on one socket, with one thread each; 0 means 1
	MemoryMB uint64
	GRES     []string // in cluster.toml syntax, such as gpu:a100:8
}

func (n StarterNodes) cpus() uint64 { return uint64(max(n.Cores, 1)) }

// count returns the number of each node's devices with a GRES name. It skips invalid GRES, which Parse reports.
func (n StarterNodes) count(name string) uint64 {
	var count uint64
	for _, text := range n.GRES {
		if spec, err := gres.ParseSpec(text); err == nil {
			count += spec.Count(name)
		}
	}
	return count
}

// Init writes a commented starter cluster file to w. The file sets a default memory per CPU, bills
// GPUs and does not propagate the MEMLOCK limit; its comments explain why. Init returns an error,
// and writes nothing, if the result does not pass Parse.
func Init(w io.Writer, s Starter) error {
	var b strings.Builder
	b.WriteString("# Muster cluster configuration. See docs/reference/cluster-toml.md for all keys.\n" +
		"# Validate this file with muster conf check; list the defaults with muster conf show --defaults.\n")
	writeString(&b, "name", s.Name)
	writeString(&b, "time_zone", s.TimeZone)
	writeString(&b, "user", s.User)
	for _, c := range s.Controllers {
		writeController(&b, c)
	}
	for _, n := range s.Nodes {
		writeNodes(&b, n)
	}
	b.WriteString("\n[[partition]]\nname = \"main\"\nnodes = \"ALL\"\ndefault = true\n")
	writeBillingWeights(&b, s)
	if s.MaxNodeCount != 0 {
		fmt.Fprintf(&b, "\n[limits]\n# Nodes with a dynamic join token register themselves, up to this number.\nmax_node_count = %d\n", s.MaxNodeCount)
	}
	if s.SubmitOnNodes {
		b.WriteString("\n[access]\n# Users log in to the nodes, and submit there.\nsubmit_on_nodes = true\n")
	}
	writePolicy(&b, s)
	if s.ExpectGPUs {
		fmt.Fprintf(&b, gpuPolicy, memSpecPercent)
	}
	writeTurns(&b, s)
	if s.ExpectGPUs {
		b.WriteString(gresTable)
	}
	if _, err := Parse("new cluster file", []byte(b.String())); err != nil {
		return err
	}
	_, err := io.WriteString(w, b.String())
	return err
}

// memSpecPercent is the mem_spec_percent of a new cluster.
const memSpecPercent = 5

// gpuPolicy continues the [policy] table. It takes memSpecPercent.
const gpuPolicy = `# A job with GPUs that names no CPUs or memory gets its GPUs' share of the node.
def_share_per_gpu = true
# An idle GPU keeps enough cores and memory to start a job, and the GPUs' shares
# leave room for a small job.
gpu_node_reserves = true
# The part of each node's memory that stays with the system and login shells.
mem_spec_percent = %d
`

const gresTable = `
[gres]
# A job that names only GPUs stays on one node if one is large enough.
one_node = true
# Set this to keep programs that are started without srun or sbatch off the GPUs.
close_to_logins = false
`

func writeController(b *strings.Builder, c Daemon) {
	b.WriteString("\n[[controller]]\n")
	writeString(b, "name", c.Name)
	writeList(b, "addresses", c.Addresses)
	writeString(b, "bind", c.Bind)
	if c.Port != 0 {
		fmt.Fprintf(b, "port = %d\n", c.Port)
	}
	if c.HTTPPort != 0 {
		fmt.Fprintf(b, "http_port = %d\n", c.HTTPPort)
	}
	writeString(b, "data_dir", c.DataDir)
}

func writeNodes(b *strings.Builder, n StarterNodes) {
	b.WriteString("\n[[node]]\n")
	writeString(b, "names", n.Names)
	fmt.Fprintf(b, "sockets = 1\ncores = %d # per socket\nthreads = 1 # per core\nmemory = \"%dM\"\n", n.cpus(), n.MemoryMB)
	writeList(b, "gres", n.GRES)
}

// defaultCPUsPerGPU is the billing weight of a GPU while the GPU nodes are unknown. It suits a node
// with 64 CPUs and 8 GPUs.
const defaultCPUsPerGPU = 8

// billsLargestShare reports whether a job is billed for the largest of its CPUs, memory and GPUs. One that takes all of
// a node's memory then pays about as much as for the GPUs that it blocks. The weight of memory suits 8 GB for each CPU.
func (s Starter) billsLargestShare() bool { return s.ExpectGPUs && s.Order != "" }

// writeBillingWeights bills an accelerator like the CPUs that come with it, on the node type that has most.
func writeBillingWeights(b *strings.Builder, s Starter) {
	var weights string
	for _, name := range gres.AcceleratorNames() {
		var weight uint64
		for _, n := range s.Nodes {
			if count := n.count(name); count > 0 {
				weight = max(weight, (n.cpus()+count-1)/count)
			}
		}
		if weight > 0 || name == gres.GPU && s.ExpectGPUs {
			weights += fmt.Sprintf(`, "gres/%s=%d"`, name, cmp.Or(weight, defaultCPUsPerGPU))
		}
	}
	if weights == "" {
		return
	}
	if s.billsLargestShare() {
		weights = `, "mem=0.125G"` + weights
	}
	fmt.Fprintf(b, `# What jobs are charged for in fair share. Without weights only CPUs count, and
# GPUs are free. Weigh a GPU like the number of CPUs per GPU of your GPU nodes.
tres_billing_weights = ["cpu=1"%s]
`, weights)
}

// defaultMemoryPerCPU is def_mem_per_cpu, in MB, while the nodes are unknown. Nearly every machine
// has this much for each CPU.
const defaultMemoryPerCPU = 1000

// memoryPerCPU returns the memory, in MB, that n has for jobs per CPU.
func (s Starter) memoryPerCPU(n StarterNodes) uint64 {
	mb := n.MemoryMB
	if s.ExpectGPUs {
		mb -= mb * memSpecPercent / 100
	}
	return mb / n.cpus()
}

func writePolicy(b *strings.Builder, s Starter) {
	share := uint64(defaultMemoryPerCPU)
	for i, n := range s.Nodes {
		if perCPU := s.memoryPerCPU(n); i == 0 || perCPU < share {
			share = perCPU
		}
	}
	if s.Joining != nil {
		share = min(share, s.memoryPerCPU(*s.Joining))
	}
	fmt.Fprintf(b, `
[policy]
# Default memory per CPU for jobs that request none, ideally the lowest ratio of
# memory to CPUs among the nodes. Without it, such a job gets all of a node's
# memory and no other job can share the node.
def_mem_per_cpu = "%dM"
# Do not propagate the submitting shell's locked-memory limit to jobs: it is
# usually too low for InfiniBand and GPU libraries.
propagate_except = ["MEMLOCK"]
`, max(share, 1))
	if len(s.Administrators) > 0 {
		b.WriteString("# Users besides root who may change accounts and the configuration.\n")
		writeList(b, "administrators", s.Administrators)
	}
	if s.Order != "" {
		b.WriteString("# Start short jobs first, without starving long ones. Use \"slurm\" to order\n" +
			"# jobs only by priority and submit time.\n")
		writeString(b, "order", s.Order)
	}
}

// writeTurns ends the [policy] table, and writes the [priority] table. A cluster that keeps Slurm's order gets neither setting.
func writeTurns(b *strings.Builder, s Starter) {
	if s.Order == "" {
		return
	}
	b.WriteString(`# Send a preempted job the signal that it asked for with --signal, so that it saves.
send_user_signal = true

[priority]
# Users take turns: whoever holds and has lately used least goes next. No accounts
# are needed, and no running job is stopped.
take_turns = true
`)
	if s.billsLargestShare() {
		b.WriteString("# A job is charged for the largest of its weighted CPUs, memory and GPUs.\nbilling = \"MAX_TRES\"\n")
	}
}

// writeString writes a key with a string value, unless the value is empty.
func writeString(b *strings.Builder, key, value string) {
	if value != "" {
		fmt.Fprintf(b, "%s = %s\n", key, quote(value))
	}
}

func writeList(b *strings.Builder, key string, values []string) {
	var quoted []string
	for _, v := range values {
		quoted = append(quoted, quote(v))
	}
	if len(quoted) > 0 {
		fmt.Fprintf(b, "%s = [%s]\n", key, strings.Join(quoted, ", "))
	}
}

// quote returns s as a TOML basic string.
func quote(s string) string {
	var b strings.Builder
	b.WriteByte('"')
	for _, r := range s {
		switch {
		case r == '"' || r == '\\':
			b.WriteByte('\\')
			b.WriteRune(r)
		case r < ' ' || r == 0x7f:
			fmt.Fprintf(&b, `\u%04X`, r)
		default:
			b.WriteRune(r)
		}
	}
	b.WriteByte('"')
	return b.String()
}

// HostZone returns the IANA name of this host's time zone, taken from TZ, /etc/timezone or the
// target of /etc/localtime. It falls back to "UTC".
func HostZone() string {
	if tz := strings.TrimPrefix(os.Getenv("TZ"), ":"); zoneExists(tz) {
		return tz
	}
	if text, err := os.ReadFile("/etc/timezone"); err == nil && zoneExists(strings.TrimSpace(string(text))) {
		return strings.TrimSpace(string(text))
	}
	if target, err := os.Readlink("/etc/localtime"); err == nil {
		if _, name, ok := strings.Cut(target, "/zoneinfo/"); ok && zoneExists(name) {
			return name
		}
	}
	return "UTC"
}
