// Package accounts handles sacctmgr add, modify, delete and load for accounts, users, associations
// and QOS, as well as sacctmgr modify job for finished jobs.
//
// A transaction turns one request into a list of accounting.Change values and the text that
// sacctmgr prints, checks that the caller may make those changes, and proposes them atomically.
// The output and most error texts imitate Slurm's sacctmgr, including its leading spaces.
package accounts

import (
	"context"
	"errors"
	"fmt"
	"reflect"
	"slices"
	"strings"

	"muster/accounting"
	"muster/api"
	"muster/ctld/leader/members"
	"muster/ctld/service"
	"muster/internal/naming"
	"muster/internal/nss"
	"muster/job"
	"muster/state"
)

// Methods returns the RPC that changes accounts, users, QOS and the records of finished jobs.
func Methods() []service.Method {
	return []service.Method{service.Unary(api.MethodAccountingChange, handleChange)}
}

// maxConflictRetries is how many times a request is attempted if concurrent updates keep
// invalidating it.
const maxConflictRetries = 16

// handleChange handles book.change: sacctmgr add, modify, delete and load. It uses optimistic
// concurrency: the changes are computed from the current registry, and recomputed if the state
// machine reports that the registry has changed since.
func handleChange(ctx context.Context, core service.Core, r *service.Request, req *api.AccountingChange) (*api.AccountingChangeReply, error) {
	if err := checkPairs(req); err != nil {
		return nil, err
	}
	if req.Verb+" "+req.Entity == "modify job" {
		return modifyJobs(ctx, core, r, req)
	}
	if err := checkOperators(req); err != nil {
		return nil, err
	}
	accumulateLists(req.Set)
	for range maxConflictRetries {
		snap := core.Snapshot()
		tx := &transaction{registry: snap.Registry(), cluster: snap.Cluster().Name, req: req, isOperator: r.IsOperator(snap), licenseUse: snap.LicenseUse, now: core.Now()}
		tx.useNameService(ctx, r.Names.Source)
		if err := tx.checkRequestSize(r.Body); err != nil {
			return nil, err
		}
		selfOnly, err := tx.precheckAccess(snap, r)
		if err != nil {
			return nil, err
		}
		if selfOnly && tx.ignoreOwnLimits(r.Caller.User) {
			return &api.AccountingChangeReply{Text: tx.output.String(), NothingChanged: true}, nil
		}
		if err := tx.build(); err != nil {
			return nil, err
		}
		if err := tx.followGroups(ctx); err != nil {
			return nil, err
		}
		if err := tx.validate(snap, r); err != nil {
			return nil, err
		}
		tx.warnOfRetainedAssocs(snap)
		tx.warnUnenforcedLimits(snap)
		reply := &api.AccountingChangeReply{NothingChanged: len(tx.changes) == 0 && !tx.noopOK, UpToDate: len(tx.changes) == 0 && tx.noopOK}
		if tx.load != nil {
			if err := tx.previewLoad(snap, reply); err != nil {
				return nil, err
			}
		}
		reply.Text = tx.output.String()
		reply.Warning = strings.Join(tx.warnings, "\n")
		if len(tx.changes) == 0 || !req.Commit {
			return reply, nil
		}
		if done, err := tx.commit(ctx, core, r); err != nil {
			return nil, err
		} else if done {
			return reply, nil
		}
	}
	return nil, api.Errorf(api.ErrUnavailable, "conflicting concurrent account updates; retry")
}

// precheckAccess rejects a caller who could not be allowed any part of the request. selfOnly means
// that the caller may change only their own defaults.
func (tx *transaction) precheckAccess(snap *state.Snapshot, r *service.Request) (selfOnly bool, err error) {
	if r.IsOperator(snap) {
		return false, nil
	}
	coordinates := len(tx.registry.CoordinatedAccounts(r.Caller.User)) > 0
	deletes := tx.req.Verb == "delete" && tx.req.Entity == "account" // as in Slurm, coordinators may only add accounts
	addsCluster := tx.req.Verb == "add" && tx.req.Entity == "cluster"
	operatorsOnly := tx.req.Entity == "resource" || tx.req.Verb == "load" && tx.loadNeedsOperator(snap, r)
	if deletes || addsCluster || operatorsOnly || !coordinates && !tx.modifiesOnlyUser(r.Caller.User) {
		return false, tx.deniedError()
	}
	return !coordinates, nil
}

