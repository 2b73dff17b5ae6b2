package settings

import (
	"slices"

	"muster/gres"
	"muster/job"
	"muster/partition"
)

// SubmitRule is a declarative site policy for submitted and updated jobs, the counterpart of a
// simple job_submit plugin (slurm.conf(5), JobSubmitPlugins). It applies to a job that matches
// every non-empty condition; a list matches if any entry does. A rule either rejects the job or
// sets some of its fields.
type SubmitRule struct {
	Name       string      `wire:"1" toml:"name" doc:"Rule name. Required."`
	Users      []string    `wire:"2" toml:"users" names:"user" doc:"Condition: the job's user is in this list."`
	Groups     []string    `wire:"3" toml:"groups" names:"group" doc:"Condition: one of the user's groups is in this list."`
	Accounts   []string    `wire:"4" toml:"accounts" names:"account" doc:"Condition: the job's account, requested or default, is in this list."`
	Partitions []string    `wire:"5" toml:"partitions" names:"partition" doc:"Condition: one of the job's partitions, requested or default, is in this list."`
	QOS        []string    `wire:"6" toml:"qos" names:"QOS" doc:"Condition: the job's QOS, requested or default, is in this list."`
	Device     string      `wire:"7" toml:"device" doc:"Condition: the job requests a GRES with this name, such as gpu."`
	NodesOver  uint32      `wire:"8" toml:"nodes_over" type:"count" doc:"Condition: the job requests more nodes than this, through a node count (the upper bound of a range), a node list, or tasks per node. A task count alone does not match, because the number of nodes is only known when the job starts."`
	TimeOver   job.Minutes `wire:"9" toml:"time_over" type:"minutes" doc:"Condition: the job's time limit, requested or default, is longer than this."`

	Reject        string   `wire:"10" toml:"refuse" doc:"Reject the job and show the user this one-line message."`
	SetPartitions []string `wire:"11" toml:"set_partitions" names:"partition" doc:"Set the job's partitions."`
	SetAccount    string   `wire:"12" toml:"set_account" names:"account" doc:"Set the job's account."`
	SetQOS        string   `wire:"13" toml:"set_qos" names:"QOS" doc:"Set the job's QOS."`
}

// RuleInput holds the job attributes that submit rules match and modify.
type RuleInput struct {
	User       string
	Groups     []string
	Account    string
	Partitions []string
	QOS        string
	Devices    []string // names of the requested GRES
	Nodes      uint32
	Limit      job.Minutes // longest time limit that the job could get, or job.Unlimited
}

// ApplyRules applies the rules to a in order, so that each rule sees the changes made by earlier
// ones. It returns the first rule that rejects the job, or nil.
func ApplyRules(rules []SubmitRule, a *RuleInput) *SubmitRule {
	for i := range rules {
		r := &rules[i]
		if !r.matches(a) {
			continue
		}
		if r.Reject != "" {
			return r
		}
		if len(r.SetPartitions) > 0 {
			a.Partitions = slices.Clone(r.SetPartitions)
		}
		if r.SetAccount != "" {
			a.Account = r.SetAccount
		}
		if r.SetQOS != "" {
			a.QOS = r.SetQOS
		}
	}
	return nil
}

// matches reports whether a job satisfies all conditions of the rule.
func (r *SubmitRule) matches(a *RuleInput) bool {
	return matchesAny(r.Users, a.User) && matchesAny(r.Groups, a.Groups...) && (len(r.Accounts) == 0 || partition.ListsName(r.Accounts, a.Account)) &&
		matchesAny(r.Partitions, a.Partitions...) && (len(r.QOS) == 0 || partition.ListsName(r.QOS, a.QOS)) &&
		(r.Device == "" || slices.Contains(a.Devices, r.Device)) &&
		(r.NodesOver == 0 || a.Nodes > r.NodesOver) &&
		(r.TimeOver == 0 || a.Limit > r.TimeOver)
}

// matchesAny reports whether list contains any of the values. An empty list matches everything.
func matchesAny(list []string, values ...string) bool {
	return len(list) == 0 || slices.ContainsFunc(values, func(v string) bool { return slices.Contains(list, v) })
}

// RequestedGRESNames returns the sorted, distinct names of the GRES in a request.
func RequestedGRESNames(g *job.GRESRequest) []string {
	var kinds []string
	for _, spec := range []gres.Spec{g.PerNode, g.PerJob, g.PerSocket, g.PerTask} {
		for _, item := range spec {
			if item.Count > 0 && !slices.Contains(kinds, item.Name) {
				kinds = append(kinds, item.Name)
			}
		}
	}
	slices.Sort(kinds)
	return kinds
}

// RequestedNodes returns the largest node count that a request implies through --nodes, --nodelist,
// --ntasks-per-node and --spare-nodes. A task count alone yields 1, because its node count is not
// known until the job starts.
func RequestedNodes(q *job.Request) uint32 {
	q = q.WithSpares()
	s := &q.Size
	nodes := max(1, s.MinNodes, s.MaxNodes, uint32(len(q.Placement.Nodes)))
	if per := uint32(s.TasksPerNode); per > 0 && s.Tasks > 0 {
		nodes = max(nodes, (s.Tasks-1)/per+1)
	}
	return nodes
}

// HasGroupRules reports whether any submit rule has a condition on groups.
func (c *Cluster) HasGroupRules() bool {
	return slices.ContainsFunc(c.Rules, func(r SubmitRule) bool { return len(r.Groups) > 0 })
}
