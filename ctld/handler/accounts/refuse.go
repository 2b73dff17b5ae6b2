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

// textActive begins the answer of state to a deletion of what jobs belong to.
const textActive = "Job(s) active"

// mostActive bounds the jobs that a refusal lists.
const mostActive = 100

// removesDefault refuses to take a user out of the account that is the user's default.
func (b *bookChange) removesDefault() error {
	var lines []string
	for _, c := range b.changes {
		a := c.Assoc
		if !c.Delete || a == nil || a.User == "" || a.Partition != "" {
			continue
		}
		u := b.registry.User(a.User)
		if u == nil || u.Default != a.Account || slices.ContainsFunc(b.changes, func(o accounting.Change) bool { return o.User != nil && o.User.Name == a.User }) {
			continue
		}
		lines = append(lines, fmt.Sprintf("  C = %-15s A = %-10s U = %-9s", b.cluster, a.Account, a.User))
	}
	if lines == nil {
		return nil
	}
	return api.Invalid(" Error with request: You can not remove the default account of a user\n" + strings.Join(lines, "\n") +
		"\n You must change the default account of these users or remove the users completely from the affected clusters to allow these changes.\n Changes Discarded")
}

// deletesDefaultQOS refuses to delete a QOS that is the default of an association.
func (b *bookChange) deletesDefaultQOS(names []string) error {
	var lines strings.Builder
	for _, a := range b.registry.Assocs {
		if a.Default == "" || !slices.Contains(names, a.Default) {
			continue
		}
		fmt.Fprintf(&lines, "  DefQOS = %-10s C = %-10s A = %-20s", a.Default, b.cluster, a.Account)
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

// activeJobs lists the jobs that keep accounts, users or QOS from being deleted.
func (b *bookChange) activeJobs(snap *state.Snapshot) string {
	var out strings.Builder
	n := 0
	for j := range snap.Jobs() {
		if j.State.Ended() || !slices.ContainsFunc(b.changes, func(c accounting.Change) bool { return deletesOf(&c, j) }) {
			continue
		}
		n++
		if n > mostActive {
			continue
		}
		indent := "  "
		if b.req.Entity == "qos" {
			indent = " "
		}
		fmt.Fprintf(&out, "\n%sJobID = %-10d C = %-10s A = %-10s U = %-9s Q = %-9s", indent, j.ID, b.cluster, j.Account, j.Owner.User, j.QOS)
	}
	if n > mostActive {
		fmt.Fprintf(&out, "\n  and %d more", n-mostActive)
	}
	return out.String()
}

// deletesOf tells whether a change deletes what a job belongs to.
func deletesOf(c *accounting.Change, j *job.Job) bool {
	switch {
	case !c.Delete:
		return false
	case c.QOS != nil:
		return c.QOS.Name == j.QOS
	case c.Assoc != nil && c.Assoc.User != "":
		return c.Assoc.Account == j.Account && c.Assoc.User == j.Owner.User && (c.Assoc.Partition == "" || slices.Contains(j.Request.Partitions, c.Assoc.Partition))
	}
	return false
}
