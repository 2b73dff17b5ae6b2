package state

import (
	"fmt"
	"slices"
	"strings"

	"muster/internal/version"
	"muster/internal/wire"
	"muster/job"
	"muster/state/auditfields"
)

// Limits on services. docs/user/services.md lists them.
const (
	// MaxReplicas limits Scale.Max.
	MaxReplicas      = 256
	maxUserServices  = 32
	maxServiceKeys   = 64
	maxTemplateBytes = 64 << 10 // options, without the script and the environment
)

// ChangeService creates, changes or deletes a user's service. A nil or empty field changes nothing.
type ChangeService struct {
	UID    uint32 `wire:"1"`
	Name   string `wire:"2"`
	Create bool   `wire:"3"` // needs Template and Scale
	Delete bool   `wire:"4"` // also cancels the replicas

	Template  *Template    `wire:"5"` // becomes the next revision; its Revision and Status are ignored
	Scale     *Scale       `wire:"6"`
	Sharing   *Sharing     `wire:"7"`
	AddKey    *ServiceKey  `wire:"8"`
	RevokeKey string       `wire:"9"` // name of a key
	Affinity  job.TriState `wire:"10"`
}

// Kind implements Command.
func (*ChangeService) Kind() Kind { return KindChangeService }

func (c *ChangeService) apply(m *Machine) Result {
	next, res := m.work.changedService(c, m.work.now)
	if res.Code != OK {
		return res
	}
	if c.Delete {
		m.cancelReplicas(next.Replicas, "belonged to a service that was deleted")
		m.removeService(next.ID)
		return Result{}
	}
	if c.Create {
		m.work.counters.Service++
	}
	m.putService(next)
	return Result{}
}

// CheckServiceChange returns the result that c would have. Handlers call it so that a rejected script never reaches
// the Raft log.
func (s *Snapshot) CheckServiceChange(c *ChangeService) Result {
	_, res := s.changedService(c, s.now)
	return res
}

// changedService returns the service as c leaves it.
func (s *Snapshot) changedService(c *ChangeService, now job.Time) (*Service, Result) {
	v := s.ServiceByName(c.UID, c.Name)
	switch {
	case c.Create && v != nil:
		return nil, Result{Code: Exists, Text: fmt.Sprintf("service %s already exists; change it with muster service update", c.Name)}
	case c.Create && (c.Template == nil || c.Scale == nil):
		return nil, Result{Code: Invalid, Text: "a new service needs a script and a number of replicas"}
	case c.Create && s.countServices(c.UID) >= maxUserServices:
		return nil, Result{Code: TooLarge, Text: fmt.Sprintf("a user may have at most %d services; delete one", maxUserServices)}
	case c.Create:
		v = &Service{ID: s.counters.Service + 1, Name: c.Name, UID: c.UID, User: c.Template.Owner.User, Created: now}
	case v == nil:
		return nil, Result{Code: Invalid, Text: fmt.Sprintf("service %s does not exist", c.Name)}
	}
	v = v.clone()
	v.Version++
	if c.Template != nil {
		if err := s.checkTemplate(v, c.Template); err != nil {
			return nil, Result{Code: Invalid, Text: err.Error()}
		}
		v.addRevision(*c.Template)
	}
	if c.Scale != nil {
		if err := c.Scale.check(s.Version()); err != nil {
			return nil, Result{Code: Invalid, Text: err.Error()}
		}
		v.Scale = *c.Scale
		v.Desired = v.Scale.Clamp(v.Desired)
	}
	if c.Sharing != nil {
		v.Sharing = *c.Sharing
	}
	if c.Affinity != job.Default {
		v.HasAffinity = c.Affinity == job.Yes
	}
	v.Keys = s.ListedKeys(v)
	if err := v.changeKeys(c, now); err != nil {
		return nil, Result{Code: Invalid, Text: err.Error()}
	}
	return v, Result{}
}

