package pages

import (
	v1 "muster/api/v1"
)

// MaxNodePage bounds NodeMapQuery.Limit and v1.NodeSearch.Limit.
const MaxNodePage = 1000

// NodeMapQuery selects nodes. A node must match every filter that is set.
type NodeMapQuery struct {
	v1.NodeFilter
	Format string `query:"format" enum:"map,table" default:"map" doc:"table leaves groups empty."`
	Sort   string `query:"sort" doc:"The order of nodes: name, state, gpus, cpus, utilization or temperature, with a leading - for descending order. By state, the nodes with problems come last. The default is name."`
	Offset int    `query:"offset" minimum:"0"`
	Limit  int    `query:"limit" minimum:"0" maximum:"1000" default:"50"`
}

// NodeMap has the selected nodes twice: all of them in a compact form for a map, and one page in detail.
type NodeMap struct {
	Total      int            `json:"total" doc:"The number of nodes in the cluster."`
	Matched    int            `json:"matched" doc:"The number of selected nodes."`
	States     map[string]int `json:"states" doc:"How many nodes each value of the state filter would select."`
	Partitions []string       `json:"partitions" doc:"All partitions of the cluster."`
	Grouping   string         `json:"grouping" enum:"block,switch,partition,name" doc:"What the groups are."`
	Groups     []NodeGroup    `json:"groups"`
	Nodes      []NodeRow      `json:"nodes"`
	GPUs       v1.GPUCount    `json:"gpus" doc:"The sum over all types of GPUs of the listed nodes."`
	KeptGPUs   []v1.KeptGPUs  `json:"kept_gpus,omitempty" doc:"What the reserved ones are kept for."`
	Rollout    *v1.Rollout    `json:"rollout,omitempty" doc:"The rolling update, until it has ended."`
}

// NodeRow is a node that a NodeMap has in detail.
type NodeRow struct {
	v1.NodeSummary
	GPUMarks []GPUMark `json:"gpu_marks"`
}

// GPUMark describes one GPU. Its health is apart from its use, because a job can hold a faulty GPU, and a healthy one can be
// out of service with its node.
type GPUMark struct {
	Use    string `json:"use" enum:"free,allocated,reserved,used_outside,out_of_service" doc:"As GPUCount counts it."`
	Faulty bool   `json:"faulty,omitempty"`
}

// NotMeasured stands for a missing measurement in a NodeGroup.
const NotMeasured = -1

// NodeGroup is a group of the map. Each list has one element for each node; see NodeSummary.
type NodeGroup struct {
	Name          string   `json:"name"`
	Names         []string `json:"names"`
	States        []string `json:"states"`
	Conditions    []int    `json:"conditions"`
	GPUs          []int    `json:"gpus_total"`
	AllocatedGPUs []int    `json:"gpus_allocated"`
	CPUs          []int    `json:"cpus_total"`
	AllocatedCPUs []int    `json:"cpus_allocated"`
	Utilization   []int    `json:"utilization_percent" doc:"-1 if not measured."`
	Celsius       []int    `json:"temperature_celsius" doc:"-1 if not measured."`
}

// NodeSetQuery names the nodes of an action.
type NodeSetQuery struct {
	Nodes string `query:"nodes" required:"true" maxLength:"16384" doc:"A hostlist."`
}

// NodeSet says what draining or resuming a list of nodes would change.
type NodeSet struct {
	Problem   string     `json:"problem,omitempty" doc:"Why the list is invalid. The other fields are then empty."`
	Count     int        `json:"count"`
	InService NodeSubset `json:"in_service" doc:"The nodes that a drain would change."`
	Drained   NodeSubset `json:"drained"`
	Disabled  NodeSubset `json:"disabled" doc:"The nodes that a resume would change."`
}

// NodeSubset is a part of a NodeSet.
type NodeSubset struct {
	Names    string `json:"names" doc:"A hostlist."`
	Count    int    `json:"count"`
	JobCount int    `json:"job_count"`
}