// validate rejects changes that the caller may not make or that would leave the registry
// inconsistent.
func (tx *transaction) validate(snap *state.Snapshot, r *service.Request) error {
	if !r.IsOperator(snap) {
		if err := tx.checkUnprivileged(r.Caller.User); err != nil {
			return err
		}
	}
	if r.Caller.Authority < api.AuthorityLogin && tx.grantsRole() {
		return api.Reject(api.ErrDenied, api.CodeDenied).WithPrefix("sacctmgr: error: a token cannot grant a role; unset SLURM_JWT and run the command on a cluster host\n Error with request: ")
	}
	if !r.IsAdministrator(snap) && tx.changesAdminLevel() {
		return api.Reject(api.ErrDenied, api.CodeDenied).WithPrefix("sacctmgr: error: only administrators may change admin levels; operators may add new operators\n Error with request: ")
	}
	if !r.IsAdministrator(snap) && slices.ContainsFunc(tx.changes, func(c accounting.Change) bool { return c.ResetUsage }) {
		return api.Reject(api.ErrDenied, api.CodeDenied).WithPrefix("sacctmgr: error: only administrators may reset usage\n Error with request: ")
	}
	if err := tx.checkRootKept(); err != nil {
		return err
	}
	if err := tx.checkDefaultAccountKept(); err != nil {
		return err
	}
	next, err := tx.registry.With(tx.changes)
	if err != nil {
		return api.Invalid(" Error with request: " + err.Error())
	}
	if err := tx.checkGrowth(r.Caller.User, next); err != nil {
		return err
	}
	if err := tx.checkGuarantees(snap, r.Caller.User, next); err != nil {
		return err
	}
	if err := tx.checkDormant(snap, next); err != nil {
		return err
	}
	if tx.load != nil && tx.load.replace {
		return nil // Slurm's database can hold a default QOS that is not allowed
	}
	return tx.checkDefaultQOS(next)
}

// checkUnprivileged authorizes the changes for a user without operator rights. Such a user may
// change their own defaults and anything within accounts they coordinate, but may not rename
// users or change resources.
func (tx *transaction) checkUnprivileged(user string) error {
	if slices.ContainsFunc(tx.changes, func(c accounting.Change) bool { return c.RenamedFrom != "" || c.Resource != nil }) {
		return tx.deniedError()
	}
	if tx.changesOnlyOwnDefaults(user) {
		return nil
	}
	if !tx.coordinatorMayApply(user) {
		return tx.deniedError()
	}
	return tx.checkCoordinatorLimits()
}

// commit proposes the changes. done is false, with a nil error, if a concurrent update came first
// and the request must be recomputed.
func (tx *transaction) commit(ctx context.Context, core service.Core, r *service.Request) (done bool, err error) {
	result, err := r.Propose(ctx, core, r.NewAuditedEnvelope(core, &state.UpdateRegistry{BaseSerial: tx.registry.Serial, Changes: tx.changes}, describeRequest(tx.req)))
	if err != nil {
		return false, err
	}
	switch result.Code {
	case state.OK:
		return true, nil
	case state.Conflict:
		_, err := core.WaitIndex(ctx, r.Index)
		return false, err
	}
	text := result.Text
	if result.Code == state.InUse {
		text = api.CodeJobsActive.Text() + tx.listBlockingJobs(core.Snapshot())
		if tx.load != nil {
			text += "\n Keep what they use in the file until they have ended; MaxSubmitJobs=0 refuses new jobs"
		}
	}
	return false, &api.Error{Kind: api.ErrState, Text: " Error with request: " + text}
}

// transaction accumulates the registry changes and the output of one sacctmgr request.
type transaction struct {
	registry   *accounting.Registry
	cluster    string
	req        *api.AccountingChange
	isOperator bool                     // the caller has operator rights
	licenseUse func(name string) uint32 // nil without a cluster
	now        job.Time
	changes    []accounting.Change
	output     strings.Builder
	warnings   []string              // about settings that cannot take effect
	mixedCase  map[foldedName]string // see stored
	load       *loadMode             // nil unless the changes come from a file
	noopOK     bool                  // report success even if there are no changes

	nameService nss.Source                    // nil without a cluster
	findUsers   func([]string) *members.Users // likewise
	spellings   map[string]string             // see lookUpUsers
}

// changesAdminLevel reports whether the changes alter an existing user's admin level or add an
// administrator. Operators may do neither, because an administrator can do everything that root
// can. They may add new operators.
func (tx *transaction) changesAdminLevel() bool {
	return slices.ContainsFunc(tx.changes, func(c accounting.Change) bool {
		if c.User == nil || c.Delete {
			return false
		}
		if old := tx.registry.User(c.User.Name); old != nil {
			return c.User.Admin != old.Admin
		}
		return c.User.Admin > accounting.Operator
	})
}

