package api

import (
	"time"

	"muster/job"
)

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
	Min uint32 `wire:"1"`
	Max uint32 `wire:"2"`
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

// ServiceRecord is the read-only view of a service.
type ServiceRecord struct {
	ID       job.ServiceID `wire:"1"`
	Name     string        `wire:"2"`
	User     string        `wire:"3"`
	UID      uint32        `wire:"4"`
	Account  string        `wire:"5"`
	URL      string        `wire:"6"` // "" if the cluster has no gateway
	Created  job.Time      `wire:"7"`
	Revision uint32        `wire:"8"`
	// IsUpdating is set while replicas of an earlier revision are in use.
	IsUpdating       bool         `wire:"9"`
	Range            ReplicaRange `wire:"10"`
	Desired          uint32       `wire:"11"`
	Ready            uint32       `wire:"12"`
	Target           uint32       `wire:"13"`
	ReadyPath        string       `wire:"14"`
	StartupTimeoutMS uint64       `wire:"15"`
	HasAffinity      bool         `wire:"21"`
	// IsIdle is set while the service is to have no replica until the next request.
	IsIdle bool `wire:"25,since=2"`
	// Notes says what keeps the service from its desired state, in sentences without a period.
	Notes []string `wire:"16"`

	// These describe the current revision, as far as the caller could read them in a job. Command holds the script's path
	// and arguments, and Options omits the script's directives.
	Command []string `wire:"22"`
	Options []string `wire:"23"`
	WorkDir string   `wire:"24"`

	// Replicas omits the jobs that private_data hides.
	Replicas []ReplicaRecord `wire:"17"`

	// These are set only for the owner and operators.
	Users    []string           `wire:"18"`
	Accounts []string           `wire:"19"`
	Keys     []ServiceKeyRecord `wire:"20"`
}

// ReplicaRecord describes one job of a service.
type ReplicaRecord struct {
	Job      job.ID   `wire:"1"`
	Revision uint32   `wire:"2"`
	State    string   `wire:"3"` // as in squeue
	Nodes    string   `wire:"4"` // hostlist
	Start    job.Time `wire:"5"`
	// IsReady is set while the gateways send it new requests.
	IsReady   bool   `wire:"6"`
	IsRetired bool   `wire:"7"`
	IsSurplus bool   `wire:"8"`
	Status    string `wire:"9"` // "ready", or why it is not

	// The resources are those allocated, or requested while the job is pending.
	CPUs        uint32 `wire:"10"`
	GPUs        uint64 `wire:"11"`
	MemoryMB    uint64 `wire:"12"`
	TimeLimitMS uint64 `wire:"13"` // 0 if there is none
}

// ServiceKeyRecord describes a key, without its secret.
type ServiceKeyRecord struct {
	Name    string   `wire:"1"`
	Created job.Time `wire:"2"`
	Expires job.Time `wire:"3"`
	// IsRenewable is set if a use of the key moves Expires.
	IsRenewable bool `wire:"4,since=2"`
}

// HasExpired reports whether the gateways refuse the key.
func (k *ServiceKeyRecord) HasExpired(now job.Time) bool { return now >= k.Expires }

// ExpiresSoon reports whether the key is in its last 30 days, and in the last quarter of its life.
func (k *ServiceKeyRecord) ExpiresSoon(now job.Time) bool {
	return !k.HasExpired(now) && k.Expires.Sub(now) < min(30*24*time.Hour, k.Expires.Sub(k.Created)/4)
}

// JobEndpoint describes a replica or a job with --expose.
type JobEndpoint struct {
	Service  string `wire:"1"` // "" for --expose, or if the service was deleted
	Revision uint32 `wire:"2"` // 0 for --expose
	URL      string `wire:"3"` // "" without a gateway
	IsReady  bool   `wire:"4"`
	Status   string `wire:"5"` // "ready", or why it is not
	HasEnded bool   `wire:"6"` // unlike the job's state, this tells that it will not be requeued
}
