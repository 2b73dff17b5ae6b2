package partition

import (
	"fmt"
	"slices"
	"strings"

	"muster/job"
)

// Requester is who wants a job in a partition, with what the rules look at.
type Requester struct {
	UID          uint32
	User         string
	Account, QOS string
	Groups       []string // names of the groups of the user
	Waived       Waived
	Accounts     AccountTree // nil: no account is below another
}

// AccountTree knows which accounts are below which.
type AccountTree interface {
	Within(account, top string) bool
}

// under tells whether the asker's account is a named one, or below it: lists of accounts
// include their subaccounts (slurm.conf(5), AllowAccounts; scontrol(1), Accounts).
func (a *Requester) under(name string) bool {
	return a.Account == name || a.Accounts != nil && a.Accounts.Within(a.Account, name)
}

// Waived is which limits of partitions do not hold for who asks: the flags
// PartitionMaxNodes, PartitionMinNodes and PartitionTimeLimit of his QOS.
type Waived struct{ MaxNodes, MinNodes, Time bool }

// Permit tells whether the partition's rules let a job run here, and if not, which
// one holds it: slurm.conf(5), the Partition parameters. ReasonNone is yes. The
// state of the partition is not looked at: see Holds.
func (p *Partition) Permit(r *job.Request, who *Requester) (job.Reason, string) {
	if why, detail := p.Admits(who); why != job.ReasonNone {
		return why, detail
	}
	return p.Allows(r, who.Waived)
}

// Allows is the part of Permit that looks at what is asked for.
func (p *Partition) Allows(r *job.Request, waived Waived) (job.Reason, string) {
	if p.ReqResv && r.Reservation == "" {
		return job.ReasonReservation, fmt.Sprintf("partition %s is only for jobs of a reservation (--reservation)", p.Name)
	}
	least := int(max(1, r.Size.MinNodes))
	if len(r.Size.NodeCounts) > 0 {
		least = int(r.Size.NodeCounts[0])
	}
	most := int(max(r.Size.MaxNodes, r.Size.MinNodes))
	switch {
	case p.MaxNodes > 0 && !waived.MaxNodes && least > int(p.MaxNodes):
		return job.ReasonPartitionNodeLimit, fmt.Sprintf("needs %d nodes; partition %s allows %d", least, p.Name, p.MaxNodes)
	case least > len(p.Nodes):
		return job.ReasonPartitionNodeLimit, fmt.Sprintf("needs %d nodes; partition %s has %d", least, p.Name, len(p.Nodes))
	case p.MinNodes > 1 && !waived.MinNodes && most > 0 && most < int(p.MinNodes):
		return job.ReasonPartitionNodeLimit, fmt.Sprintf("asks for %d nodes at most; partition %s wants at least %d", most, p.Name, p.MinNodes)
	}
	limit := r.Timing.Limit
	if r.Timing.MinLimit > 0 && r.Timing.MinLimit < limit {
		limit = r.Timing.MinLimit
	}
	if limit > 0 && !waived.Time && p.MaxTime > 0 && limit > p.MaxTime {
		return job.ReasonPartitionTimeLimit, fmt.Sprintf("asks for %s; partition %s allows %s", minutes(limit), p.Name, minutes(p.MaxTime))
	}
	return job.ReasonNone, ""
}

// TakesNodes tells whether a request for fewer nodes than a partition's MinNodes gets
// that many: it does if it leaves open how many it takes at most, or names as many.
func TakesNodes(r *job.Request, least uint32) bool {
	s := &r.Size
	return len(s.NodeCounts) == 0 && (s.MaxNodes == 0 || s.MaxNodes >= least) &&
		max(1, s.MinNodes, uint32(len(r.Place.Nodes))) < least
}

func minutes(m job.Minutes) string {
	if m == job.Unlimited {
		return "unlimited time"
	}
	return fmt.Sprintf("%d minutes", m)
}

// Chooses tells whether it matters who asks.
func (p *Partition) Chooses() bool {
	return p.DisableRoot || p.RootOnly || len(p.AllowAccounts)+len(p.DenyAccounts)+len(p.AllowQOS)+len(p.DenyQOS)+len(p.AllowGroups) > 0
}

// Admits is the part of Permit that looks at who asks.
func (p *Partition) Admits(who *Requester) (job.Reason, string) {
	switch {
	case who.UID == 0 && p.DisableRoot:
		return job.ReasonPartitionConfig, fmt.Sprintf("partition %s does not take jobs of root", p.Name)
	case who.UID == 0:
		return job.ReasonNone, ""
	case p.RootOnly:
		return job.ReasonPartitionConfig, fmt.Sprintf("partition %s takes jobs of root only", p.Name)
	case len(p.AllowAccounts) > 0 && !holds(p.AllowAccounts, who.Account) && !slices.ContainsFunc(p.AllowAccounts, who.under),
		slices.ContainsFunc(p.DenyAccounts, who.under):
		return job.ReasonAccountNotAllowed, fmt.Sprintf("partition %s is not open to account %s", p.Name, who.Account)
	case len(p.AllowQOS) > 0 && !holds(p.AllowQOS, who.QOS), slices.Contains(p.DenyQOS, who.QOS):
		return job.ReasonQOSNotAllowed, fmt.Sprintf("partition %s is not open to QOS %s", p.Name, who.QOS)
	case !p.AdmitsGroups(who):
		return job.ReasonPartitionConfig, fmt.Sprintf("partition %s is open to groups %s only", p.Name, strings.Join(p.AllowGroups, ","))
	}
	return job.ReasonNone, ""
}

// AdmitsGroups tells whether AllowGroups lets a user in. Of whom no groups are
// known is in none.
func (p *Partition) AdmitsGroups(who *Requester) bool {
	return who.UID == 0 || len(p.AllowGroups) == 0 || holdsAny(p.AllowGroups, who.Groups)
}

// holds looks a name up in a list in which ALL stands for everything.
func holds(list []string, name string) bool {
	return slices.ContainsFunc(list, func(x string) bool { return x == name || strings.EqualFold(x, "ALL") })
}

func holdsAny(list, names []string) bool {
	return slices.ContainsFunc(list, func(x string) bool { return strings.EqualFold(x, "ALL") || slices.Contains(names, x) })
}

// Holds is the reason that the partition's state gives a waiting job, or
// ReasonNone if it starts jobs.
func (p *Partition) Holds() job.Reason {
	switch p.State {
	case PartitionDown:
		return job.ReasonPartitionDown
	case PartitionInactive:
		return job.ReasonPartitionInactive
	}
	return job.ReasonNone
}

// Accepts tells whether the partition's state lets new jobs in.
func (p *Partition) Accepts() bool { return p.State == PartitionUp || p.State == PartitionDown }

// Limit is the time limit of a request in the partition: as asked, else the
// partition's default, else its maximum.
func (p *Partition) Limit(r *job.Request) job.Minutes {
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
