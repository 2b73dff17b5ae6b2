package v1

import "muster/api"

// ServiceList holds the services that the caller may see or call.
type ServiceList struct {
	Services []api.ServiceRecord `json:"services"`
}

// ServiceSettings changes a service. An omitted field keeps its value, or has its default in a new service.
type ServiceSettings struct {
	Replicas         *api.ReplicaRange `json:"replicas,omitempty"`
	ReadyPath        *string           `json:"ready_path,omitempty" doc:"A replica is ready while a GET of this path succeeds or, if it is empty, while it accepts connections."`
	StartupTimeoutMS *uint32           `json:"startup_timeout_ms,omitempty"`
	TargetRequests   *uint32           `json:"target_requests,omitempty" doc:"The open requests per replica at which scaling aims."`
	Affinity         *bool             `json:"affinity,omitempty" doc:"Send all requests of a user, or of a key, to one replica."`
	SharedUsers      []string          `json:"shared_users,omitzero" required:"false" maxItems:"1000" doc:"Replaces the users who may call the service."`
	SharedAccounts   []string          `json:"shared_accounts,omitzero" required:"false" maxItems:"1000" doc:"Replaces the accounts whose members may call the service."`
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
	Service  api.ServiceRecord `json:"service"`
	Warnings []string          `json:"warnings"`
}