// grantsRole reports whether the changes raise an admin level or add a coordinator. That includes
// renaming a user who has a role, and adding a user to an account with UsersAreCoords.
func (tx *transaction) grantsRole() bool {
	return slices.ContainsFunc(tx.changes, func(c accounting.Change) bool {
		switch {
		case c.Delete:
			return false
		case c.User != nil:
			old := tx.registry.User(c.User.Name)
			return c.User.Admin > accounting.AdminNone && (old == nil || c.User.Admin > old.Admin)
		case c.Assoc != nil && c.Assoc.User != "":
			account := tx.registry.Account(c.Assoc.Account)
			return account != nil && account.UsersAreCoords && !slices.Contains(tx.registry.Coordinators(account), c.Assoc.User)
		case c.Account != nil:
			old := tx.registry.Account(c.Account.Name)
			if c.Account.UsersAreCoords && (old == nil || !old.UsersAreCoords) {
				return true
			}
			return slices.ContainsFunc(c.Account.Coordinators, func(name string) bool {
				return old == nil || !slices.Contains(old.Coordinators, name)
			})
		}
		return false
	})
}

// modifiesOnlyUser reports whether the request is a modify user that names only caller. Searching
// for other users would reveal them even if nothing were changed.
func (tx *transaction) modifiesOnlyUser(caller string) bool {
	if tx.req.Verb != "modify" || tx.req.Entity != "user" {
		return false
	}
	c, err := tx.parseConditions()
	if err != nil {
		return true // the same error is reported later
	}
	return len(c.names) > 0 && !slices.ContainsFunc(c.names, func(name string) bool { return name != caller })
}

// changesOnlyOwnDefaults reports whether the changes touch only the caller's default account,
// WCKey or QOS.
func (tx *transaction) changesOnlyOwnDefaults(caller string) bool {
	for i := range tx.changes {
		if tx.isOwnDefaultQOS(&tx.changes[i], caller) {
			continue
		}
		u := tx.changes[i].User
		if u == nil || tx.changes[i].Delete || u.Name != caller {
			return false
		}
		old := tx.registry.User(u.Name)
		if old == nil {
			return false
		}
		same := *u
		same.DefaultAccount = old.DefaultAccount
		same.DefaultWCKey = old.DefaultWCKey
		if !reflect.DeepEqual(&same, old) {
			return false
		}
	}
	return len(tx.changes) > 0
}

// isOwnDefaultQOS reports whether c changes only the default QOS of one of the caller's
// associations.
func (tx *transaction) isOwnDefaultQOS(c *accounting.Change, caller string) bool {
	a := c.Assoc
	if a == nil || a.User != caller {
		return false
	}
	if c.Delete || c.ResetUsage {
		return false
	}
	old := tx.registry.Assoc(a.Account, a.User, a.Partition)
	if old == nil {
		return false
	}
	same := *a
	same.DefaultQOS = old.DefaultQOS
	return reflect.DeepEqual(&same, old)
}

// ignoreOwnLimits reports whether the request only sets fields of the caller's own associations
// that users may not change, and if so prints "Nothing modified". Slurm treats that as a no-op,
// but denies the same request for other users' associations.
func (tx *transaction) ignoreOwnLimits(caller string) bool {
	where := tx.req.Where
	names := tx.userNames(&where)
	for _, name := range names {
		if name != caller {
			return false
		}
	}
	for _, p := range tx.req.Set {
		isDefaultQOS := isField(p.Name, "defaultqos", 8) || p.Name == "defqos"
		if tx.isEntityField(p) || isDefaultQOS || tx.setAssoc(&accounting.Association{User: caller}, p) != nil {
			return false
		}
	}
	if len(tx.req.Set) == 0 || len(names) == 0 {
		return false
	}
	tx.printf(" Modified user associations...\n  Nothing modified\n")
	return true
}

// checkDefaultQOS checks that every changed association is allowed to use its default QOS in next.
func (tx *transaction) checkDefaultQOS(next *accounting.Registry) error {
	for i := range tx.changes {
		c := tx.changes[i].Assoc
		if c == nil || tx.changes[i].Delete || c.DefaultQOS == "" {
			continue
		}
		if a := next.Assoc(c.Account, c.User, c.Partition); a != nil && !slices.Contains(next.AllowedQOS(a), c.DefaultQOS) {
			tx.output.Reset()
			return tx.errorWithOutput(api.ErrInvalid, fmt.Sprintf("sacctmgr: error: %s may not use its default QOS %s; grant it first with qos+=%s\n"+
				" Error with request: This request would make it so some associations would not have access to their default qos.",
				strings.Join(strings.Fields(tx.formatAssoc(a)), " "), c.DefaultQOS, c.DefaultQOS))
		}
	}
	return nil
}

