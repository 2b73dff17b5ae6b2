package query

import (
	"slices"

	"muster/api"
	"muster/api/slurm"
	"muster/ctld/service"
	"muster/job"
	"muster/state"
)

// keptFrom tells whether the cluster keeps what a word of PrivateData names from the
// caller (slurm.conf(5)). Root and operators see all.
func keptFrom(snap *state.Snapshot, r *service.Request, word string) bool {
	return slices.Contains(snap.Cluster().Policy.PrivateData, word) && !r.Operates(snap)
}

// sight is whose jobs and use a caller may see: his own and those of accounts that he
// coordinates, or all.
type sight struct {
	all      bool
	uid      uint32
	user     string
	accounts map[string]bool
}

// sightOf is the sight that a word of PrivateData leaves the caller.
func sightOf(snap *state.Snapshot, r *service.Request, word string) *sight {
	if !keptFrom(snap, r, word) {
		return &sight{all: true}
	}
	s := &sight{uid: r.Caller.UID, user: r.Caller.User}
	registry := snap.Registry()
	if r.Caller.Plain || len(registry.Coordinated(s.user)) == 0 {
		return s
	}
	s.accounts = map[string]bool{}
	for _, a := range registry.Accounts {
		s.accounts[a.Name] = registry.Coordinates(s.user, a.Name)
	}
	return s
}

func (s *sight) job(j *job.Job) bool { return s.all || j.Owner.UID == s.uid || s.accounts[j.Account] }

func (s *sight) use(account, user string) bool {
	return s.all || user == s.user || s.accounts[account]
}

// users narrows what has to be read to those who can be seen; nil if that is not known.
func (s *sight) users() []string {
	if s.all || len(s.accounts) > 0 {
		return nil
	}
	return []string{s.user}
}

// errPrivate refuses what Slurm refuses as a whole: nodes and partitions.
func errPrivate() error { return &api.Error{Kind: api.ErrDenied, Text: slurm.TextDenied} }
