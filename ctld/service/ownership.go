package service

import (
	"sync"

	"muster/job"
)

// Owns reports whether a record with the given UID and user name is the caller's. The UID alone does not say so, because
// the next new user often gets that of a deleted account. name is "" for a record that has none.
func (r *Request) Owns(uid uint32, name string) bool {
	return uid == r.Caller.UID && (name == r.Caller.User || name == "" || uid == 0 || r.OtherNames.includes(name))
}

// OwnsJob reports whether j is the caller's.
func (r *Request) OwnsJob(j *job.Job) bool { return r.Owns(j.Owner.UID, j.Owner.User) }

// OtherNames recognizes the names under which a caller's records may have been made besides the present one. It is safe
// for concurrent use, and nil recognizes none.
type OtherNames struct {
	// Includes is called at most about once for each name, because it may wait for the name service.
	Includes func(name string) bool
	answers  sync.Map
}

func (o *OtherNames) includes(name string) bool {
	if o == nil {
		return false
	}
	answer, ok := o.answers.Load(name)
	if !ok {
		answer = o.Includes(name)
		o.answers.Store(name, answer)
	}
	return answer.(bool)
}
