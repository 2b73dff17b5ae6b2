package reservation

import (
	"cmp"
	"context"
	"math"
	"slices"
	"strconv"
	"strings"
	"time"

	"muster/api"
	"muster/api/slurm"
	"muster/ctld/service"
	"muster/gres"
	"muster/internal/hostlist"
	"muster/job"
	"muster/partition"
	"muster/state"
)

// The refusals of reservations.
const (
	textCreate       = "Error creating the reservation: "
	textBusyNodes    = "Requested nodes are busy"
	textOverlap      = "Requested reservation overlaps with another reservation"
	textReservedName = "Duplicate reservation name"
	textInUse        = "Requested reservation is in use"
	textNeedsStart   = "scontrol: error: A start time must be given.  No reservation created."
	textNeedsEnd     = "scontrol: error: An end time or duration must be given.  No reservation created."
	textOnePartition = "\nNote, unless nodes are directly requested a reservation must exist in a single partition.\nIf no partition is requested the default partition is assumed."
	textNeedsNodes   = "scontrol: error: CoreCnt, Nodes, NodeCnt, TRES or Watts must be specified.  No reservation created."
	textDuration     = "scontrol: error: Invalid duration duration="
	textNeedsUsers   = "scontrol: error: Either Users/Groups, AllowedPartitions, QOS and/or Accounts must be specified.  No reservation created."
)

// updateReservation is scontrol create, update and delete of a reservation:
// reservation.update. Only operators may.
func updateReservation(ctx context.Context, core service.Core, r *service.Request) error {
	var req api.UpdateRequest
	if err := r.Decode(&req); err != nil {
		return err
	}
	u := &reservationUpdate{snap: core.Snapshot(), now: core.Now(), by: r.Caller.User, create: req.Action == "create", prefix: service.TextUpdate}
	if u.create {
		u.prefix = textCreate
	}
	names, fields := service.SplitTargetPair(req.Pairs, "ReservationName")
	if req.Action == "delete" {
		u.prefix = "" // scontrol puts its own words before it
	}
	if !r.Operates(u.snap) && !u.mayDelete(&req, names, r) {
		return api.Denied(u.prefix + slurm.TextInvalidUser)
	}
	if result, ok := r.Answered(core, state.RequestID(r.RequestID)); ok && result.Code == state.OK && len(names) == 1 {
		return r.Answer(reservationDone(req.Action, names[0]))
	}
	cmd, err := u.command(req.Action, names, fields)
	if err != nil {
		return err
	}
	result, err := r.Propose(ctx, core, r.SealAsked(core, cmd, service.DescribeUpdate(&req)))
	if err != nil {
		return err
	}
	switch result.Code {
	case state.OK:
	case state.Exists:
		return api.Invalid(u.prefix + textReservedName)
	case state.InUse:
		return api.Invalid(u.prefix + textInUse)
	default:
		return &api.Error{Kind: api.ErrState, Text: u.prefix + service.ResultText(result.Code, result.Text)}
	}
	return r.Answer(reservationDone(req.Action, cmd.Value.Name))
}

// reservationDone is the answer to a change that was made.
func reservationDone(action, name string) *api.ChangeReply {
	switch action {
	case "create":
		return &api.ChangeReply{Output: "Reservation created: " + name}
	case "update":
		return &api.ChangeReply{Output: "Reservation updated."}
	}
	return &api.ChangeReply{}
}

// mayDelete tells whether a user who is no operator may delete a reservation: with
// USER_DELETE, those who may use it.
func (u *reservationUpdate) mayDelete(req *api.UpdateRequest, names []string, r *service.Request) bool {
	if req.Action != "delete" || len(names) != 1 {
		return false
	}
	v := u.snap.Reservation(names[0])
	return v != nil && v.Has(partition.UserDelete) && service.MayUseReservation(u.snap, r, v.Name)
}

// reservationUpdate is one call on its way.
type reservationUpdate struct {
	snap      *state.Snapshot
	now       job.Time
	by        string
	create    bool
	prefix    string // of Slurm's message
	value     partition.Reservation
	count     int         // NodeCnt=
	cores     int         // CoreCnt=
	gres      gres.Spec   // TRES=gres/
	each      gres.Spec   // TRESPerNode=gres/
	eachCores int         // TRESPerNode=cpu=
	duration  job.Minutes // 0: not given
	cleared   int         // how many nodes an empty Nodes= took away
	chosen    bool        // nodes were given
	all       bool        // the nodes given were ALL
	onlyFree  bool        // for now it takes nothing of other reservations or jobs, whatever flags allow
}

