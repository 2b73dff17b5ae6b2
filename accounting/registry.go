package accounting

import (
	"maps"
	"slices"
	"sort"
	"strings"

	"muster/partition"
)

// RootAccount is the name of the account at the top of the account tree.
const RootAccount = "root"

// DefaultQOS is the name of the QOS that every new cluster starts with.
const DefaultQOS = "normal"

// Registry holds the accounts, users, associations, QOS and resources that administrators have
// defined. It is immutable: With returns a modified copy. The lists are sorted by name, associations by account,
// user and partition.
type Registry struct {
	Serial    uint64 // incremented by every change; 0 if never initialized
	Accounts  []*Account
	Users     []*User
	Assocs    []*Association
	QOS       []*QOS
	Resources []*Resource
	Deleted   []*DeletedAccount
	Removed   []*RemovedAssoc

	forJobs    *Registry // see ForJobs; nil if nothing is in Removed
	hasBudgets bool
	hasGroups  bool

	children map[string][]*Association // see Tree
	// byAccount holds subslices of Assocs. It is nil until buildIndex has run.
	byAccount map[string][]*Association
}

// Account is a node of the account tree (sacctmgr(1), Account). Its parent and its limits are
// stored in the account association, the one with an empty User.
type Account struct {
	Name         string `wire:"1"`
	Description  string `wire:"2"`
	Organization string `wire:"3"`
	// Coordinators are the users who manage the account and its sub-accounts (sacctmgr(1),
	// Coordinator).
	Coordinators []string `wire:"4"`

	UsersAreCoords bool `wire:"5"` // all members are coordinators too (UsersAreCoords)
}

// User is a user that may have associations (sacctmgr(1), User).
type User struct {
	Name           string     `wire:"1"`
	DefaultAccount string     `wire:"2"` // account for jobs that specify none
	Admin          AdminLevel `wire:"3"`

	WCKeys       []string `wire:"4"` // sorted workload characterization keys (sacctmgr(1), WCKeys)
	DefaultWCKey string   `wire:"5"` // for jobs that specify none; one of WCKeys, or ""
}

// AdminLevel is a user's level of administrative privilege (sacctmgr(1), AdminLevel).
type AdminLevel uint8

// Admin levels, in order of increasing privilege.
const (
	AdminNone AdminLevel = iota
	Operator
	Administrator
)

// String returns the level's name as sacctmgr prints it.
func (l AdminLevel) String() string {
	return [...]string{"None", "Operator", "Administrator"}[min(l, Administrator)]
}

// Association binds a user to an account, optionally for a single partition. With an empty User it
// is the account association, whose settings apply to everything below the account.
type Association struct {
	Account    string   `wire:"1"`
	User       string   `wire:"2"` // "" for an account association
	Partition  string   `wire:"3"` // "" for all partitions
	Parent     string   `wire:"4"` // parent account of an account association; "" for root
	Shares     uint32   `wire:"5"` // Fairshare; may be SharesOfParent
	Priority   Bound    `wire:"6"`
	QOS        []string `wire:"7"` // allowed QOS; a + or - prefix modifies the inherited list
	DefaultQOS string   `wire:"8"` // QOS for jobs that specify none
	Limits     Limits   `wire:"9"`
	Comment    string   `wire:"100"`
	// GuaranteedTRES is the capacity that the account and its sub-accounts can count on. Only account
	// associations have it, and it is not inherited. See package sched/quota.
	GuaranteedTRES TRESList `wire:"70"`
	// Groups holds the sorted names of the Unix groups whose members are the account's users. Only account associations have it.
	Groups []string `wire:"10,since=2"`
}

// SharesOfParent is the value of Association.Shares that means Fairshare=parent: the association
// uses its parent's shares.
const SharesOfParent uint32 = 0x7fffffff

