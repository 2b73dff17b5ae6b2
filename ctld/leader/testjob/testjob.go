// Package testjob builds the jobs that run health tests, both built in and site-defined ([[health.test]] in
// cluster.toml), for the leader's loop and for `muster health test`.
package testjob

import (
	"cmp"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"slices"

	"muster/accounting"
	"muster/health"
	"muster/internal/nss"
	"muster/job"
	"muster/partition"
	"muster/state"
)

// NamePrefix and the name of a test form the name of its jobs.
const NamePrefix = "health-test."

// Priorities of test jobs. A test after a repair comes first, because its node is out of service
// until it has run. It competes with other jobs only for the second node of a pair.
const (
	lowPriority    = 1
	repairPriority = 1<<32 - 3
)

// Script returns the batch script of all test jobs. The test's program is in its arguments.
func Script() state.Blob {
	script := []byte("#!/bin/sh\nexec \"$@\"\n")
	sum := sha256.Sum256(script)
	return state.Blob{Hash: job.Hash(sum[:16]), Data: script}
}

// Location is the partition and the reservation, if any, in which a node is tested. The nodes of a
// pair must have the same Location.
type Location struct {
	Partition   string
	Reservation string
}

// Builder builds the jobs of one test from one snapshot.
type Builder struct {
	snap  *state.Snapshot
	test  *health.Test
	owner job.Owner

	partitions   map[job.NodeID]string
	refusals     map[job.NodeID]string // why one of the node's partitions does not admit the test
	reservations map[job.NodeID]*partition.Reservation
}

// NewBuilder returns a Builder for the test. It fails if this host does not know the test's user.
func NewBuilder(ctx context.Context, snap *state.Snapshot, test *health.Test, now job.Time) (*Builder, error) {
	user, err := nss.System{}.UserByName(ctx, test.User)
	if err != nil {
		return nil, fmt.Errorf("look up the user of test %s: %w", test.Name, err)
	}
	b := &Builder{
		snap:         snap,
		test:         test,
		owner:        job.Owner{UID: user.UID, GID: user.GID, User: user.Name},
		partitions:   map[job.NodeID]string{},
		refusals:     map[job.NodeID]string{},
		reservations: map[job.NodeID]*partition.Reservation{},
	}
	b.assignPartitions()
	b.assignReservations(now)
	return b, nil
}

// assignPartitions gives each node the largest of its partitions that admits the test, which
// leaves the widest choice of pairs.
func (b *Builder) assignPartitions() {
	bySize := slices.SortedStableFunc(b.snap.Partitions(), func(p, q *partition.Partition) int { return len(q.Nodes) - len(p.Nodes) })
	for _, p := range bySize {
		refusal := b.checkPartition(p)
		for _, id := range p.Nodes {
			if refusal != "" {
				b.refusals[id] = refusal
			} else if b.partitions[id] == "" {
				b.partitions[id] = p.Name
			}
		}
	}
}

// checkPartition returns why the test cannot run in p, or "" if it can.
func (b *Builder) checkPartition(p *partition.Partition) string {
	if p.StateReason() != job.ReasonNone {
		return "partition " + p.Name + " is not starting jobs"
	}
	account, qos := b.accountIn(p.Name)
	request := b.newRequest()
	request.Timing.Limit = b.limitIn(p)
	_, detail := p.CheckJob(&request, &partition.Requester{UID: b.owner.UID, User: b.owner.User, Account: account, QOS: qos, Accounts: b.snap.Registry()})
	return detail
}

// limitIn returns the test's time limit in a partition. That of a built-in check is only a bound, which nobody can configure.
func (b *Builder) limitIn(p *partition.Partition) job.Minutes {
	if health.IsBuiltinName(b.test.Name) && p.MaxTime != 0 {
		return min(b.test.Limit, p.MaxTime)
	}
	return b.test.Limit
}

// accountIn returns the default account and QOS of the test's user in a partition. The user need not have an account.
func (b *Builder) accountIn(partitionName string) (account, qos string) {
	registry := b.snap.Registry()
	if u := registry.User(b.owner.User); u != nil {
		account = u.DefaultAccount
	}
	assoc := registry.AssocForJob(account, b.owner.User, partitionName)
	return account, cmp.Or(registry.DefaultQOSFor(assoc), accounting.DefaultQOS)
}