func (s *Snapshot) countServices(uid uint32) (n int) {
	for v := range s.Services() {
		if v.UID == uid {
			n++
		}
	}
	return n
}

func (s *Snapshot) checkTemplate(v *Service, t *Template) error {
	if t.Owner.UID != v.UID {
		return fmt.Errorf("only the owner of service %s may change what it runs", v.Name)
	}
	if err := checkSize("service's options", wire.Size(t), maxTemplateBytes); err != nil {
		return err
	}
	return s.CheckJobSizes([]NewJob{{Owner: t.Owner, Request: t.Request}})
}

// addRevision makes t the current template. The one that it replaces is kept if it is known to work.
func (v *Service) addRevision(t Template) {
	if v.Current.Status.StartupMS > 0 {
		v.Previous = new(v.Current)
	}
	t.Revision = v.Current.Revision + 1
	t.Status = TemplateStatus{}
	v.Current = t
}

func (s *Scale) check(cluster version.Cluster) error {
	switch {
	case s.Min > s.Max || s.Max > MaxReplicas:
		return fmt.Errorf("invalid number of replicas %d-%d: want MIN or MIN-MAX, up to %d", s.Min, s.Max, MaxReplicas)
	case s.StartsOnRequest() && cluster < 2:
		return fmt.Errorf("a service cannot scale up from 0 replicas; use 1-%d, or 0 to stop it", s.Max)
	case s.Target == 0:
		return fmt.Errorf("the target of open requests per replica must be at least 1")
	}
	return nil
}

// StartsOnRequest reports whether the service has no replica while it is idle. A stopped service has a Max of 0 instead.
func (s *Scale) StartsOnRequest() bool { return s.Min == 0 && s.Max > 0 }

// Clamp returns the number of replicas within the bounds that is closest to n.
func (s *Scale) Clamp(n uint32) uint32 { return min(max(n, s.Min), s.Max) }

func (v *Service) changeKeys(c *ChangeService, now job.Time) error {
	find := func(name string) int {
		return slices.IndexFunc(v.Keys, func(k ServiceKey) bool { return k.Name == name })
	}
	if c.AddKey != nil { // an expired key gives up its name and its place
		isFull := len(v.Keys) >= maxServiceKeys
		v.Keys = slices.DeleteFunc(v.Keys, func(k ServiceKey) bool { return now >= k.Expires && (isFull || k.Name == c.AddKey.Name) })
	}
	switch {
	case c.RevokeKey != "":
		at := find(c.RevokeKey)
		if at < 0 {
			return fmt.Errorf("service %s has no key named %.64q", v.Name, c.RevokeKey)
		}
		v.Keys = slices.Delete(v.Keys, at, at+1)
	case c.AddKey == nil:
	case find(c.AddKey.Name) >= 0:
		return fmt.Errorf("service %s already has a key named %s; revoke it, or choose another name", v.Name, c.AddKey.Name)
	case len(v.Keys) >= maxServiceKeys:
		return fmt.Errorf("a service may have at most %d keys; revoke one", maxServiceKeys)
	default:
		key := *c.AddKey
		key.Created = now
		v.Keys = append(v.Keys, key)
	}
	return nil
}

// serviceFields returns the audited fields of a service, which exclude the hashes of its keys.
func serviceFields(v *Service) []auditfields.Field {
	if v == nil {
		return nil
	}
	var keys []string
	for _, k := range v.Keys {
		keys = append(keys, k.Name)
	}
	return []auditfields.Field{
		{Name: "User", Value: v.User},
		{Name: "Revision", Value: auditfields.FormatUint(v.Current.Revision)},
		{Name: "Origin", Value: v.Current.Owner.Origin.String()},
		{Name: "Replicas", Value: fmt.Sprintf("%d-%d", v.Scale.Min, v.Scale.Max)},
		{Name: "Target", Value: auditfields.FormatUint(v.Scale.Target)},
		{Name: "Affinity", Value: fmt.Sprint(v.HasAffinity)},
		{Name: "Users", Value: strings.Join(v.Sharing.Users, ",")},
		{Name: "Accounts", Value: strings.Join(v.Sharing.Accounts, ",")},
		{Name: "Keys", Value: strings.Join(keys, ",")},
	}
}