// QOS is a quality of service (sacctmgr(1), QOS).
type QOS struct {
	Name        string   `wire:"1"`
	Description string   `wire:"2"`
	Priority    uint32   `wire:"3"`
	Flags       QOSFlags `wire:"4"`
	// UsageFactor, in thousandths, scales the usage charged for jobs in this QOS. Unset means a
	// factor of 1.
	UsageFactor Bound `wire:"13"`
	// LimitFactor, in thousandths, scales the GrpTRES and MaxTRES limits of associations. Unset or
	// 0 leaves them unchanged.
	LimitFactor Bound `wire:"14"`
	// UsageThreshold, in millionths, is the fair-share factor that a job needs in order to start
	// if the EnforceUsageThreshold flag is set.
	UsageThreshold Bound  `wire:"15"`
	Limits         Limits `wire:"5"`
	// PerUser and PerAccount limit the jobs that a single user or account has in this QOS.
	PerUser    MemberLimits `wire:"6"`
	PerAccount MemberLimits `wire:"7"`
	MinTRES    TRESList     `wire:"8"`
	// Preempt lists the QOS whose jobs may be preempted by jobs of this QOS.
	Preempt     []string              `wire:"9"`
	PreemptMode partition.PreemptMode `wire:"10"` // applied when a job of this QOS is preempted
	// Within allows preempting lower-priority jobs of the same QOS (PreemptMode WITHIN).
	// ByPriority restricts preemption of other QOS to jobs of lower priority (PRIORITY).
	Within            bool   `wire:"16"`
	ByPriority        bool   `wire:"17"`
	GraceTime         uint32 `wire:"11"` // seconds between the preemption notice and termination
	PreemptExemptTime Bound  `wire:"12"` // seconds that a job must run before it can be preempted
}

// MemberLimits are the limits that a QOS applies to each user or to each account.
type MemberLimits struct {
	Jobs        Bound    `wire:"1"`
	Submit      Bound    `wire:"2"`
	TRES        TRESList `wire:"3"`
	TRESRunMins TRESList `wire:"4"` // TRES-minutes that running jobs have left until their time limits
	JobsAccrue  Bound    `wire:"5"` // pending jobs that may accrue age priority at once
}

// NewRegistry returns the registry of a new cluster: the root account, the root user and the
// default QOS.
func NewRegistry() *Registry {
	reg := &Registry{
		Serial:   1,
		Accounts: []*Account{{Name: RootAccount, Description: "default root account", Organization: "root"}},
		Users:    []*User{{Name: "root", DefaultAccount: RootAccount, Admin: Administrator}},
		Assocs: []*Association{
			{Account: RootAccount, Shares: 1, QOS: []string{DefaultQOS}},
			{Account: RootAccount, User: "root", Shares: 1},
		},
		QOS: []*QOS{{Name: DefaultQOS, Description: "Normal QOS default"}},
	}
	reg.buildIndex()
	return reg
}

// Account returns the account with the given name, or nil.
func (r *Registry) Account(name string) *Account { return find(r.Accounts, [3]string{name}) }

// User returns the user with the given name, or nil.
func (r *Registry) User(name string) *User { return find(r.Users, [3]string{name}) }

// LookupQOS returns the QOS with the given name, or nil.
func (r *Registry) LookupQOS(name string) *QOS {
	if name == "" {
		return nil
	}
	return find(r.QOS, [3]string{name})
}

// Assoc returns the association that matches all three names exactly, or nil.
func (r *Registry) Assoc(account, user, partition string) *Association {
	list := r.Assocs
	if r.byAccount != nil {
		list = r.byAccount[account]
		if user == "" && partition == "" { // the account association sorts first
			list = list[:min(1, len(list))]
		}
	}
	return find(list, [3]string{account, user, partition})
}

// AssocForJob returns the association that governs a job: the partition-specific one if it exists,
// otherwise the one for all partitions. It returns nil if there is neither.
func (r *Registry) AssocForJob(account, user, partition string) *Association {
	if account == "" {
		return nil
	}
	if partition != "" {
		if a := r.Assoc(account, user, partition); a != nil {
			return a
		}
	}
	return r.Assoc(account, user, "")
}

// UserAssocs returns all associations of a user, sorted by account.
func (r *Registry) UserAssocs(user string) []*Association {
	var out []*Association
	for _, a := range r.Assocs {
		if a.User == user && user != "" {
			out = append(out, a)
		}
	}
	return out
}

