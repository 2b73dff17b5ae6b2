package v1

// ServiceSettings changes a service. An omitted field keeps its value, or has its default in a new service.
type ServiceSettings struct {
	Replicas       *ReplicaRange `json:"replicas,omitempty"`
	ReadyPath      *string       `json:"ready_path,omitempty" doc:"A replica is ready while a GET of this path succeeds or, if it is empty, while it accepts connections."`
	StartupTimeout *Seconds      `json:"startup_timeout_seconds,omitempty" minimum:"0" maximum:"4000000"`
	TargetRequests *uint32       `json:"target_requests,omitempty" doc:"The open requests per replica at which scaling aims."`
	Affinity       *bool         `json:"affinity,omitempty" doc:"Send all requests of a user, or of a key, to one replica."`
	SharedUsers    []string      `json:"shared_users,omitzero" required:"false" maxItems:"1000" doc:"Replaces the users who may call the service."`
	SharedAccounts []string      `json:"shared_accounts,omitzero" required:"false" maxItems:"1000" doc:"Replaces the accounts whose members may call the service."`
}

// ServiceCreation creates a service of the caller.
type ServiceCreation struct {
	Name string        `json:"name" maxLength:"64"`
	Job  JobSubmission `json:"job" doc:"Each replica. Its script must listen on $MUSTER_PORT."`
	ServiceSettings
}

// ServiceUpdate changes a service.
type ServiceUpdate struct {
	Job       *JobSubmission `json:"job,omitempty" doc:"Replaces the script and all options of the replicas, in a rolling update."`
	Script    string         `json:"script,omitempty" doc:"Replaces only the script. It cannot be combined with job."`
	Options   []string       `json:"options,omitempty" doc:"Replaces only these options of sbatch, such as --gpus=2. It cannot be combined with job."`
	RevokeKey string         `json:"revoke_key,omitempty" doc:"The name of a key to remove."`
	ServiceSettings
}

// ChangedService is the result of a change to a service.
type ChangedService struct {
	Service  Service  `json:"service"`
	Warnings []string `json:"warnings"`
}

// DeletedService is the result of muster service delete.
type DeletedService struct {
	Name string `json:"name"`
}

// ReplicaRange holds the bounds on the number of replicas.
type ReplicaRange struct {
	Min uint32 `json:"min"`
	Max uint32 `json:"max"`
}

// Service describes a service and its replicas.
type Service struct {
	ID         uint64 `json:"service_id"`
	Name       string `json:"name"`
	User       string `json:"user"`
	UID        uint32 `json:"uid"`
	Account    string `json:"account"`
	URL        string `json:"url,omitempty" doc:"Omitted if the cluster has no gateway."`
	CreateTime Time   `json:"create_time"`
	Revision   uint32 `json:"revision"`
	Updating   bool   `json:"updating" doc:"Replicas of an earlier revision are in use."`

	Range          ReplicaRange `json:"range"`
	Desired        uint32       `json:"desired" doc:"The number of replicas that it should have now."`
	Ready          uint32       `json:"ready" doc:"The number of replicas that get requests."`
	Idle           bool         `json:"idle" doc:"It has scaled to 0 replicas for lack of requests, and the next request starts one."`
	TargetRequests uint32       `json:"target_requests"`
	ReadyPath      string       `json:"ready_path"`
	StartupTimeout Seconds      `json:"startup_timeout_seconds"`
	Affinity       bool         `json:"affinity"`
	Notes          []string     `json:"notes" doc:"What keeps the service from its desired state, in sentences without a period."`

	Command          []string  `json:"command,omitempty" doc:"The path and arguments of the current script. Like options and working_directory, it is omitted if the caller could not read it in a job."`
	Options          []string  `json:"options,omitempty" doc:"Without the directives in the script."`
	WorkingDirectory string    `json:"working_directory,omitempty"`
	Replicas         []Replica `json:"replicas" doc:"Without the jobs that private_data hides."`

	SharedUsers    []string     `json:"shared_users" doc:"Like shared_accounts and keys, it is empty except for the owner and operators."`
	SharedAccounts []string     `json:"shared_accounts"`
	Keys           []ServiceKey `json:"keys"`
}

// Replica describes one job of a service.
type Replica struct {
	JobID     uint32  `json:"job_id"`
	Revision  uint32  `json:"revision"`
	State     string  `json:"state" doc:"As squeue prints it."`
	Nodes     string  `json:"nodes,omitempty" doc:"A hostlist."`
	StartTime Time    `json:"start_time,omitzero"`
	Ready     bool    `json:"ready" doc:"The gateways send it new requests."`
	Retired   bool    `json:"retired"`
	Surplus   bool    `json:"surplus"`
	Status    string  `json:"status" doc:"ready, or why it is not."`
	CPUs      uint32  `json:"cpus" doc:"Allocated, or requested while the job is pending. The same holds for GPUs and memory."`
	GPUs      uint64  `json:"gpus"`
	Memory    Bytes   `json:"memory_bytes"`
	TimeLimit Seconds `json:"time_limit_seconds,omitempty" doc:"Omitted if there is no limit."`
}

// ServiceKey describes a key, without its secret.
type ServiceKey struct {
	Name       string `json:"name"`
	CreateTime Time   `json:"create_time"`
	ExpireTime Time   `json:"expire_time,omitzero"`
}

// CreatedServiceKey is a new key, with its secret.
type CreatedServiceKey struct {
	Service    string `json:"service"`
	Name       string `json:"name"`
	Key        string `json:"key" doc:"The bearer token. It cannot be shown again."`
	ExpireTime Time   `json:"expire_time"`
}

// JobEndpoint describes a replica or a job with --expose.
type JobEndpoint struct {
	Service  string `json:"service,omitempty" doc:"Omitted for --expose, or if the service was deleted."`
	Revision uint32 `json:"revision,omitempty" doc:"Omitted for --expose."`
	URL      string `json:"url,omitempty"`
	Ready    bool   `json:"ready"`
	Status   string `json:"status" doc:"ready, or why it is not."`
}
