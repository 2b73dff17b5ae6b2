package v1

// NodeTopology describes how the GPUs and NICs of a node are connected. If that is unknown, it has a
// single domain without cores, in which every GPU is attached directly.
type NodeTopology struct {
	Domains   []TopologyDomain `json:"domains" doc:"Empty if the node has no GPUs."`
	Fabrics   []TopologyFabric `json:"fabrics"`
	OtherNICs []TopologyNIC    `json:"other_nics" doc:"NICs that are not in the NUMA domain of any GPU."`
}

// TopologyDomain is a NUMA domain that has GPUs.
type TopologyDomain struct {
	Socket   *int             `json:"socket,omitempty" doc:"Omitted if it is unknown, if the cores span sockets, or if the node has only one."`
	Cores    string           `json:"cores,omitempty" example:"0-31"`
	Branches []TopologyBranch `json:"branches"`
	NICs     []TopologyNIC    `json:"nics" doc:"NICs that share no PCIe switch with a GPU."`
}

// TopologyBranch is a PCIe switch with its devices, or a GPU that is not known to share a switch.
type TopologyBranch struct {
	Switch bool          `json:"switch"`
	GPUs   []TopologyGPU `json:"gpus"`
	NICs   []TopologyNIC `json:"nics"`
}

// TopologyGPU is a GPU, a MIG slice or another accelerator.
type TopologyGPU struct {
	Name string `json:"name" example:"gpu3" doc:"The GRES name and the device index."`
	Type string `json:"type,omitempty" example:"h100"`
}

// TopologyNIC is a network interface card.
type TopologyNIC struct {
	Name string `json:"name" example:"mlx5_0"`
	Role string `json:"role,omitempty" enum:"fabric,storage,control"`
}

// TopologyFabric is a group of GPUs that reach each other without PCIe.
type TopologyFabric struct {
	Kind     string   `json:"kind" enum:"NVLink,Infinity Fabric"`
	GPUs     []string `json:"gpus"`
	MinLinks int      `json:"min_links" doc:"The fewest links between two directly connected GPUs."`
	MaxLinks int      `json:"max_links"`
	FullMesh bool     `json:"full_mesh" doc:"Every pair of the GPUs is connected directly."`
}