// errorWithOutput returns an error that carries the output printed so far.
func (tx *transaction) errorWithOutput(kind api.ErrorKind, text string) error {
	return &api.Error{Kind: kind, Text: text, Output: tx.output.String()}
}

// deniedError returns the permission error for the request, preceded by the output that Slurm's
// sacctmgr prints before it contacts the database.
func (tx *transaction) deniedError() error {
	output := tx.output.String()
	tx.output.Reset()
	switch tx.req.Verb + " " + tx.req.Entity {
	case "add qos":
		if output == "" {
			if err := tx.build(); err != nil {
				return err
			}
			output = tx.output.String()
		}
		return &api.Error{Kind: api.ErrDenied, Output: output, Text: " Problem adding QOS: " + api.CodeDenied.Text()}
	case "add user":
		return api.Denied(" error: Problem adding user associations: " + api.CodeDenied.Text() + " (Only admins/operators/coordinators can add accounts)")
	case "add account", "add coordinator":
		return api.Denied(" error: Only admins/operators/coordinators can add " + tx.req.Entity + "s")
	case "modify account", "modify user":
		suffix := " associations"
		if slices.ContainsFunc(tx.req.Set, tx.isEntityField) {
			suffix = "s"
		}
		tx.printf(" Modified %s%s...\n", tx.req.Entity, suffix)
	}
	return tx.errorWithOutput(api.ErrDenied, "sacctmgr: error: Your user doesn't have privilege to perform this action\n Error with request: "+api.CodeDenied.Text())
}

func (tx *transaction) printf(format string, args ...any) { fmt.Fprintf(&tx.output, format, args...) }

// build computes the changes and the output for the request.
func (tx *transaction) build() error {
	if len(tx.req.Edits) > 0 {
		return tx.applyEdits()
	}
	command := tx.req.Verb + " " + tx.req.Entity
	if command == "add cluster" { // here cluster= is the name
		return tx.addCluster()
	}
	if tx.req.Entity == "resource" { // here cluster= selects the cluster's part
		return tx.changeResources()
	}
	if err := tx.stripCluster(); err != nil {
		return err
	}
	switch command {
	case "add account":
		return tx.addAccounts()
	case "add user":
		return tx.addUsers()
	case "add qos":
		return tx.addQOS()
	case "modify account", "modify user":
		return tx.modifyAssocs()
	case "modify cluster":
		return tx.modifyCluster()
	case "modify qos":
		return tx.modifyQOS()
	case "add coordinator":
		return tx.addCoordinators()
	case "delete coordinator":
		return tx.deleteCoordinators()
	case "load tree":
		return tx.loadDump()
	case "delete account":
		return tx.deleteAccounts()
	case "delete user":
		return tx.deleteUsers()
	case "delete qos":
		return tx.deleteQOS()
	}
	return api.Invalid(fmt.Sprintf(" sacctmgr %s %s is not supported by this version", tx.req.Verb, tx.req.Entity))
}

// stripCluster removes cluster= from the request after checking that it names this cluster, the
// only one there is.
func (tx *transaction) stripCluster() error {
	for _, list := range []*[]api.Pair{&tx.req.Where, &tx.req.Set} {
		var rest []api.Pair
		for _, p := range *list {
			if !isField(p.Name, "clusters", 1) {
				rest = append(rest, p)
				continue
			}
			for _, name := range splitNames(p.Value) {
				if err := tx.checkCluster(name); err != nil {
					return err
				}
			}
		}
		*list = rest
	}
	return nil
}

// checkCluster rejects the name of another cluster.
func (tx *transaction) checkCluster(name string) error {
	switch {
	case strings.EqualFold(name, tx.cluster):
		return nil
	case tx.req.Verb == "add" && tx.req.Entity == "account":
		return api.Invalid(fmt.Sprintf(" error: Cluster '%s' has not been added yet, please contact your admin before adding accounts to it", name))
	}
	return api.Invalid(fmt.Sprintf(" This cluster '%s' doesn't exist.", name))
}

// extractAccounts is extractOption for account=, which may also be spelled acct=.
func extractAccounts(list *[]api.Pair, minLen int) []string {
	accounts, _ := extractOption(list, "account", minLen)
	more, _ := extractOption(list, "acct", 4)
	return append(accounts, more...)
}

