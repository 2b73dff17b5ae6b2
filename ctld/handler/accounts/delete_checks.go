package accounts

import (
	"fmt"
	"slices"
	"strings"

	"muster/accounting"
	"muster/api"
	"muster/job"
	"muster/state"
)

// maxListedJobs is the maximum number of jobs listed in the error for deleting a record that
// unfinished jobs use.
const maxListedJobs = 100

// checkRootKept rejects deleting or renaming the user root. Slurm allows that, and so does a load,
// which mirrors Slurm's database.
func (tx *transaction) checkRootKept() error {
	deletesRoot := func(c accounting.Change) bool { return c.Delete && c.User != nil && c.User.Name == "root" }
	if tx.req.Verb != "load" && slices.ContainsFunc(tx.changes, deletesRoot) {
		return api.Invalid(" Error with request: the user root cannot be deleted or renamed")
	}
	return nil
}

// checkDefaultAccountKept rejects removing a user from their default account.
func (tx *transaction) checkDefaultAccountKept() error {
	if tx.load != nil {
		return nil // it may leave an association for a partition, which Registry.With checks
	}
	var lines []string
	for _, c := range tx.changes {
		a := c.Assoc
		isUserAssoc := a != nil && a.User != "" && a.Partition == ""
		if !c.Delete || !isUserAssoc {
			continue
		}
		u := tx.registry.User(a.User)
		if u == nil || u.DefaultAccount != a.Account || slices.ContainsFunc(tx.changes, func(o accounting.Change) bool { return o.User != nil && o.User.Name == a.User }) {
			continue
		}
		lines = append(lines, fmt.Sprintf("  C = %-15s A = %-10s U = %-9s", tx.cluster, a.Account, a.User))
	}
	if lines == nil {
		return nil
	}
	return api.Invalid(" Error with request: You can not remove the default account of a user\n" + strings.Join(lines, "\n") +
		"\n You must change the default account of these users or remove the users completely from the affected clusters to allow these changes.\n Changes Discarded")
}

// checkNotDefaultQOS rejects deleting a QOS that is the default of an association.
func (tx *transaction) checkNotDefaultQOS(names []string) error {
	var lines strings.Builder
	for _, a := range tx.registry.Assocs {
		if a.DefaultQOS == "" || !slices.Contains(names, a.DefaultQOS) {
			continue
		}
		fmt.Fprintf(&lines, "  DefQOS = %-10s C = %-10s A = %-20s", a.DefaultQOS, tx.cluster, a.Account)
		if a.User != "" {
			fmt.Fprintf(&lines, " U = %-9s", a.User)
		}
		if a.Partition != "" {
			fmt.Fprintf(&lines, " P = %s", a.Partition)
		}
		lines.WriteByte('\n')
	}
	if lines.Len() == 0 {
		return nil
	}
	return api.Invalid(" Associations listed below have these as their Default QOS.\n" + lines.String() +
		" Please either remove the qos' listed above from list and resubmit,\n or change the default qos to remove the qos.\n Changes Discarded")
}

// warnOfRetainedAssocs says which of the deleted associations stay for their jobs.
func (tx *transaction) warnOfRetainedAssocs(snap *state.Snapshot) {
	var busy []accounting.Member
	for _, c := range tx.changes {
		if a := c.Assoc; c.Delete && a != nil && a.User != "" && snap.HasJobs(a) {
			busy = append(busy, accounting.Member{Account: a.Account, User: a.User})
		}
	}
	if len(busy) > 0 && snap.RetainsAssocs(tx.changes) {
		tx.warnings = append(tx.warnings, "these users can submit no more jobs there, but the jobs that they have go on unless you cancel them: "+describeMembers(slices.Compact(busy)))
	}
}

// listBlockingJobs formats the unfinished jobs that prevent the deletion of accounts, users or
// QOS.
func (tx *transaction) listBlockingJobs(snap *state.Snapshot) string {
	var out strings.Builder
	n := 0
	retainsAssocs := snap.RetainsAssocs(tx.changes)
	deletions := slices.DeleteFunc(slices.Clone(tx.changes), func(c accounting.Change) bool { return !c.Delete || c.Assoc != nil && retainsAssocs })
	for j := range snap.Jobs() {
		if j.AsPending().State.HasEnded() || !slices.ContainsFunc(deletions, func(c accounting.Change) bool { return deletesRecordOf(&c, j) }) {
			continue
		}
		n++
		if n > maxListedJobs {
			continue
		}
		indent := "  "
		if tx.req.Entity == "qos" {
			indent = " "
		}
		fmt.Fprintf(&out, "\n%sJobID = %-10d C = %-10s A = %-10s U = %-9s Q = %-9s", indent, j.ID, tx.cluster, j.Account, j.Owner.User, j.QOS)
	}
	if n > maxListedJobs {
		fmt.Fprintf(&out, "\n  and %d more", n-maxListedJobs)
	}
	return out.String()
}

// deletesRecordOf reports whether c deletes the QOS or association that j uses.
func deletesRecordOf(c *accounting.Change, j *job.Job) bool {
	switch {
	case !c.Delete:
		return false
	case c.QOS != nil:
		return c.QOS.Name == j.QOS
	case c.Assoc != nil && c.Assoc.User != "":
		samePartition := c.Assoc.Partition == "" || slices.Contains(j.Request.Partitions, c.Assoc.Partition)
		return c.Assoc.Account == j.Account && c.Assoc.User == j.Owner.User && samePartition
	}
	return false
}
