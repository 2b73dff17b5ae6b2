package reservations

import (
	"cmp"
	"context"
	"math"
	"slices"
	"strconv"
	"strings"
	"time"

	"muster/api"
	"muster/ctld/leader/reservation"
	"muster/ctld/service"
	"muster/job"
	"muster/partition"
	"muster/slurm"
	"muster/state"
)

// Slurm's error texts for reservations.
const (
	textCreate       = "Error creating the reservation: "
	textNeedsStart   = "scontrol: error: A start time must be given.  No reservation created."
	textNeedsEnd     = "scontrol: error: An end time or duration must be given.  No reservation created."
	textOnePartition = "Note, unless nodes are directly requested a reservation must exist in a single partition.\nIf no partition is requested the default partition is assumed.\n"
	textNeedsNodes   = "scontrol: error: CoreCnt, Nodes, NodeCnt, TRES or Watts must be specified.  No reservation created."
	textDuration     = "scontrol: error: Invalid duration duration="
	textNeedsUsers   = "scontrol: error: Either Users/Groups, AllowedPartitions, QOS and/or Accounts must be specified.  No reservation created."
)

// updateReservation handles reservation.update: scontrol create, update and delete of a
// reservation. It requires operator rights, except as userCanDelete allows.
func updateReservation(ctx context.Context, core service.Core, r *service.Request, req *api.UpdateRequest) (*api.ChangeReply, error) {
	snap := core.Snapshot()
	now := core.Now()
	u := &reservationUpdate{snap: snap, now: now, user: r.Caller.User, create: req.Action == "create", prefix: service.UpdateErrorPrefix}
	u.selector = reservation.NewSelector(snap, now, &u.value)
	if u.create {
		u.prefix = textCreate
	}
	names, fields := service.SplitTargetPair(req.Pairs, "ReservationName")
	if req.Action == "delete" {
		u.prefix = "" // scontrol adds its own prefix
	}
	if !r.IsOperator(u.snap) && !u.userCanDelete(req, names, r) {
		return nil, api.Reject(api.ErrDenied, api.CodeInvalidUser).WithPrefix(u.prefix)
	}
	if result, ok := r.PriorResult(core, r.CommandID(0)); ok && result.Code == state.OK && len(names) == 1 {
		return successReply(req.Action, names[0]), nil
	}
	cmd, err := u.buildCommand(req.Action, names, fields)
	if err != nil {
		return nil, err
	}
	result, err := r.Propose(ctx, core, r.NewAuditedEnvelope(core, cmd, service.DescribeUpdate(req)))
	if err != nil {
		return nil, err
	}
	switch result.Code {
	case state.OK:
	case state.Exists:
		return nil, api.Reject(api.ErrInvalid, api.CodeReservationDuplicate).WithPrefix(u.prefix)
	case state.InUse:
		return nil, api.Reject(api.ErrInvalid, api.CodeReservationInUse).WithPrefix(u.prefix)
	default:
		return nil, service.Rejection(result.Code, result.Text).WithPrefix(u.prefix)
	}
	return successReply(req.Action, cmd.Value.Name), nil
}

// successReply returns scontrol's output for a successful action.
func successReply(action, name string) *api.ChangeReply {
	switch action {
	case "create":
		return &api.ChangeReply{Output: "Reservation created: " + name}
	case "update":
		return &api.ChangeReply{Output: "Reservation updated."}
	}
	return &api.ChangeReply{}
}

// userCanDelete reports whether req is a deletion that needs no operator rights: the reservation
// has USER_DELETE and the caller may use it.
func (u *reservationUpdate) userCanDelete(req *api.UpdateRequest, names []string, r *service.Request) bool {
	if req.Action != "delete" || len(names) != 1 {
		return false
	}
	v := u.snap.Reservation(names[0])
	return v != nil && v.HasFlag(partition.FlagUserDelete) && service.CanUseReservation(u.snap, r, v.Name)
}

