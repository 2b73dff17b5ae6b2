package partition

import (
	"fmt"
	"slices"
	"strings"

	"muster/internal/english"
	"muster/internal/hostlist"
	"muster/job"
)

// Requester identifies a job's owner for the access checks of partitions and reservations.
type Requester struct {
	UID          uint32
	User         string
	Account, QOS string
	Partition    string   // checked only by reservations; "" passes their partition lists
	Groups       []string // names of the user's Unix groups; nil if they are unknown
	Waived       WaivedLimits
	Accounts     AccountTree // nil means that accounts have no hierarchy
}

// AccountTree answers questions about the account hierarchy.
type AccountTree interface {
	// IsWithinNamed reports whether account is top or one of its descendants. The case of top does not matter.
	IsWithinNamed(account, top string) bool
}

// inAccount reports whether the requester's account is the named account or a descendant of it.
// Account lists include subaccounts (slurm.conf(5), AllowAccounts; scontrol(1), Accounts).
func (a *Requester) inAccount(name string) bool {
	return strings.EqualFold(a.Account, name) || a.Accounts != nil && a.Accounts.IsWithinNamed(a.Account, name)
}

// WaivedLimits lists the partition limits that a job's QOS overrides with the flags
// PartitionMaxNodes, PartitionMinNodes and PartitionTimeLimit.
type WaivedLimits struct{ MaxNodes, MinNodes, Time bool }

// CheckJob applies CheckAccess and CheckLimits. It returns ReasonNone if the job may run in the
// partition, or else the pending reason and an explanation. It ignores the partition's state; see
// StateReason.
func (p *Partition) CheckJob(r *job.Request, requester *Requester) (job.Reason, string) {
	if reason, detail := p.CheckAccess(requester); reason != job.ReasonNone {
		return reason, detail
	}
	return p.CheckLimits(r, requester.Waived)
}

// CheckLimits checks a request against the partition's reservation, node count and time limits. It
// returns ReasonNone, or the pending reason and an explanation.
func (p *Partition) CheckLimits(r *job.Request, waived WaivedLimits) (job.Reason, string) {
	if p.ReqResv && r.Reservation == "" {
		return job.ReasonReservation, fmt.Sprintf("partition %s is only for jobs of a reservation (--reservation)", p.Name)
	}
	r = r.WithSpares()
	minNodes := int(max(1, r.Size.MinNodes))
	if len(r.Size.NodeCounts) > 0 {
		minNodes = int(r.Size.NodeCounts[0])
	}
	maxNodes := int(max(r.Size.MaxNodes, r.Size.MinNodes))
	enforcesMinNodes := p.MinNodes > 1 && !waived.MinNodes
	switch {
	case p.MaxNodes != nil && !waived.MaxNodes && minNodes > int(*p.MaxNodes):
		return job.ReasonPartitionNodeLimit, fmt.Sprintf("needs %d nodes; partition %s allows %d", minNodes, p.Name, *p.MaxNodes)
	case len(p.Nodes) == 0:
		return job.ReasonPartitionNodeLimit, fmt.Sprintf("partition %s has no nodes yet", p.Name)
	case minNodes > len(p.Nodes):
		return job.ReasonPartitionNodeLimit, fmt.Sprintf("needs %d nodes; partition %s has %d", minNodes, p.Name, len(p.Nodes))
	case enforcesMinNodes && maxNodes > 0 && maxNodes < int(p.MinNodes):
		return job.ReasonPartitionNodeLimit, fmt.Sprintf("requests at most %d nodes; partition %s requires at least %d", maxNodes, p.Name, p.MinNodes)
	}
	if p.ZeroMaxTime && !waived.Time {
		return job.ReasonPartitionTimeLimit, fmt.Sprintf("partition %s has a MaxTime of 0", p.Name)
	}
	limit := r.Timing.Limit
	if r.Timing.MinLimit > 0 && r.Timing.MinLimit < limit {
		limit = r.Timing.MinLimit
	}
	enforcesMaxTime := p.MaxTime > 0 && !waived.Time
	if enforcesMaxTime && limit > p.MaxTime {
		return job.ReasonPartitionTimeLimit, fmt.Sprintf("requests %s; partition %s allows %s", formatMinutes(limit), p.Name, formatMinutes(p.MaxTime))
	}
	return job.ReasonNone, ""
}

// GrowsToMinNodes reports whether a request for fewer than minNodes nodes is raised to that
// partition minimum. It is, unless it lists exact node counts or has a lower maximum.
func GrowsToMinNodes(r *job.Request, minNodes uint32) bool {
	s := &r.Size
	return len(s.NodeCounts) == 0 && (s.MaxNodes == 0 || s.MaxNodes >= minNodes) &&
		max(1, s.MinNodes, uint32(len(r.Placement.Nodes))) < minNodes
}

