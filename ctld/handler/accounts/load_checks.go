package accounts

import (
	"fmt"
	"slices"
	"strings"

	"muster/accounting"
	"muster/api"
	"muster/ctld/service"
	"muster/job"
	"muster/partition"
	"muster/slurm/dumpfile"
	"muster/state"
)

// loadMode holds the options of a load; see api.LoadClean.
type loadMode struct {
	cluster string // overrides the name in the file
	clean   bool
	// The kinds of clean=, each of which implies clean.
	cleanAccounts, cleanUsers, cleanQOS, cleanResources bool

	replace bool
	force   bool
}

func parseLoadMode(words []string) (mode loadMode, err error) {
	kinds := map[string]*bool{"accounts": &mode.cleanAccounts, "users": &mode.cleanUsers, "qos": &mode.cleanQOS, "resources": &mode.cleanResources}
	for _, word := range words {
		switch name, value, _ := strings.Cut(word, "="); {
		case word == api.LoadReplace:
			mode.replace = true
		case word == api.LoadForce:
			mode.force = true
		case name == "cluster":
			mode.cluster = value
		case name == api.LoadClean:
			mode.clean = true
			for _, kind := range splitNames(value) {
				flag := kinds[strings.TrimSuffix(kind, "s")+"s"]
				if flag == nil {
					return mode, api.Errorf(api.ErrInvalid, " Unknown option: clean=%s; want account, qos, resource or user", kind)
				}
				*flag = true
			}
		default:
			return mode, api.Invalid(" Unknown option: " + word)
		}
	}
	return mode, nil
}

// loadNeedsOperator reports whether a load is beyond the rights of a coordinator, who may not delete
// accounts. Even the outcome of a preview tells whether the file matches private records.
func (tx *transaction) loadNeedsOperator(snap *state.Snapshot, r *service.Request) bool {
	mode, err := parseLoadMode(tx.req.Names)
	return err != nil || mode.clean || mode.replace || r.IsPrivate(snap, "users") || r.IsPrivate(snap, "accounts")
}

// previewLoad describes a load in the output and in reply. It refuses to commit one that needs force.
func (tx *transaction) previewLoad(snap *state.Snapshot, reply *api.AccountingChangeReply) error {
	next, err := tx.registry.With(tx.changes)
	if err != nil {
		return api.Invalid(" Error with request: " + err.Error())
	}
	reply.Changes = dumpfile.Diff(tx.registry, next)
	tx.printf("For cluster %s\n", tx.cluster)
	for _, line := range reply.Changes {
		tx.printf(" %s\n", line)
	}
	if len(tx.changes) == 0 {
		tx.printf(" Nothing new added.\n")
		return nil
	}
	if !tx.load.clean || tx.load.replace {
		return nil
	}
	if !tx.req.Commit { // otherwise the state machine decides
		if jobs := tx.listBlockingJobs(snap); jobs != "" {
			tx.warnings = append(tx.warnings, "the file cannot be applied while these jobs use an association or QOS that it deletes:"+jobs)
		}
	}
	reply.RequiresForce = slices.Concat(tx.describeTruncation(next), describeStranded(snap, next))
	if len(reply.RequiresForce) > 0 && tx.req.Commit && !tx.load.force {
		return api.Errorf(api.ErrState, " The file was not applied:\n  %s\n Correct it, or use muster accounts apply --force, or add force to sacctmgr load",
			strings.Join(reply.RequiresForce, "\n  "))
	}
	return nil
}

// A file needs force to delete more than maxDeletedAccounts accounts, or more than a tenth of the associations if those are
// more than maxDeletedAssocs. A script that writes it may have got a partial answer from a directory.
const (
	maxDeletedAccounts = 2
	maxDeletedAssocs   = 10
)

// describeTruncation reports deletions so large that the file may be incomplete.
func (tx *transaction) describeTruncation(next *accounting.Registry) []string {
	var accounts []string
	deleted := 0
	for _, c := range tx.changes {
		switch {
		case c.Delete && c.Assoc != nil:
			deleted++
		case c.Delete && c.Account != nil:
			accounts = append(accounts, c.Account.Name)
		}
	}
	switch total := len(tx.registry.Assocs); {
	case len(next.Accounts) == 1 && len(tx.registry.Accounts) > 1:
		return []string{"the file deletes all accounts, and may be incomplete"}
	case 2*deleted > total, deleted > maxDeletedAssocs && 10*deleted > total:
		return []string{fmt.Sprintf("the file deletes %d of %d associations, and may be incomplete", deleted, total)}
	case len(accounts) > maxDeletedAccounts:
		return []string{fmt.Sprintf("the file deletes %d accounts, such as %s, and may be incomplete", len(accounts), accounts[0])}
	}
	return nil
}

// describeStranded lists the partitions and pending jobs that rely on something that next lacks.
func describeStranded(snap *state.Snapshot, next *accounting.Registry) (lines []string) {
	old := snap.Registry()
	for p := range snap.Partitions() {
		if old.LookupQOS(p.QOS) != nil && next.LookupQOS(p.QOS) == nil {
			lines = append(lines, fmt.Sprintf("partition %s loses its QOS %s", p.Name, p.QOS))
		}
	}
	for j := range snap.PendingJobs() {
		if len(lines) >= maxListedJobs {
			return append(lines, "further jobs were not checked")
		}
		if snap.Rules().ChecksQOS() && mayUseQOS(old, j) && !mayUseQOS(next, j) {
			lines = append(lines, fmt.Sprintf("pending job %d loses access to QOS %s", j.ID, j.QOS))
		}
		licenses, _ := partition.ParseLicenses(j.Request.Licenses) // validated at submission
		for _, license := range licenses.List {
			suffices := func(r *accounting.Resource) bool { return r != nil && r.Total() >= license.Count }
			if suffices(old.Resource(license.Name)) && !suffices(next.Resource(license.Name)) {
				lines = append(lines, fmt.Sprintf("pending job %d needs more licenses of %s than remain", j.ID, license.Name))
			}
		}
	}
	return lines
}

// mayUseQOS reports whether j may use its QOS in any of its partitions. A job without an association
// passes, because force does not help it.
func mayUseQOS(registry *accounting.Registry, j *job.Job) bool {
	partitions := j.Request.Partitions
	if len(partitions) == 0 {
		partitions = []string{""}
	}
	return slices.ContainsFunc(partitions, func(name string) bool {
		a := registry.AssocForJob(j.Account, j.Owner.User, name)
		return a == nil || slices.Contains(registry.AllowedQOS(a), j.QOS)
	})
}