// extractOption removes from list all pairs named name, which may be plural or abbreviated to
// minLen letters, and returns their values in lower case. ok is false if there are none.
func extractOption(list *[]api.Pair, name string, minLen int) (values []string, ok bool) {
	values, ok = extractVerbatim(list, name, minLen)
	for i := range values {
		values[i] = strings.ToLower(values[i])
	}
	return values, ok
}

// extractVerbatim is like extractOption, but keeps the case of the values.
func extractVerbatim(list *[]api.Pair, name string, minLen int) (values []string, ok bool) {
	*list = slices.DeleteFunc(slices.Clone(*list), func(p api.Pair) bool {
		single := strings.TrimSuffix(p.Name, "s")
		if len(single) < minLen || !strings.HasPrefix(name, single) {
			return false
		}
		values = append(values, splitList(p.Value)...)
		ok = true
		return true
	})
	return values, ok
}

// splitNames splits a comma-separated list and converts it to lower case, as Slurm stores names.
func splitNames(list string) []string { return splitList(strings.ToLower(list)) }

// splitList splits a comma-separated list, and trims quotes and spaces from its items.
func splitList(list string) []string {
	var out []string
	for n := range strings.SplitSeq(list, ",") {
		n = strings.Trim(n, `"' `)
		if n != "" {
			out = append(out, n)
		}
	}
	return out
}

// checkPairs rejects values that are too long or would break line-oriented output.
func checkPairs(req *api.AccountingChange) error {
	for _, p := range slices.Concat(req.Where, req.Set) {
		if len(p.Value) > service.MaxTextLen || strings.ContainsAny(p.Value, "\x00\n|") {
			return api.Invalid(fmt.Sprintf(" The value of %s is longer than %d bytes or contains a line break or |", p.Name, service.MaxTextLen))
		}
	}
	return nil
}

// names returns the request's positional names in lower case, followed by extra.
func (tx *transaction) names(extra ...string) []string {
	var out []string
	for _, n := range tx.req.Names {
		out = append(out, splitNames(n)...)
	}
	return append(out, extra...)
}

// checkName rejects an invalid name, unless the registry has it.
func (tx *transaction) checkName(kind naming.Kind, name string) error {
	return indented(service.CheckName(tx.registry, kind, name))
}

// indented returns the refusal of sacctmgr for err, which may be nil.
func indented(err error) error {
	if err != nil {
		return api.Invalid(" " + err.Error())
	}
	return nil
}

// unknownOptionError returns Slurm's error for an unknown option.
func unknownOptionError(p api.Pair) error { return api.Invalid(unknownOptionText(p)) }

func unknownOptionText(p api.Pair) string {
	return fmt.Sprintf(" Unknown option: %s%s=%s\n Use keyword 'where' to modify condition", p.Name, p.Op, p.Value)
}

// stdoutError returns an error that sacctmgr prints to standard output, as Slurm's does for
// invalid QOS options.
func stdoutError(text string) error { return &api.Error{Kind: api.ErrInvalid, Output: text + "\n"} }

// badValueError returns the error for an invalid option value. An *api.Error is returned
// unchanged.
func badValueError(p api.Pair, err error) error {
	var apiErr *api.Error
	if errors.As(err, &apiErr) {
		return err
	}
	return api.Invalid(fmt.Sprintf(" Bad value for %s: %s: %v", p.Name, p.Value, err))
}

func (tx *transaction) addChange(c accounting.Change) { tx.changes = append(tx.changes, c) }

// describeRequest formats the request as a sacctmgr command line for the audit log.
func describeRequest(q *api.AccountingChange) string {
	w := new(service.CommandLine).Add("sacctmgr", q.Verb, q.Entity).Add(q.Names...)
	if len(q.Where) > 0 {
		w.Add("where").Pairs(q.Where)
	}
	if len(q.Set) > 0 {
		w.Add("set").Pairs(q.Set)
	}
	for _, e := range q.Edits {
		w.Add("where").Pairs(slices.DeleteFunc([]api.Pair{
			{Name: "account", Value: e.Account}, {Name: "user", Value: e.User}, {Name: "partition", Value: e.Partition}, {Name: "qos", Value: e.QOS},
		}, func(p api.Pair) bool { return p.Value == "" }))
		if set := slices.Concat(e.Set, e.Association); len(set) > 0 {
			w.Add("set").Pairs(set)
		}
	}
	return w.String()
}