// AddReplica submits an admitted job as a replica of a service, or records why it was not admitted.
type AddReplica struct {
	Service  job.ServiceID `wire:"1"`
	Version  uint64        `wire:"2"` // the Service.Version on which the decision is based
	Revision uint32        `wire:"3"`
	Job      *NewJob       `wire:"4"`
	Refusal  string        `wire:"5"` // if Job is nil
}

// Kind implements Command.
func (*AddReplica) Kind() Kind { return KindAddReplica }

func (c *AddReplica) apply(m *Machine) Result {
	v := m.work.Service(c.Service)
	if v == nil || v.Version != c.Version || v.Template(c.Revision) == nil {
		return Result{Code: Conflict, Text: "the service has changed"}
	}
	v = v.clone()
	t := v.Template(c.Revision)
	if c.Job == nil {
		t.Status.Refusal = c.Refusal
		m.putService(v)
		return Result{}
	}
	n := *c.Job
	if n.Owner.UID != v.UID || n.Tasks != nil || n.Request.Cron.Spec != "" {
		return Result{Code: Invalid, Text: "a replica must belong to the service's owner, and be a single job"}
	}
	if err := m.work.trust.CheckOrigin(n.Owner.Origin); err != nil {
		return Result{Code: Invalid, Text: err.Error()}
	}
	n.Request.Endpoint = &job.Endpoint{Service: v.ID, Revision: t.Revision, ReadyPath: t.ReadyPath}
	res := (&Submit{Jobs: []NewJob{n}}).apply(m)
	if res.Code == OK {
		t.Status.Refusal = ""
		v.Replicas = append(v.Replicas, res.Jobs...)
		v.Version++
		m.putService(v)
	}
	return res
}

// UpdateReplicas applies the leader's decisions about a service, other than new replicas.
type UpdateReplicas struct {
	Service job.ServiceID `wire:"1"`
	Version uint64        `wire:"2"` // the Service.Version on which the decisions are based
	Desired *uint32       `wire:"3"`

	Retire []Retirement `wire:"4"`
	Cancel []job.ID     `wire:"5"`
	// Release lists the replicas that have ended or are no longer in memory.
	Release []job.ID `wire:"6"`
	// Surplus and Needed list the replicas for which job.Job.IsSurplus is to be set and cleared.
	Surplus []job.ID `wire:"7"`
	Needed  []job.ID `wire:"8"`
	// Recovered lists the revisions whose failures are over.
	Recovered []uint32 `wire:"9"`
	// RenewKeys names keys that are in use and due for renewal.
	RenewKeys []string `wire:"10,since=2"`
}

// Retirement takes a replica out of the gateways' routes.
type Retirement struct {
	Job job.ID `wire:"1"`
	// Cause completes "job 12 ...", such as "was not ready after 10m0s".
	Cause     string `wire:"2"`
	IsFailure bool   `wire:"3"`
}

// Kind implements Command.
func (*UpdateReplicas) Kind() Kind { return KindUpdateReplicas }

// IsEmpty reports whether c changes nothing.
func (c *UpdateReplicas) IsEmpty() bool {
	return c.Desired == nil && len(c.Retire)+len(c.Cancel)+len(c.Release)+len(c.Surplus)+len(c.Needed)+len(c.Recovered)+len(c.RenewKeys) == 0
}