// reservationUpdate holds the state of one reservation.update request.
type reservationUpdate struct {
	snap     *state.Snapshot
	now      job.Time
	user     string // caller's user name
	create   bool
	prefix   string                // prepended to Slurm's error texts
	value    partition.Reservation // the reservation being built
	selector *reservation.Selector // selects resources for value
	demand   reservation.Demand
	duration job.Minutes // 0 if not given
	cleared  int         // number of nodes removed by an empty Nodes=
	allNodes bool        // Nodes=ALL was given
}

// buildCommand validates the request and returns the state command that carries it out.
func (u *reservationUpdate) buildCommand(action string, names []string, fields []api.Pair) (*state.SetReservation, error) {
	name := ""
	if len(names) > 0 {
		name = names[0]
	}
	old := u.snap.Reservation(name)
	switch {
	case len(names) > 1 || !isValidName(name):
		return nil, api.Invalid(u.prefix + "Invalid reservation name")
	case u.create && old != nil:
		return nil, api.Reject(api.ErrInvalid, api.CodeReservationDuplicate).WithPrefix(u.prefix)
	case !u.create && old == nil:
		return nil, api.Reject(api.ErrNotFound, api.CodeReservation).WithPrefix(u.prefix)
	case action == "delete" && reservation.HasJobs(u.snap.Jobs(), name):
		return nil, api.Reject(api.ErrInvalid, api.CodeReservationInUse).WithPrefix(u.prefix)
	case action == "delete":
		return &state.SetReservation{Delete: true, Value: *old}, nil
	case action != "create" && action != "update":
		return nil, api.Invalid("scontrol " + action + " is not supported by this controller")
	}
	if u.create {
		u.value = partition.Reservation{Name: name, CreatedBy: u.user}
	} else {
		u.value = *old.At(u.now)
	}
	for _, f := range fields {
		if err := u.setField(f); err != nil {
			return nil, err
		}
	}
	if err := u.resolve(); err != nil {
		return nil, err
	}
	if v := &u.value; v.MaxStartDelay > 0 && (len(v.Cores) > 0 || len(v.Nodes) == 0) {
		return nil, api.Reject(api.ErrInvalid, api.CodeNotSupported).WithPrefix(u.prefix).
			WithHint("MaxStartDelay applies only to whole nodes; reserve whole nodes or omit it")
	}
	return &state.SetReservation{Create: u.create, Value: u.value}, nil
}

func isValidName(name string) bool {
	return len(name) <= service.MaxTextLen && !strings.ContainsAny(name, " ,\n\x00")
}