// ParentAssoc returns the association that a inherits from, or nil for the root account.
func (r *Registry) ParentAssoc(a *Association) *Association {
	if a.User != "" {
		return r.Assoc(a.Account, "", "")
	}
	if a.Parent == "" {
		return nil
	}
	return r.Assoc(a.Parent, "", "")
}

// Children returns the associations directly below an account: first its users, then its
// sub-accounts, each sorted by name. The caller must not modify the result.
func (r *Registry) Children(account string) []*Association { return r.Tree()[account] }

// Tree returns the Children of every account, keyed by account name.
func (r *Registry) Tree() map[string][]*Association {
	if r.children == nil { // not indexed yet
		return r.buildTree()
	}
	return r.children
}

// buildIndex computes the lookup maps of a new registry from its lists.
func (r *Registry) buildIndex() {
	r.children = r.buildTree()
	r.byAccount = make(map[string][]*Association, len(r.Accounts))
	first := 0
	for i, a := range r.Assocs {
		if i+1 == len(r.Assocs) || r.Assocs[i+1].Account != a.Account {
			r.byAccount[a.Account] = r.Assocs[first : i+1]
			first = i + 1
		}
		r.hasBudgets = r.hasBudgets || len(a.Limits.Budget) > 0
		r.hasGroups = r.hasGroups || len(a.Groups) > 0
	}
	r.forJobs = r.withRemoved()
}

// updateIndex is like buildIndex for the result of changes to old, of which none affectsOthers. It reads only the
// associations that have changed.
func (r *Registry) updateIndex(old *Registry, changes []Change) {
	r.hasBudgets, r.hasGroups = old.hasBudgets, old.hasGroups
	r.children = maps.Clone(old.children)
	r.byAccount = make(map[string][]*Association, len(r.Accounts))
	isChanged := map[string]bool{}
	for _, c := range changes {
		if c.Assoc != nil {
			isChanged[c.Assoc.Account] = true
		}
	}
	for rest := r.Assocs; len(rest) > 0; {
		account := rest[0].Account
		n := len(old.byAccount[account])
		if isChanged[account] {
			n = sort.Search(len(rest), func(i int) bool { return rest[i].Account != account })
			firstUser := sort.Search(n, func(i int) bool { return rest[i].User != "" })
			children := old.children[account]
			firstAccount := sort.Search(len(children), func(i int) bool { return children[i].User == "" })
			r.children[account] = slices.Concat(rest[firstUser:n], children[firstAccount:])
		}
		r.byAccount[account], rest = rest[:n], rest[n:]
	}
	r.forJobs = r.withRemoved()
}

func (r *Registry) buildTree() map[string][]*Association {
	children := map[string][]*Association{}
	for _, a := range r.Assocs {
		if a.User != "" {
			children[a.Account] = append(children[a.Account], a)
		}
	}
	for _, a := range r.Assocs {
		if a.User == "" && a.Account != RootAccount {
			children[a.Parent] = append(children[a.Parent], a)
		}
	}
	return children
}

// IsWithin reports whether account is ancestor itself or one of its descendants.
func (r *Registry) IsWithin(account, ancestor string) bool {
	return r.isWithin(account, func(name string) bool { return name == ancestor })
}

func (r *Registry) isWithin(account string, isAncestor func(string) bool) bool {
	for n := 0; account != "" && n <= len(r.Assocs); n++ {
		if isAncestor(account) {
			return true
		}
		a := r.Assoc(account, "", "")
		if a == nil {
			return false
		}
		account = a.Parent
	}
	return false
}

// IsWithinNamed is like IsWithin for an ancestor whose name a person has written, in any case.
func (r *Registry) IsWithinNamed(account, ancestor string) bool {
	return r.isWithin(account, func(name string) bool { return strings.EqualFold(name, ancestor) })
}

// HasAccountNamed reports whether there is an account with the given name, in any case.
func (r *Registry) HasAccountNamed(name string) bool {
	return r.Account(name) != nil || slices.ContainsFunc(r.Accounts, func(a *Account) bool { return strings.EqualFold(a.Name, name) })
}

// HasQOSNamed reports whether there is a QOS with the given name, in any case.
func (r *Registry) HasQOSNamed(name string) bool {
	return slices.ContainsFunc(r.QOS, func(q *QOS) bool { return strings.EqualFold(q.Name, name) })
}