// assignReservations gives each reserved node the active reservation that takes precedence there.
func (b *Builder) assignReservations(now job.Time) {
	for r := range b.snap.Reservations() {
		if !r.Active(now) {
			continue
		}
		for _, id := range r.Nodes {
			if r.Excludes(b.reservations[id]) {
				b.reservations[id] = r
			}
		}
	}
}

// Locate returns where the test runs on a node, or an error that explains why it cannot run there.
func (b *Builder) Locate(n *partition.Node, trigger job.TestTrigger) (Location, error) {
	reservation := b.reservations[n.ID]
	switch {
	case !b.test.Covers(n.Name):
		return Location{}, errors.New("the test does not apply to it")
	case !n.AvailableForTest(trigger):
		return Location{}, fmt.Errorf("it is out of service: %s", cmp.Or(n.WithHealth().Reason, "see sinfo"))
	case b.partitions[n.ID] == "" && b.refusals[n.ID] == "":
		return Location{}, errors.New("it is in no partition")
	case b.partitions[n.ID] == "":
		return Location{}, errors.New("none of its partitions admits the job: " + b.refusals[n.ID])
	case reservation == nil:
		return Location{Partition: b.partitions[n.ID]}, nil
	case len(reservation.Cores) > 0:
		return Location{}, fmt.Errorf("reservation %s holds some of its cores", reservation.Name)
	}
	return Location{Partition: b.partitions[n.ID], Reservation: reservation.Name}, nil
}

// Build returns the command that submits a test job. suspect names the node of a pair that is
// blamed for a failure, or is empty. The command refers to the blob that Script returns.
func (b *Builder) Build(nodes []*partition.Node, suspect string, trigger job.TestTrigger) (*state.Submit, error) {
	request := b.newRequest()
	if len(nodes) != int(request.Size.MinNodes) || len(nodes) == 2 && nodes[0] == nodes[1] {
		return nil, fmt.Errorf("test %s needs exactly %d distinct nodes", b.test.Name, request.Size.MinNodes)
	}
	var location Location
	for i, n := range nodes {
		own, err := b.Locate(n, trigger)
		if err != nil {
			return nil, fmt.Errorf("cannot run test %s on %s: %w", b.test.Name, n.Name, err)
		}
		if i > 0 && own != location {
			return nil, fmt.Errorf("cannot run test %s on %s and %s: they are in different partitions or reservations", b.test.Name, nodes[0].Name, n.Name)
		}
		location = own
		request.Placement.Nodes = append(request.Placement.Nodes, n.Name)
	}
	if len(nodes) == 1 {
		suspect = nodes[0].Name
	}
	if suspect != "" && !slices.Contains(request.Placement.Nodes, suspect) {
		return nil, fmt.Errorf("the suspect %s is not one of the tested nodes", suspect)
	}
	if health.IsBuiltinName(b.test.Name) {
		if err := fitToBuiltin(&request, health.Builtin(b.test.Name), nodes[0]); err != nil {
			return nil, err
		}
	}
	request.Partitions = []string{location.Partition}
	request.Timing.Limit = b.limitIn(b.snap.Partition(location.Partition))
	request.Reservation = location.Reservation
	request.HealthTest = &job.HealthTest{Name: b.test.Name, Trigger: trigger, Suspect: suspect}

	account, qos := b.accountIn(location.Partition)
	newJob := state.NewJob{Owner: b.owner, Request: request, Account: account, QOS: qos, Priority: lowPriority, FixedPriority: true}
	if trigger == job.TriggerRepair {
		newJob.Priority = repairPriority
	}
	return &state.Submit{Jobs: []state.NewJob{newJob}}, nil
}

// newRequest returns the part of a test job's request that does not depend on its nodes.
func (b *Builder) newRequest() job.Request {
	nodes := uint32(1)
	if b.test.Pair {
		nodes = 2
	}
	script := Script()
	return job.Request{
		Name:      NamePrefix + b.test.Name,
		Size:      job.Size{MinNodes: nodes, MaxNodes: nodes, MinCPUs: nodes},
		Memory:    job.Memory{Per: job.MemoryPerNode}, // all of it
		Placement: job.Placement{Sharing: job.Exclusive},
		Batch: job.Batch{
			Script:     script.Hash,
			ScriptSize: uint32(len(script.Data)),
			Command:    b.test.Program[0],
			Args:       b.test.Program,
			WorkDir:    "/",
			Stdout:     "/dev/null", // the node collects the output instead
			Umask:      0o022,
			GetUserEnv: true,
		},
	}
}