// setField applies one Name=Value assignment.
func (u *reservationUpdate) setField(f api.Pair) error {
	v := &u.value
	switch f.Name {
	case "StartTime", "EndTime":
		t, err := service.ParseTimePair(f)
		if err != nil {
			return err
		}
		if f.Name == "StartTime" {
			if !u.create && v.Start != 0 && v.Start <= u.now {
				return api.Reject(api.ErrInvalid, api.CodeReservationStarted).WithPrefix(u.prefix)
			}
			if u.duration == 0 && v.End != 0 && v.Start != 0 {
				v.End += t - v.Start // changing the start keeps the duration
			}
			v.Start = t
			v.DSTShift = 0
		} else {
			v.End = t
		}
		return nil
	case "Duration":
		return u.setDuration(f)
	case "MaxStartDelay":
		return u.setMaxStartDelay(f.Value)
	case "Skip":
		return u.skipOccurrence()
	case "Users":
		return u.updateAccessList(&v.Users, f)
	case "Groups":
		return service.UpdateList(&v.Groups, f)
	case "Accounts":
		return u.updateAccessList(&v.Accounts, f)
	case "QOS":
		return u.setQOS(f)
	case "Flags":
		return u.setFlags(f)
	case "Nodes":
		return u.setNodes(f)
	case "NodeCnt":
		n, err := slurm.ParseNodeCount(f.Value)
		switch {
		case err != nil:
			return api.Invalid("scontrol: error: \"" + f.Value + "\" is not a valid node count")
		case n.Min == 0 && u.create: // valid for a license-only reservation; see resolve
		case n.Min == 0:
			return api.Reject(api.ErrInvalid, api.CodeReservation).WithPrefix(u.prefix)
		}
		u.demand.Nodes = int(n.Min)
		return nil
	case "PartitionName":
		return u.setPartition(f.Value)
	case "AllowedPartitions":
		return u.setAllowedPartitions(f)
	case "Comment":
		if len(f.Value) > service.MaxTextLen {
			return api.Errorf(api.ErrInvalid, "%sthe comment is longer than %d bytes", u.prefix, service.MaxTextLen)
		}
		v.Comment = f.Value
		return nil
	case "Features":
		if _, err := partition.ParseConstraint(f.Value); err != nil {
			return api.Reject(api.ErrInvalid, api.CodeFeature).WithPrefix(u.prefix).WithCause(err)
		}
		if !u.create && f.Value != v.Features && u.demand.Nodes == 0 {
			return api.Reject(api.ErrInvalid, api.CodeNotSupported).WithPrefix(u.prefix) // its nodes were selected by the old features
		}
		v.Features = f.Value
		return nil
	case "Licenses":
		return u.setLicenses(f)
	case "CoreCnt":
		return u.setCores(f.Value)
	case "TRES":
		return u.setTRES(f)
	case "TRESPerNode":
		return u.setTRESPerNode(f.Value)
	}
	return api.Invalid("Update of this parameter is not supported: " + f.Name + "=" + f.Value)
}

// setMaxStartDelay parses MaxStartDelay=, given in minutes or as a time string.
func (u *reservationUpdate) setMaxStartDelay(text string) error {
	seconds, err := slurm.ParseSeconds(text)
	if err != nil || seconds < 0 || seconds > math.MaxInt32 {
		return api.Invalid("scontrol: error: Invalid duration MaxStartDelay=" + text + u.errorSuffix())
	}
	u.value.MaxStartDelay = uint32(seconds)
	return nil
}

// setDuration parses Duration=, given in minutes or as a time string. += and -= adjust the current
// duration.
func (u *reservationUpdate) setDuration(f api.Pair) error {
	m, err := slurm.ParseTimeLimit(f.Value)
	if err != nil || m > job.MaxMinutes && m != job.Unlimited {
		return api.Invalid(textDuration + f.Value + u.errorSuffix())
	}
	if f.Op != "" && m != job.Unlimited {
		old := job.Minutes((u.value.End - u.value.Start) / 60_000)
		switch {
		case f.Op == "+":
			m += old
		case m >= old:
			return api.Invalid(textDuration + f.Value + u.errorSuffix())
		default:
			m = old - m
		}
	}
	u.duration = m
	return nil
}

// errorSuffix returns the sentence with which scontrol ends its own error messages.
func (u *reservationUpdate) errorSuffix() string {
	if u.create {
		return ".  No reservation created."
	}
	return ".  No reservation update."
}

// setQOS updates the list of QOS that may use the reservation. Each must exist.
func (u *reservationUpdate) setQOS(f api.Pair) error {
	if err := u.updateAccessList(&u.value.QOS, f); err != nil {
		return err
	}
	for _, name := range u.value.QOS {
		if u.snap.Registry().LookupQOS(strings.TrimPrefix(name, "-")) == nil {
			return api.Reject(api.ErrInvalid, api.CodeQOS).WithPrefix(u.prefix)
		}
	}
	return nil
}