// Coordinators returns the direct coordinators of an account: those named explicitly and, with
// UsersAreCoords, all its users.
func (r *Registry) Coordinators(a *Account) []string {
	if !a.UsersAreCoords {
		return a.Coordinators
	}
	all := slices.Clone(a.Coordinators)
	for _, x := range r.Assocs {
		if x.Account == a.Name && x.User != "" {
			all = append(all, x.User)
		}
	}
	slices.Sort(all)
	return slices.Compact(all)
}

// IsCoordinator reports whether user is a coordinator of the account or of one of its ancestors.
func (r *Registry) IsCoordinator(user, account string) bool {
	for n := 0; user != "" && account != "" && n <= len(r.Assocs); n++ {
		if a := r.Account(account); a != nil && slices.Contains(r.Coordinators(a), user) {
			return true
		}
		own := r.Assoc(account, "", "")
		if own == nil {
			return false
		}
		account = own.Parent
	}
	return false
}

// CoordinatedAccounts returns the accounts that user coordinates directly, without their
// sub-accounts.
func (r *Registry) CoordinatedAccounts(user string) []*Account {
	var out []*Account
	for _, a := range r.Accounts {
		if slices.Contains(r.Coordinators(a), user) {
			out = append(out, a)
		}
	}
	return out
}

// AllowedQOS returns the sorted names of the QOS that an association may use: its own list, or the
// inherited list modified by its + and - entries.
func (r *Registry) AllowedQOS(a *Association) []string {
	if a == nil {
		return nil
	}
	var list []string
	if a.InheritsQOS() {
		list = r.AllowedQOS(r.ParentAssoc(a))
	}
	list = slices.Grow(list, len(a.QOS))
	for _, q := range a.QOS {
		name := strings.TrimLeft(q, "+-")
		list = slices.DeleteFunc(list, func(s string) bool { return s == name })
		if q[0] != '-' {
			list = append(list, name)
		}
	}
	slices.Sort(list)
	return list
}

// DefaultQOSFor returns the QOS for jobs of an association that specify none: the nearest
// DefaultQOS on the path to the root, else "normal" if that is allowed, else the first allowed
// QOS.
func (r *Registry) DefaultQOSFor(a *Association) string {
	for parent := a; parent != nil; parent = r.ParentAssoc(parent) {
		if parent.DefaultQOS != "" {
			return parent.DefaultQOS
		}
	}
	list := r.AllowedQOS(a)
	switch {
	case slices.Contains(list, DefaultQOS):
		return DefaultQOS
	case len(list) > 0:
		return list[0]
	}
	return ""
}

// entity is an element of one of the registry's sorted lists.
type entity interface{ key() [3]string }

func (a *Account) key() [3]string     { return [3]string{a.Name} }
func (u *User) key() [3]string        { return [3]string{u.Name} }
func (q *QOS) key() [3]string         { return [3]string{q.Name} }
func (a *Association) key() [3]string { return [3]string{a.Account, a.User, a.Partition} }

func compareEntities[E entity](a, b E) int { return compareKey(a, b.key()) }

func compareKey[E entity](a E, key [3]string) int {
	own := a.key()
	for i := range own {
		if c := strings.Compare(own[i], key[i]); c != 0 {
			return c
		}
	}
	return 0
}

// find returns the entity with the given key, or the zero value. It must not allocate, because the
// scheduler calls it for every job.
func find[E entity](list []E, key [3]string) E {
	if i, ok := slices.BinarySearchFunc(list, key, compareKey[E]); ok {
		return list[i]
	}
	var none E
	return none
}

// AccountPath returns the accounts that usage was charged to, from the top and without root. parents is job.Terms.Parents.
func AccountPath(parents, account string) []string {
	switch {
	case account == "" || account == RootAccount:
		return nil
	case parents == "":
		return []string{account}
	}
	return append(strings.Split(parents, ","), account)
}

// DeletedAccount remembers where an account was when it was last deleted. As in Slurm, sreport shows its usage there.
type DeletedAccount struct {
	Name   string `wire:"1"`
	Parent string `wire:"2"`
}

func (d *DeletedAccount) key() [3]string { return [3]string{d.Name} }
