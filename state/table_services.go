package state

import (
	"cmp"
	"iter"
	"slices"
	"time"

	"muster/internal/paged"
	"muster/job"
)

// Service keeps a number of jobs running that serve HTTP, its replicas (muster service).
type Service struct {
	ID      job.ServiceID `wire:"1"`
	Name    string        `wire:"2"` // unique among the owner's services
	UID     uint32        `wire:"3"` // the owner
	User    string        `wire:"4"`
	Created job.Time      `wire:"5"`

	Current Template `wire:"6"`
	// Previous is the latest template whose replicas have been ready. It is nil once one of Current has been.
	Previous *Template `wire:"7"`

	Scale   Scale  `wire:"8"`
	Desired uint32 `wire:"9"` // the number of replicas, between Scale.Min and Scale.Max
	// HasAffinity makes the gateways keep each caller on one replica.
	HasAffinity bool `wire:"15"`

	Sharing Sharing      `wire:"10"`
	Keys    []ServiceKey `wire:"11"`

	// Replicas lists the service's jobs, oldest first, until the leader has seen them end.
	Replicas []job.ID `wire:"12"`
	// ReleasedAt is when a job last left Replicas.
	ReleasedAt job.Time `wire:"13"`
	// Version counts the changes by users and the added replicas, which invalidate the leader's decisions.
	Version uint64 `wire:"14"`
}

// Template is one revision of a service's job. It holds the submission as the user made it, because each replica
// passes admission again.
type Template struct {
	Revision uint32    `wire:"1"`
	Owner    job.Owner `wire:"2"` // no replica is submitted once its Origin is revoked
	// Unprivileged is set if the submission came from a compute node or a portal.
	Unprivileged     bool         `wire:"3"`
	Request          job.Request  `wire:"4"`
	Requeue          job.TriState `wire:"5"`
	Account          string       `wire:"6"` // as resolved when the template was created
	ReadyPath        string       `wire:"7"` // see job.Endpoint
	StartupTimeoutMS job.Time     `wire:"8"` // counted from the start of a replica

	Status TemplateStatus `wire:"9"`
}

// TemplateStatus records how the replicas of a template have fared.
type TemplateStatus struct {
	// StartupMS is the longest that a replica took to become ready, or 0 if none has. It never falls, so a replica that
	// needs a successor keeps needing one.
	StartupMS job.Time `wire:"1"`
	// Failures counts consecutive failures. FailedAt and Failure describe the latest.
	Failures uint32   `wire:"2"`
	FailedAt job.Time `wire:"3"`
	Failure  string   `wire:"4"`
	// FailedJob is the replica of the latest failure if its own end was that failure, and otherwise 0.
	FailedJob job.ID `wire:"6"`
	// Refusal says why the latest replica was not admitted, or is "".
	Refusal string `wire:"5"`
}

// The delay after a failure doubles from the first to the maximum.
const (
	firstReplicaBackoff = 2 * time.Second
	maxReplicaBackoff   = 5 * time.Minute
)

// RetryAt returns the earliest time for a new replica.
func (s *TemplateStatus) RetryAt() job.Time {
	if s.Failures == 0 {
		return 0
	}
	return s.FailedAt.Add(min(firstReplicaBackoff<<min(s.Failures-1, 16), maxReplicaBackoff))
}

// Scale holds the bounds on the number of replicas.
type Scale struct {
	Min uint32 `wire:"1"`
	Max uint32 `wire:"2"`
	// Target is the number of open requests per replica that scaling aims at.
	Target uint32 `wire:"3"`
}

// Sharing lists who may call a service besides its owner.
type Sharing struct {
	Users    []string   `wire:"1"`
	Accounts []string   `wire:"2"` // includes their sub-accounts
	Origin   job.Origin `wire:"3"` // of the request that set the lists, which end with it
}

// ServiceKey is a credential for calling one service.
type ServiceKey struct {
	Name    string     `wire:"1"`
	Hash    SecretHash `wire:"2"` // SHA-256 of the key as the user sees it
	Created job.Time   `wire:"3"`
	Origin  job.Origin `wire:"4"`
	Expires job.Time   `wire:"5"`
	// IsRenewable is set if neither the user nor the site chose the key's lifetime; see Snapshot.RenewFrom.
	IsRenewable bool `wire:"6,since=2"`
}