// setAllowedPartitions updates the list of partitions whose jobs may use the reservation. Each
// must exist.
func (u *reservationUpdate) setAllowedPartitions(f api.Pair) error {
	if err := u.updateAccessList(&u.value.AllowedPartitions, f); err != nil {
		return err
	}
	for _, name := range u.value.AllowedPartitions {
		if u.snap.Partition(strings.TrimPrefix(name, "-")) == nil {
			return api.Reject(api.ErrInvalid, api.CodePartition).WithPrefix(u.prefix)
		}
	}
	return nil
}

// updateAccessList is like service.UpdateList for lists in which a minus sign denies access
// (scontrol(1), Accounts). += and -= put their sign before each name. In an update, names that all
// have a sign grant or revoke access instead of replacing the list.
func (u *reservationUpdate) updateAccessList(list *[]string, f api.Pair) error {
	var names []string
	if err := service.UpdateList(&names, api.Pair{Name: f.Name, Value: f.Value}); err != nil {
		return err
	}
	incremental := len(names) > 0 || f.Op != ""
	for i, name := range names {
		if f.Op != "" && !hasSign(name) {
			names[i] = f.Op + name
		}
		incremental = incremental && hasSign(names[i])
	}
	if u.create || !incremental {
		for i, name := range names {
			names[i] = strings.TrimPrefix(name, "+")
		}
		*list = names
		return nil
	}
	*list = amendAccessList(*list, names)
	return nil
}

func hasSign(name string) bool { return strings.HasPrefix(name, "+") || strings.HasPrefix(name, "-") }

// amendAccessList returns a copy of list in which each +name has access and each -name has none.
func amendAccessList(list, changes []string) []string {
	hasDenials := slices.ContainsFunc(list, hasSign)
	hasGrants := slices.ContainsFunc(list, func(name string) bool { return !hasSign(name) })
	list = slices.Clone(list)
	for _, change := range changes {
		name := change[1:]
		entry, opposite := name, "-"+name
		needed := hasGrants || !hasDenials
		if change[0] == '-' {
			entry, opposite = opposite, entry
			needed = hasDenials || !hasGrants
		}
		list = slices.DeleteFunc(list, func(have string) bool { return have == opposite })
		if needed && !slices.Contains(list, entry) {
			list = append(list, entry)
		}
	}
	return list
}

// resolve validates the reservation as a whole and selects its nodes, cores and GRES.
func (u *reservationUpdate) resolve() error {
	v := &u.value
	if u.duration == job.Unlimited {
		u.duration = unlimitedDuration
	}
	if u.duration != 0 {
		v.End = v.Start + job.Time(u.duration)*60_000
	}
	if err := u.validate(); err != nil {
		return err
	}
	if v.End > v.Start.Add(job.MaxMinutes.Duration()) {
		return api.Invalid("scontrol: error: A reservation can last at most 292 years" + u.errorSuffix())
	}
	if v.Name == "" {
		v.Name = u.generateName()
	}
	u.defaultToPartitionNodes()
	if err := u.resolveFlags(); err != nil {
		return err
	}
	if !u.selector.LicensesFit() { // after resolveFlags, which sets the recurrence
		return api.Reject(api.ErrInvalid, api.CodeLicense).WithPrefix(u.prefix).
			WithHint("concurrent reservations would hold more licenses than the cluster has; see scontrol show licenses")
	}
	if u.demand.NodesNamed {
		u.setNodeFlags()
	}
	u.demand.Nodes = cmp.Or(u.demand.Nodes, u.cleared)
	u.sortFlags()
	hasGres := len(u.demand.GRES)+len(u.demand.GRESPerNode) > 0
	selectsNodes := (u.demand.Nodes > 0 || hasGres) && !u.demand.NodesNamed
	if (u.demand.Cores > 0 || selectsNodes) && v.Partition == "" {
		v.Partition = u.defaultPartition()
	}
	switch {
	case hasGres:
		return u.selectPartialNodes(u.selector.AllocateGRES)
	case len(v.GRES) > 0 && (u.demand.Nodes+u.demand.Cores > 0 || u.demand.NodesNamed):
		return api.Reject(api.ErrInvalid, api.CodeReservation).WithPrefix(u.prefix).
			WithHint("the reservation holds GRES; also give TRES= to say what it should hold on the new nodes")
	case u.demand.Cores > 0:
		return u.selectPartialNodes(u.selector.AllocateCores)
	}
	if err := u.selectWholeNodes(); err != nil {
		return err
	}
	return u.checkConflicts()
}

