package handler

import (
	"context"
	"testing"

	"muster/accounting"
	"muster/api"
	"muster/ctld/service"
	"muster/internal/wire"
	"muster/job"
	"muster/sched"
	"muster/state"
	"muster/test/framework/handlertest"
)

// unscheduledCore has no plan, no telemetry and no history.
type unscheduledCore struct{ *handlertest.Core }

func (unscheduledCore) Diagnosis(job.ID) (sched.Diagnosis, bool) { return sched.Diagnosis{}, false }
func (unscheduledCore) Live(string) (api.NodeLive, bool)         { return api.NodeLive{}, false }
func (unscheduledCore) Usage(job.ID) (job.Usage, bool)           { return job.Usage{}, false }
func (c unscheduledCore) Ledger() service.Ledger                 { return scannedLedger{c.Core.Ledger()} }

type scannedLedger struct{ service.Ledger }

func (scannedLedger) Scan(context.Context, *state.Snapshot, accounting.Scan, func(*job.Job) bool) error {
	return nil
}

// A user with a few jobs does not pay for the long queue of another.
func TestSmallRequests_DoNotScanTheQueue(t *testing.T) {
	const alice, bob, queued, maxScanned = 1000, 1001, 1000, 50
	c := handlertest.New(t, Methods())
	cluster := *c.Snapshot().Cluster()
	cluster.Policy.Priority.Multifactor = true
	cluster.Policy.Priority.UserTop = true
	cluster.Policy.Priority.JobSize = 1000
	c.MustApply(t, &state.Configure{Cluster: cluster})
	submission := func(name string) *api.SubmitRequest {
		request := job.Request{Name: name, Batch: job.Batch{WorkDir: "/"}}
		return &api.SubmitRequest{Script: []byte("#!/bin/sh\n"), Jobs: []api.SubmitJob{{Request: request}}}
	}
	mustCall := func(t *testing.T, uid uint32, method api.AnyMethod, request, reply wire.Message) {
		t.Helper()
		if err := c.CallOn(t, unscheduledCore{c}, uid, method, request, reply); err != nil {
			t.Fatal(err)
		}
	}
	for range queued {
		mustCall(t, bob, api.MethodSubmit, submission("common"), &api.SubmitReply{})
	}
	id := c.Snapshot().NextJobID()
	mustCall(t, alice, api.MethodSubmit, submission("rare"), &api.SubmitReply{})
	byID := []api.JobRef{{ID: id}}
	bySLUID := []api.JobRef{{SLUID: c.Snapshot().Job(id).SLUID}}
	own := []string{"alice"}

	type request struct {
		name   string
		method api.AnyMethod
		body   wire.Message
	}
	check := func(r request) {
		t.Run(r.name, func(t *testing.T) {
			before := c.Snapshot().ScannedRecords()
			mustCall(t, alice, r.method, r.body, &api.Empty{})
			if scanned := c.Snapshot().ScannedRecords() - before; scanned > maxScanned {
				t.Errorf("scanned %d records", scanned)
			}
		})
	}
	for _, r := range []request{
		{"sbatch", api.MethodSubmit, submission("common")},
		{"squeue --me", api.MethodJobs, &api.JobQuery{Users: []string{"1000"}, AnyState: true}},
		{"squeue -u", api.MethodJobs, &api.JobQuery{Users: own, AnyState: true}},
		{"squeue -u -n", api.MethodJobs, &api.JobQuery{Users: own, Names: []string{"common"}, AnyState: true}},
		{"squeue -n", api.MethodJobs, &api.JobQuery{Names: []string{"rare", "absent"}, AnyState: true}},
		{"squeue -j", api.MethodJobs, &api.JobQuery{Jobs: byID, AnyState: true}},
		{"squeue -j SLUID", api.MethodJobs, &api.JobQuery{Jobs: bySLUID, AnyState: true}},
		{"squeue -t R,CG", api.MethodJobs, &api.JobQuery{States: 1 << job.Running, Flags: job.Completing}},
		{"squeue -w", api.MethodJobs, &api.JobQuery{Nodes: []string{"n1"}, AnyState: true}},
		{"sacct", api.MethodAccounting, &api.AcctQuery{Filter: api.JobQuery{Users: own}}},
		{"sprio -j", api.MethodAccountingList, &api.AccountingListQuery{Kinds: api.ListPriorities, Jobs: byID}},
		{"sprio -u", api.MethodAccountingList, &api.AccountingListQuery{Kinds: api.ListPriorities, Users: own}},
		{"sshare", api.MethodAccountingList, &api.AccountingListQuery{Kinds: api.ListShares}},
		{"sinfo", api.MethodNodes, &api.NodeQuery{}},
		{"muster top", api.MethodTop, &api.TopQuery{}},
		{"scontrol top", api.MethodControlJob, &api.ControlRequest{Verb: "top", Jobs: []string{id.String()}}},
		{"scontrol hold", api.MethodControlJob, &api.ControlRequest{Verb: "hold", Jobs: []string{id.String()}}},
		{"scancel -t R", api.MethodCancel, &api.CancelRequest{States: []job.State{job.Running}}},
		{"scancel -w", api.MethodCancel, &api.CancelRequest{Nodes: []string{"n1"}}},
		{"scancel -n", api.MethodCancel, &api.CancelRequest{Names: []string{"rare"}}},
		{"scancel -u", api.MethodCancel, &api.CancelRequest{Users: own}},
	} {
		check(r)
	}
	cluster.Policy.Permissions.PrivateData = []string{"jobs"}
	c.MustApply(t, &state.Configure{Cluster: cluster})
	check(request{"squeue with private jobs", api.MethodJobs, &api.JobQuery{AnyState: true}})
}