func (c *UpdateReplicas) apply(m *Machine) Result {
	v := m.work.Service(c.Service)
	if v == nil || v.Version != c.Version {
		return Result{Code: Conflict, Text: "the service has changed"}
	}
	v = v.clone()
	if c.Desired != nil {
		v.Desired = v.Scale.Clamp(*c.Desired)
	}
	for _, t := range v.Templates() {
		if slices.Contains(c.Recovered, t.Revision) {
			t.Status.Failures = 0
			t.Status.Failure = ""
			t.Status.FailedJob = 0
		}
	}
	for i := range v.Keys {
		if k := &v.Keys[i]; slices.Contains(c.RenewKeys, k.Name) && m.work.IsDueForRenewal(k, m.work.now) {
			k.Expires = m.work.now.Add(KeyLifetime)
		}
	}
	for _, retirement := range c.Retire {
		m.retireReplica(v, retirement)
	}
	for _, j := range m.work.Replicas(v) {
		isSurplus := slices.Contains(c.Surplus, j.ID) || j.IsSurplus && !slices.Contains(c.Needed, j.ID)
		if isSurplus != j.IsSurplus && !j.IsTerminal() {
			r := m.edit(j.ID)
			r.IsSurplus = isSurplus
			m.put(r)
		}
	}
	m.cancelReplicas(slices.DeleteFunc(slices.Clone(c.Cancel), func(id job.ID) bool { return !slices.Contains(v.Replicas, id) }), "was canceled")
	v.Replicas = slices.DeleteFunc(v.Replicas, func(id job.ID) bool {
		j := m.work.Job(id)
		isReleased := slices.Contains(c.Release, id) && (j == nil || j.IsTerminal())
		if isReleased {
			v.ReleasedAt = m.work.now
		}
		return isReleased
	})
	m.putService(v)
	return Result{}
}

// retireReplica retires a replica of v, a private copy.
func (m *Machine) retireReplica(v *Service, c Retirement) {
	j := m.work.Job(c.Job)
	if j == nil || j.RetiredAt != 0 || !slices.Contains(v.Replicas, j.ID) {
		return
	}
	// Replicas that were submitted before the latest failure have not waited for its backoff, and do not add to it.
	if t := v.Template(j.Request.Endpoint.Revision); c.IsFailure && t != nil && (t.Status.Failures == 0 || j.Times.Submit > t.Status.FailedAt) {
		t.Status.Failures++
		t.Status.FailedAt = m.work.now
		t.Status.Failure = fmt.Sprintf("job %d %s", j.ID, c.Cause)
		t.Status.FailedJob = 0
		if j.HasFailed() {
			t.Status.FailedJob = j.ID
		}
	}
	if !j.IsTerminal() {
		r := m.edit(j.ID)
		r.retire(m.work.now, c.Cause)
		m.put(r)
	}
}

// retire takes a replica out of the gateways' routes. It does nothing to another job.
func (r *jobRow) retire(now job.Time, cause string) {
	if r.Request.IsReplica() && r.RetiredAt == 0 {
		r.RetiredAt = now
		r.RetiredFor = cause
	}
}

// cancelReplicas retires and cancels those of the jobs that have not finished.
func (m *Machine) cancelReplicas(ids []job.ID, cause string) {
	for _, id := range ids {
		if j := m.work.Job(id); j != nil && !j.IsTerminal() {
			r := m.edit(id)
			r.retire(m.work.now, cause)
			m.put(r)
			m.terminateJob(m.edit(id), &Terminate{FinalState: job.Cancelled})
		}
	}
}

// recordStartup notes that a replica has become ready for the first time in its attempt.
func (m *Machine) recordStartup(j *job.Job) {
	v := m.work.Service(j.Request.Endpoint.Service)
	if v == nil || v.Template(j.Request.Endpoint.Revision) == nil || j.RetiredAt != 0 {
		return
	}
	v = v.clone()
	t := v.Template(j.Request.Endpoint.Revision)
	t.Status.StartupMS = max(t.Status.StartupMS, m.work.now-j.DisturbedAt(), 1)
	if t == &v.Current {
		v.Previous = nil
	}
	m.putService(v)
}