// validate rejects a reservation with missing or invalid times, with no access list, or with
// unknown accounts.
func (u *reservationUpdate) validate() error {
	v := &u.value
	switch {
	case v.Start == 0:
		return api.Invalid(textNeedsStart)
	case v.End == 0 && u.create:
		return api.Invalid(textNeedsEnd)
	case v.End != 0 && v.End <= v.Start && u.create:
		return api.Invalid("scontrol: error: Start time cannot be after end time.  No reservation created.")
	case v.End != 0 && v.End <= v.Start:
		return api.Reject(api.ErrInvalid, api.CodeTime).WithPrefix(u.prefix)
	case u.create && v.Start < u.now.Add(-maxStartInPast) && !(v.HasFlag(partition.FlagForceStart) && v.End >= u.now.Add(-maxStartInPast)):
		return api.Reject(api.ErrInvalid, api.CodeTime).WithPrefix(u.prefix)
	case !v.HasAccessList() && u.create:
		return api.Invalid(textNeedsUsers)
	case !v.HasAccessList():
		return api.Reject(api.ErrInvalid, api.CodeReservationEmpty).WithPrefix(u.prefix)
	case len(v.Users) > 0 && len(v.Groups) > 0 && u.create:
		return api.Invalid("scontrol: error: Users and Groups are mutually exclusive.  You can have one or the other, but not both.  No reservation created.")
	case len(v.Users) > 0 && len(v.Groups) > 0:
		return api.Reject(api.ErrInvalid, api.CodeReservationUsersAndGroups).WithPrefix(u.prefix)
	case !u.accountsAreValid():
		return api.Reject(api.ErrInvalid, api.CodeAccount).WithPrefix(u.prefix)
	}
	return nil
}

// accountsAreValid reports whether all listed accounts exist and every allowed user has an
// association with every allowed account.
func (u *reservationUpdate) accountsAreValid() bool {
	registry := u.snap.Registry()
	for _, a := range u.value.Accounts {
		name, denied := strings.CutPrefix(a, "-")
		if registry.Account(name) == nil {
			return false
		}
		for _, user := range u.value.Users {
			if !denied && !strings.HasPrefix(user, "-") && registry.Assoc(name, user, "") == nil {
				return false
			}
		}
	}
	return true
}

// maxStartInPast is how far in the past a new reservation may start, as in Slurm.
const maxStartInPast = 600 * time.Second

// defaultPartition returns the partition to select nodes from if none is given: the first allowed
// partition, or else the cluster's default. "" means all nodes.
func (u *reservationUpdate) defaultPartition() string {
	for _, name := range u.value.AllowedPartitions {
		if !hasSign(name) {
			return name
		}
	}
	for p := range u.snap.Partitions() {
		if p.Default {
			return p.Name
		}
	}
	return ""
}

// unlimitedDuration is the duration that Slurm substitutes for UNLIMITED: one year.
const unlimitedDuration job.Minutes = 365 * 24 * 60

// generateName returns an unused name in Slurm's style: the first user, group, account or QOS,
// followed by a number.
func (u *reservationUpdate) generateName() string {
	v := &u.value
	base := "resv"
	if names := slices.Concat(v.Users, v.Groups, v.Accounts, v.QOS); len(names) > 0 {
		base = strings.TrimPrefix(names[0], "-")
	}
	for n := 1; ; n++ {
		if name := base + "_" + strconv.Itoa(n); u.snap.Reservation(name) == nil {
			return name
		}
	}
}