// Label returns the service's job.HostLabel.
func (v *Service) Label() string { return job.HostLabel(v.Name, v.UID) }

// Serving returns the template from which the desired number of replicas is kept.
func (v *Service) Serving() *Template { return cmp.Or(v.Previous, &v.Current) }

// Templates returns the current template and, if there is one, the previous one.
func (v *Service) Templates() []*Template {
	if v.Previous == nil {
		return []*Template{&v.Current}
	}
	return []*Template{&v.Current, v.Previous}
}

// Template returns the template with the given revision, or nil if it is no longer kept.
func (v *Service) Template(revision uint32) *Template {
	for _, t := range v.Templates() {
		if t.Revision == revision {
			return t
		}
	}
	return nil
}

// clone returns a copy whose templates and lists of keys and replicas may be changed.
func (v *Service) clone() *Service {
	c := *v
	if v.Previous != nil {
		c.Previous = new(*v.Previous)
	}
	c.Keys = slices.Clone(v.Keys)
	c.Replicas = slices.Clone(v.Replicas)
	return &c
}

type serviceRow struct {
	Service
	hash Hash
}

// Services yields all services in the order of their IDs. A service that has not changed keeps its address.
func (s *Snapshot) Services() iter.Seq[*Service] {
	return func(yield func(*Service) bool) {
		for _, row := range paged.All(&s.services) {
			if !yield(&row.Service) {
				return
			}
		}
	}
}

// Service returns a service, or nil if there is none with that ID.
func (s *Snapshot) Service(id job.ServiceID) *Service {
	if row := s.services.Get(uint64(id)); row != nil {
		return &row.Service
	}
	return nil
}

// ServiceByName returns a user's service, or nil. It scans all services.
func (s *Snapshot) ServiceByName(uid uint32, name string) *Service {
	for v := range s.Services() {
		if v.UID == uid && v.Name == name {
			return v
		}
	}
	return nil
}

// Replicas returns the jobs of a service, oldest first. They include retired jobs and some that have just ended.
func (s *Snapshot) Replicas(v *Service) []*job.Job {
	var jobs []*job.Job
	for _, id := range v.Replicas {
		if j := s.Job(id); j != nil {
			jobs = append(jobs, j)
		}
	}
	return jobs
}

// BlobUsers yields the requests whose scripts and environments must be kept: those of jobs and of services.
func (s *Snapshot) BlobUsers() iter.Seq[*job.Request] {
	return func(yield func(*job.Request) bool) {
		for j := range s.Jobs() {
			if !yield(j.Request) {
				return
			}
		}
		for v := range s.Services() {
			for _, t := range v.Templates() {
				if !yield(&t.Request) {
					return
				}
			}
		}
	}
}

// putService stores a service, which must not be modified afterwards.
func (t *tables) putService(v *Service) {
	row := &serviceRow{Service: *v}
	row.hash = t.hasher.hashRecord(tableServices, uint64(v.ID), &row.Service)
	t.charge(len(t.hasher.buf) / bytesPerWork)
	t.countTemplates(&row.Service, 1)
	t.removeService(v.ID)
	t.work.hash.add(row.hash)
	paged.Set(&t.work.services, t.epoch, uint64(v.ID), row)
}

func (t *tables) removeService(id job.ServiceID) {
	if old := t.work.services.Get(uint64(id)); old != nil {
		t.work.hash.sub(old.hash)
		t.countTemplates(&old.Service, -1)
		paged.Set(&t.work.services, t.epoch, uint64(id), nil)
	}
}

// countTemplates adds a service's templates to the references to blobs and to the owner's quotas if sign is 1, and
// removes them if it is -1.
func (t *tables) countTemplates(v *Service, sign int) {
	for _, template := range v.Templates() {
		t.work.blobs.add(&template.Request, int32(sign))
		owner, request := t.hasher.measureJob(&template.Owner, &template.Request)
		for _, item := range appendItems(nil, &owner, &request) {
			t.work.quotas.addItem(item, sign)
		}
	}
}
