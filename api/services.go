package api

import "muster/job"

// ServiceKeyPrefix begins every key of a service. The state holds the SHA-256 hash of the whole key.
const ServiceKeyPrefix = "msk_"

// ServiceRequest creates, changes or deletes a service. A nil field keeps its value, or has its default in a new service.
type ServiceRequest struct {
	Name string `wire:"1"`
	// User names the owner if that is not the caller. Operators and coordinators may scale and delete others' services.
	User   string `wire:"2"`
	Create bool   `wire:"3"`
	Delete bool   `wire:"4"`

	Submit           *SubmitRequest `wire:"5"` // the job of each replica
	ReadyPath        *string        `wire:"6"`
	StartupTimeoutMS *uint32        `wire:"7"`
	Replicas         *ReplicaRange  `wire:"8"`
	Target           *uint32        `wire:"9"` // open requests per replica
	Users            *NameList      `wire:"10"`
	Accounts         *NameList      `wire:"11"`
	RevokeKey        string         `wire:"12"` // name of a key
	Edit             *JobEdit       `wire:"13"` // in place of Submit
	Affinity         job.TriState   `wire:"14"` // see Route.HasAffinity
}

// JobEdit changes parts of a service's job. An empty field keeps its value, as do the directory and the environment.
type JobEdit struct {
	Script  []byte   `wire:"1"`
	Command string   `wire:"2"` // the path of Script
	Args    []string `wire:"3"`
	Options []string `wire:"4"` // arguments of sbatch; each replaces the options of its name, and those that it excludes
}

// ReplicaRange holds the bounds on the number of replicas.
type ReplicaRange struct {
	Min uint32 `wire:"1" json:"min"`
	Max uint32 `wire:"2" json:"max"`
}

// NameList is a list that may be empty.
type NameList struct {
	Names []string `wire:"1"`
}

// ServiceKeyRequest adds a key to one of the caller's services. The client generates the key and sends only its hash.
type ServiceKeyRequest struct {
	Service string   `wire:"1"`
	Name    string   `wire:"2"`
	Hash    [32]byte `wire:"3"`
}

// ServiceReply holds a service after a change. Service is nil if it was deleted.
type ServiceReply struct {
	Service  *ServiceRecord `wire:"1"`
	Messages []string       `wire:"2"` // lines for the user's stderr
}

// ServiceQuery selects services. An empty field selects all.
type ServiceQuery struct {
	Name  string `wire:"1"`
	User  string `wire:"2"`
	IsOwn bool   `wire:"3"` // only the caller's services
}

// ServiceList holds the services that the caller may see or call.
type ServiceList struct {
	Services []ServiceRecord `wire:"1"`
}

// ServiceRecord is the read-only view of a service. Times are in milliseconds since the Unix epoch.
type ServiceRecord struct {
	ID       job.ServiceID `wire:"1" json:"id"`
	Name     string        `wire:"2" json:"name"`
	User     string        `wire:"3" json:"user"`
	UID      uint32        `wire:"4" json:"uid"`
	Account  string        `wire:"5" json:"account"`
	URL      string        `wire:"6" json:"url"` // "" if the cluster has no gateway
	Created  job.Time      `wire:"7" json:"created"`
	Revision uint32        `wire:"8" json:"revision"`
	// IsUpdating is set while replicas of an earlier revision are in use.
	IsUpdating       bool         `wire:"9" json:"updating"`
	Range            ReplicaRange `wire:"10" json:"range"`
	Desired          uint32       `wire:"11" json:"desired"`
	Ready            uint32       `wire:"12" json:"ready"`
	Target           uint32       `wire:"13" json:"target_requests"`
	ReadyPath        string       `wire:"14" json:"ready_path"`
	StartupTimeoutMS uint64       `wire:"15" json:"startup_timeout_ms"`
	HasAffinity      bool         `wire:"21" json:"affinity"`
	// Notes says what keeps the service from its desired state, in sentences without a period.
	Notes []string `wire:"16" json:"notes"`

	// These describe the current revision, as far as the caller could read them in a job. Command holds the script's path
	// and arguments, and Options omits the script's directives.
	Command []string `wire:"22" json:"command,omitempty"`
	Options []string `wire:"23" json:"options,omitempty"`
	WorkDir string   `wire:"24" json:"working_directory,omitempty"`

	// Replicas omits the jobs that private_data hides.
	Replicas []ReplicaRecord `wire:"17" json:"replicas"`

	// These are set only for the owner and operators.
	Users    []string           `wire:"18" json:"shared_users"`
	Accounts []string           `wire:"19" json:"shared_accounts"`
	Keys     []ServiceKeyRecord `wire:"20" json:"keys"`
}

// ReplicaRecord describes one job of a service.
type ReplicaRecord struct {
	Job      job.ID   `wire:"1" json:"job_id"`
	Revision uint32   `wire:"2" json:"revision"`
	State    string   `wire:"3" json:"state"` // as in squeue
	Nodes    string   `wire:"4" json:"nodes"` // hostlist
	Start    job.Time `wire:"5" json:"start_time,omitempty"`
	// IsReady is set while the gateways send it new requests.
	IsReady   bool   `wire:"6" json:"ready"`
	IsRetired bool   `wire:"7" json:"retired"`
	IsSurplus bool   `wire:"8" json:"surplus"`
	Status    string `wire:"9" json:"status"` // "ready", or why it is not

	// The resources are those allocated, or requested while the job is pending.
	CPUs        uint32 `wire:"10" json:"cpus"`
	GPUs        uint64 `wire:"11" json:"gpus"`
	MemoryMB    uint64 `wire:"12" json:"memory_mb"`
	TimeLimitMS uint64 `wire:"13" json:"time_limit_ms,omitempty"` // 0 if there is none
}

// ServiceKeyRecord describes a key, without its secret.
type ServiceKeyRecord struct {
	Name    string   `wire:"1" json:"name"`
	Created job.Time `wire:"2" json:"created"`
	Expires job.Time `wire:"3" json:"expires"`
}

// JobEndpoint describes a replica or a job with --expose.
type JobEndpoint struct {
	Service  string `wire:"1" json:"service,omitempty"`  // "" for --expose, or if the service was deleted
	Revision uint32 `wire:"2" json:"revision,omitempty"` // 0 for --expose
	URL      string `wire:"3" json:"url,omitempty"`
	IsReady  bool   `wire:"4" json:"ready"`
	Status   string `wire:"5" json:"status"` // "ready", or why it is not
}