func formatMinutes(m job.Minutes) string {
	if m == job.Unlimited {
		return "unlimited time"
	}
	return english.Minutes(m)
}

// RestrictsAccess reports whether the result of CheckAccess depends on the requester.
func (p *Partition) RestrictsAccess() bool {
	return p.DisableRoot || p.RootOnly || len(p.AllowAccounts)+len(p.DenyAccounts)+len(p.AllowQOS)+len(p.DenyQOS)+len(p.AllowGroups) > 0
}

// CheckAccess checks a requester against the partition's user, account, QOS and group
// restrictions. It returns ReasonNone, or the pending reason and an explanation.
func (p *Partition) CheckAccess(requester *Requester) (job.Reason, string) {
	switch {
	case requester.UID == 0 && p.DisableRoot:
		return job.ReasonPartitionConfig, fmt.Sprintf("partition %s does not accept jobs from root", p.Name)
	case requester.UID == 0:
		return job.ReasonNone, ""
	case p.RootOnly:
		return job.ReasonPartitionConfig, fmt.Sprintf("partition %s accepts jobs from root only", p.Name)
	case len(p.AllowAccounts) > 0 && !containsOrAll(p.AllowAccounts, requester.Account) && !slices.ContainsFunc(p.AllowAccounts, requester.inAccount),
		slices.ContainsFunc(p.DenyAccounts, requester.inAccount):
		return job.ReasonAccountNotAllowed, fmt.Sprintf("partition %s is not open to account %s", p.Name, requester.Account)
	case len(p.AllowQOS) > 0 && !containsOrAll(p.AllowQOS, requester.QOS), ListsName(p.DenyQOS, requester.QOS):
		return job.ReasonQOSNotAllowed, fmt.Sprintf("partition %s is not open to QOS %s", p.Name, requester.QOS)
	case !p.AllowsGroups(requester) && requester.Groups == nil:
		return job.ReasonSystemFailure, GroupsUnknown(requester.User)
	case !p.AllowsGroups(requester):
		return job.ReasonPartitionConfig, fmt.Sprintf("partition %s is open to groups %s only", p.Name, strings.Join(p.AllowGroups, ","))
	}
	return job.ReasonNone, ""
}

// GroupsUnknown explains why a rule on groups cannot be applied to a user.
func GroupsUnknown(user string) string {
	return fmt.Sprintf("the controller cannot look up the groups of user %s at present; if that lasts, ask an administrator to check its name service", user)
}

// AllowsGroups reports whether the requester passes AllowGroups. Root always does; a user whose
// groups are unknown belongs to none.
func (p *Partition) AllowsGroups(requester *Requester) bool {
	return requester.UID == 0 || len(p.AllowGroups) == 0 || containsAnyOrAll(p.AllowGroups, requester.Groups)
}

// AllowsSubmitHost reports whether jobs may be submitted to the partition from the named host. As
// in Slurm, root is not exempt.
func (p *Partition) AllowsSubmitHost(host string) bool {
	if p.AllocNodes == "" {
		return true
	}
	hosts, err := hostlist.Expand(p.AllocNodes)
	return err == nil && slices.Contains(hosts, host)
}

// ListsName reports whether a list of accounts or QOS has name. As in sacctmgr, their case does not matter.
func ListsName(list []string, name string) bool {
	return slices.ContainsFunc(list, func(item string) bool { return strings.EqualFold(item, name) })
}

// containsOrAll reports whether list contains name or the wildcard ALL.
func containsOrAll(list []string, name string) bool {
	return ListsName(list, name) || ListsName(list, "ALL")
}

func containsAnyOrAll(list, names []string) bool {
	return slices.ContainsFunc(list, func(x string) bool { return strings.EqualFold(x, "ALL") || slices.Contains(names, x) })
}

// StateReason returns the pending reason that the partition's state imposes on its jobs, or
// ReasonNone if the partition starts jobs.
func (p *Partition) StateReason() job.Reason {
	switch p.State {
	case PartitionDown:
		return job.ReasonPartitionDown
	case PartitionInactive:
		return job.ReasonPartitionInactive
	}
	return job.ReasonNone
}

// AcceptsJobs reports whether the partition's state allows submissions.
func (p *Partition) AcceptsJobs() bool { return p.State == PartitionUp || p.State == PartitionDown }

// TimeLimitFor returns the time limit of a request in the partition: the requested limit, else
// DefaultTime, else MaxTime, else job.Unlimited.
func (p *Partition) TimeLimitFor(r *job.Request) job.Minutes {
	limit := r.Timing.Limit
	if limit == 0 {
		limit = p.DefaultTime
		if limit == 0 || p.MaxTime > 0 && limit > p.MaxTime {
			limit = p.MaxTime
		}
	}
	if limit == 0 {
		limit = job.Unlimited
	}
	return limit
}
