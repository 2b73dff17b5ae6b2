package schedbench

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"

	"muster/accounting"
	"muster/conf/settings"
	"muster/internal/hostlist"
	"muster/job"
	"muster/partition"
	"muster/state"
)

// Workload is the cluster and job mix of a World in the forms that a running cluster accepts. It
// has no advance reservations, dependencies or arrays. It is not safe for concurrent use.
type Workload struct {
	cluster settings.Cluster
	shapes  []job.Request
	rng     *rand.Rand
}

// NewWorkload returns the workload for s.Nodes nodes and s.Shapes distinct requests.
func NewWorkload(s Size) *Workload {
	w := &Workload{cluster: newCluster(s), rng: rand.New(rand.NewPCG(1, 2))}
	for range s.Shapes {
		w.shapes = append(w.shapes, randomRequest(w.rng, &s))
	}
	return w
}

// Nodes returns the nodes in configuration order. The caller must not modify them.
func (w *Workload) Nodes() []partition.Node { return w.cluster.Nodes }

// NextJob returns a random job of a random user.
func (w *Workload) NextJob() state.NewJob { return randomJob(w.rng, w.shapes) }

// ClusterTables returns the node, partition, block and license tables for cluster.toml.
func (w *Workload) ClusterTables() string {
	var b strings.Builder
	nodes := w.cluster.Nodes
	first := 0
	for i := range nodes {
		if i+1 == len(nodes) || !slices.Equal(nodes[i].Features, nodes[i+1].Features) {
			b.WriteString(NodeTable(nodes[first : i+1]))
			first = i + 1
		}
	}
	for _, p := range w.cluster.Partitions {
		fmt.Fprintf(&b, "[[partition]]\nname = %q\nnodes = %q\npriority_tier = %d\ntopology = %q\n", p.Name, p.NodeList, p.PriorityTier, p.Topology)
		if p.MaxTime != 0 {
			fmt.Fprintf(&b, "max_time = %d\n", p.MaxTime)
		}
	}
	for _, block := range w.cluster.Topologies[0].Leaves {
		fmt.Fprintf(&b, "[[block]]\nname = %q\ntopology = %q\nnodes = %q\n", block.Name, topologyName, hostlist.Compress(block.Nodes))
	}
	for _, l := range w.cluster.Licenses {
		fmt.Fprintf(&b, "[[license]]\nname = %q\ntotal = %d\n", l.Name, l.Total)
	}
	return b.String()
}

// NodeTable returns the cluster.toml table for nodes that differ only by name.
func NodeTable(nodes []partition.Node) string {
	var names, features []string
	for i := range nodes {
		names = append(names, nodes[i].Name)
	}
	n := &nodes[0]
	for _, f := range n.Features {
		features = append(features, strconv.Quote(f))
	}
	table := fmt.Sprintf("[[node]]\nnames = %q\nsockets = %d\ncores = %d\nmemory = %d\nweight = %d\nfeatures = [%s]\n",
		hostlist.Compress(names), n.Declared.Sockets, n.Declared.CoresPerSocket, n.Declared.MemoryMB, n.Weight, strings.Join(features, ", "))
	if gpus := n.GRES.Devices; len(gpus) > 0 {
		table += fmt.Sprintf("gres = [\"gpu:%s:%d\"]\n", gpus[0].Type, len(gpus))
	}
	return table
}

// AccountCommands returns the arguments of the sacctmgr calls that create the QOS, accounts and
// users. guarantee is as in Size.
func (w *Workload) AccountCommands(guarantee uint64) [][]string {
	var commands [][]string
	for _, c := range registryChanges(Size{Guarantee: guarantee}) {
		switch a := c.Assoc; {
		case c.QOS != nil:
			args := []string{"add", "qos", c.QOS.Name, fmt.Sprint("Priority=", c.QOS.Priority)}
			args = appendTRES(args, "GrpTRES", c.QOS.Limits.GrpTRES)
			commands = append(commands, appendTRES(args, "MaxTRESPerUser", c.QOS.PerUser.TRES))
		case a != nil && a.User != "":
			commands = append(commands, []string{"add", "user", a.User, "Account=" + a.Account})
		case a != nil:
			args := []string{"add", "account", a.Account, "QOS=" + strings.Join(a.QOS, ","), "DefaultQOS=" + a.QOS[0]}
			if n, ok := a.Limits.MaxJobs.Get(); ok {
				args = append(args, fmt.Sprint("MaxJobs=", n))
			}
			commands = append(commands, appendTRES(appendTRES(args, "GrpTRES", a.Limits.GrpTRES), "GuaranteedTRES", a.GuaranteedTRES))
		}
	}
	return commands
}

// appendTRES appends a sacctmgr setting such as GrpTRES=cpu=8,gres/gpu=2, unless list is empty.
func appendTRES(args []string, key string, list accounting.TRESList) []string {
	if len(list) == 0 {
		return args
	}
	var items []string
	for _, t := range list {
		items = append(items, fmt.Sprintf("%s=%d", t.Name, t.Count))
	}
	return append(args, key+"="+strings.Join(items, ","))
}

// IsUnlimited reports whether neither the account nor the QOS of a job from NextJob has limits.
func IsUnlimited(j *state.NewJob) bool {
	return j.Owner.UID%2 == 1 && (j.QOS == "plain" || j.QOS == "high")
}