// command makes the command of the call.
func (u *reservationUpdate) command(action string, names []string, fields []api.Pair) (*state.Reservation, error) {
	name := ""
	if len(names) > 0 {
		name = names[0]
	}
	old := u.snap.Reservation(name)
	switch {
	case len(names) > 1 || len(name) > service.MaxText || strings.ContainsAny(name, " ,\n\x00"):
		return nil, api.Invalid(u.prefix + "Invalid reservation name")
	case u.create && old != nil:
		return nil, api.Invalid(u.prefix + textReservedName)
	case !u.create && old == nil:
		return nil, &api.Error{Kind: api.ErrNotFound, Text: u.prefix + slurm.TextReservation}
	case action == "delete" && Wanted(u.snap, name):
		return nil, api.Invalid(u.prefix + textInUse)
	case action == "delete":
		return &state.Reservation{Delete: true, Value: *old}, nil
	case action != "create" && action != "update":
		return nil, api.Invalid("scontrol " + action + " is not known to this controller")
	}
	if u.create {
		u.value = partition.Reservation{Name: name, CreatedBy: u.by}
	} else {
		u.value = *old.At(u.now)
	}
	for _, f := range fields {
		if err := u.set(f); err != nil {
			return nil, err
		}
	}
	if err := u.settle(); err != nil {
		return nil, err
	}
	if v := &u.value; v.MaxStartDelay > 0 && (len(v.Cores) > 0 || len(v.Nodes) == 0) {
		return nil, &api.Error{Kind: api.ErrInvalid, Text: u.prefix + slurm.TextNotSupported, Hint: "only whole nodes are lent: reserve some, or leave MaxStartDelay out"}
	}
	return &state.Reservation{Create: u.create, Value: u.value}, nil
}

