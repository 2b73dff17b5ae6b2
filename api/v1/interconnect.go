package v1

// Interconnect says how the GPUs and NICs of a host are connected, like nvidia-smi topo -m.
type Interconnect struct {
	GPUs  []InterconnectGPU `json:"gpus"`
	NICs  []InterconnectNIC `json:"nics"`
	Links [][]string        `json:"links" doc:"A matrix of names such as NV18, PIX and SYS. Its rows and columns are the GPUs, followed by the NICs."`
}

// InterconnectGPU is a GPU of an Interconnect.
type InterconnectGPU struct {
	Index int    `json:"index"`
	Type  string `json:"type,omitempty" example:"h100"`
	Cores string `json:"cores,omitempty" example:"0-23" doc:"The cores that are close to it."`
	NUMA  *int   `json:"numa,omitempty" doc:"Its NUMA node. Omitted if that is unknown."`
}

// InterconnectNIC is a NIC of an Interconnect.
type InterconnectNIC struct {
	Name string `json:"name"`
	Role string `json:"role,omitempty" doc:"fabric, storage or control."`
	RDMA bool   `json:"rdma"`
}