// set takes one field over.
func (u *reservationUpdate) set(f api.Pair) error {
	v := &u.value
	switch f.Name {
	case "StartTime", "EndTime":
		t, err := service.ParseTimePair(f)
		if err != nil {
			return err
		}
		if f.Name == "StartTime" {
			if !u.create && v.Start != 0 && v.Start <= u.now {
				return api.Invalid(u.prefix + "Reservation already started")
			}
			if u.duration == 0 && v.End != 0 && v.Start != 0 {
				v.End += t - v.Start // an update moves the whole
			}
			v.Start = t
			v.Shift = 0
		} else {
			v.End = t
		}
		return nil
	case "Duration":
		return u.setDuration(f)
	case "MaxStartDelay":
		return u.setMaxStartDelay(f.Value)
	case "Skip":
		return u.skip()
	case "Users":
		return u.changeNames(&v.Users, f)
	case "Groups":
		return service.ChangeList(&v.Groups, f)
	case "Accounts":
		return u.changeNames(&v.Accounts, f)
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
		case n.Min == 0 && u.create: // fine for one of licences, see settle
		case n.Min == 0:
			return api.Invalid(u.prefix + slurm.TextReservation)
		}
		u.count = int(n.Min)
		return nil
	case "PartitionName":
		if u.snap.Partition(f.Value) == nil {
			return api.Invalid(u.prefix + slurm.TextPartition)
		}
		v.Partition = f.Value
		return nil
	case "Comment":
		v.Comment = f.Value[:min(len(f.Value), service.MaxText)]
		return nil
	case "Features":
		if _, err := partition.ParseFeatures(f.Value); err != nil {
			return api.InvalidFor(u.prefix+slurm.TextFeature, err)
		}
		if !u.create && f.Value != v.Features && u.count == 0 {
			return api.Invalid(u.prefix + slurm.TextNotSupported) // its nodes were chosen by them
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

// setMaxStartDelay reads minutes or a time.
func (u *reservationUpdate) setMaxStartDelay(text string) error {
	seconds, err := slurm.ParseSeconds(text)
	if err != nil || seconds < 0 || seconds > math.MaxInt32 {
		return api.Invalid("scontrol: error: Invalid duration MaxStartDelay=" + text + u.none())
	}
	u.value.MaxStartDelay = uint32(seconds)
	return nil
}

// setDuration reads minutes or a time; += and -= change it.
func (u *reservationUpdate) setDuration(f api.Pair) error {
	m, err := slurm.ParseTimeLimit(f.Value)
	if err != nil {
		return api.Invalid(textDuration + f.Value + u.none())
	}
	if f.Op != "" && m != job.Unlimited {
		old := job.Minutes((u.value.End - u.value.Start) / 60_000)
		switch {
		case f.Op == "+":
			m += old
		case m >= old:
			return api.Invalid(textDuration + f.Value + u.none())
		default:
			m = old - m
		}
	}
	u.duration = m
	return nil
}

// none ends an error of scontrol's own.
func (u *reservationUpdate) none() string {
	if u.create {
		return ".  No reservation created."
	}
	return ".  No reservation update."
}

// setQOS takes the QOS that may use the reservation; each must be there.
func (u *reservationUpdate) setQOS(f api.Pair) error {
	if err := service.ChangeList(&u.value.QOS, f); err != nil {
		return err
	}
	for _, name := range u.value.QOS {
		if u.snap.Registry().QOSNamed(strings.TrimPrefix(name, "-")) == nil {
			return api.Invalid(u.prefix + slurm.TextQOS)
		}
	}
	return nil
}

// changeNames is change for a list that may name who is kept out. Of one that is there, a name
// with a sign is added or taken away (scontrol(1): Accounts=-bio).
func (u *reservationUpdate) changeNames(list *[]string, f api.Pair) error {
	words := strings.FieldsFunc(f.Value, func(r rune) bool { return r == ',' })
	signed := func(w string) bool { return strings.HasPrefix(w, "+") || strings.HasPrefix(w, "-") }
	if u.create || f.Op != "" || len(words) == 0 || slices.ContainsFunc(*list, signed) || slices.ContainsFunc(words, func(w string) bool { return !signed(w) }) {
		return service.ChangeList(list, f)
	}
	for _, w := range words {
		if err := service.ChangeList(list, api.Pair{Name: f.Name, Op: w[:1], Value: w[1:]}); err != nil {
			return err
		}
	}
	return nil
}

// take makes names the nodes of the reservation.
func (u *reservationUpdate) take(names []string) {
	names = slices.Clone(names)
	hostlist.Sort(names)
	names = slices.Compact(names) // a node may have been named twice
	u.value.Nodes = nil
	u.value.NodeList = hostlist.Compress(names)
	for _, n := range names {
		u.value.Nodes = append(u.value.Nodes, u.snap.NodeNamed(n).ID)
	}
}

func (u *reservationUpdate) setLicenses(f api.Pair) error {
	l, err := partition.ParseLicenses(f.Value)
	if err != nil || l.Any {
		return api.Invalid(u.prefix + slurm.TextLicense)
	}
	u.value.Licenses = l.List
	return nil
}

// settle checks the whole and chooses nodes if only a count was given.
func (u *reservationUpdate) settle() error {
	v := &u.value
	if u.duration == job.Unlimited {
		u.duration = longestReservation
	}
	if u.duration != 0 {
		v.End = v.Start + job.Time(u.duration)*60_000
	}
	if err := u.check(); err != nil {
		return err
	}
	if v.Name == "" {
		v.Name = u.freeName()
	}
	if err := u.settleFlags(); err != nil {
		return err
	}
	if !u.licensesFit() { // flags say when it recurs
		return &api.Error{Kind: api.ErrInvalid, Text: u.prefix + slurm.TextLicense, Hint: "reservations at the same time cannot have more licences than there are: see scontrol show licenses"}
	}
	if u.chosen {
		u.markNodes()
	}
	u.count = cmp.Or(u.count, u.cleared)
	u.sortFlags()
	devices := len(u.gres)+len(u.each) > 0
	if (u.cores > 0 || (u.count > 0 || devices) && !u.chosen) && v.Partition == "" {
		v.Partition = u.defaultPartition()
	}
	switch {
	case devices:
		return u.settlePart(u.settleGres)
	case len(v.Gres) > 0 && (u.count+u.cores > 0 || u.chosen):
		return &api.Error{Kind: api.ErrInvalid, Text: u.prefix + slurm.TextReservation, Hint: "say with TRES= what the reservation is to have of its nodes now"}
	case u.cores > 0:
		return u.settlePart(u.settleCores)
	}
	if err := u.settleNodes(); err != nil {
		return err
	}
	return u.checkNodes()
}

// check refuses a reservation without a time or users, or for what there is not.
func (u *reservationUpdate) check() error {
	v := &u.value
	switch {
	case v.Start == 0:
		return api.Invalid(textNeedsStart)
	case v.End == 0 && u.create:
		return api.Invalid(textNeedsEnd)
	case v.End != 0 && v.End <= v.Start && u.create:
		return api.Invalid("scontrol: error: Start time cannot be after end time.  No reservation created.")
	case v.End != 0 && v.End <= v.Start:
		return api.Invalid(u.prefix + slurm.TextTime)
	case u.create && v.Start < u.now.Add(-startedBefore) && !(v.Has(partition.ForceStart) && v.End >= u.now.Add(-startedBefore)):
		return api.Invalid(u.prefix + slurm.TextTime)
	case !v.Open() && u.create:
		return api.Invalid(textNeedsUsers)
	case !v.Open():
		return api.Invalid(u.prefix + "Reservation request lacks users, groups or accounts")
	case len(v.Users) > 0 && len(v.Groups) > 0 && u.create:
		return api.Invalid("scontrol: error: Users and Groups are mutually exclusive.  You can have one or the other, but not both.  No reservation created.")
	case len(v.Users) > 0 && len(v.Groups) > 0:
		return api.Invalid(u.prefix + "Reservations can't have users and groups specified, only one or the other")
	case !u.accountsFit():
		return api.Invalid(u.prefix + slurm.TextAccount)
	}
	return nil
}

// settleNodes gives the reservation whole nodes: those that were named, as many as it is to
// have, or its partition's.
func (u *reservationUpdate) settleNodes() error {
	v := &u.value
	if u.count > 0 || u.chosen {
		// it has whole nodes now
		v.Cores = nil
		v.CoreCount = 0
	}
	if u.count > 0 && (!u.chosen || !u.create && u.count != len(v.Nodes)) { // in an update the count goes before the names
		v.Flags = slices.DeleteFunc(slices.Clone(v.Flags), func(f string) bool { return f == allNodes || f == partNodes })
		names := u.pick()
		switch {
		case names != nil:
		case u.create && v.Features != "":
			return api.Invalid(u.prefix + slurm.TextNodeConfig + textOnePartition)
		case u.create:
			return api.Invalid(u.prefix + textBusyNodes + textOnePartition)
		default:
			return api.Invalid(u.prefix + textBusyNodes)
		}
		u.take(names)
	}
	switch {
	case len(v.Nodes) == 0 && len(v.Licenses) == 0 && v.Partition != "" && u.create && u.count == 0:
		u.take(u.partitionNodes())
	case len(v.Nodes) == 0 && len(v.Licenses) == 0:
		return api.Invalid(textNeedsNodes)
	}
	return nil
}

// checkNodes refuses nodes that other reservations or jobs have at that time.
func (u *reservationUpdate) checkNodes() error {
	v := &u.value
	for i, id := range v.Nodes {
		if i < len(v.Cores) {
			if int(v.Cores[i]) > u.freeCores(id) {
				return api.Invalid(u.prefix + textBusyNodes)
			}
			continue
		}
		if u.overlaps(id) {
			return api.Invalid(u.prefix + textOverlap)
		}
		if u.busy(id) {
			return api.Invalid(u.prefix + textBusyNodes)
		}
	}
	return nil
}

// accountsFit tells whether the accounts are there, and all users that are let in
// have an association with each account that is.
func (u *reservationUpdate) accountsFit() bool {
	registry := u.snap.Registry()
	for _, a := range u.value.Accounts {
		name, out := strings.CutPrefix(a, "-")
		if registry.Account(name) == nil {
			return false
		}
		for _, user := range u.value.Users {
			if !out && !strings.HasPrefix(user, "-") && registry.Assoc(name, user, "") == nil {
				return false
			}
		}
	}
	return true
}

// startedBefore is how far back the start of a new reservation may lie, as in Slurm.
const startedBefore = 600 * time.Second

// defaultPartition is where nodes are counted if no partition is named; "" is all.
func (u *reservationUpdate) defaultPartition() string {
	for p := range u.snap.Partitions() {
		if p.Default {
			return p.Name
		}
	}
	return ""
}

// longestReservation is what Slurm makes of an unlimited duration: a year.
const longestReservation job.Minutes = 365 * 24 * 60

// freeName makes a name as Slurm does: the first user or account and a number.
func (u *reservationUpdate) freeName() string {
	v := &u.value
	base := ""
	if names := slices.Concat(v.Users, v.Groups, v.Accounts, v.QOS); len(names) > 0 {
		base = strings.TrimPrefix(names[0], "-")
	}
	for n := 1; ; n++ {
		if name := base + "_" + strconv.Itoa(n); u.snap.Reservation(name) == nil {
			return name
		}
	}
}
