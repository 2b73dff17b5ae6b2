// Package healthtest handles the RPCs of `muster health test`, which runs health tests
// on request. The command decides which nodes to pair.
package healthtest

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

	"muster/accounting"
	"muster/api"
	"muster/ctld/leader/testjob"
	"muster/ctld/service"
	"muster/health"
	"muster/job"
	"muster/partition"
	"muster/state"
)

// maxSpares is how many nodes outside the request are offered as partners to each group. With two,
// one bad spare does not prevent a verdict.
const maxSpares = 2

// Methods returns the RPCs that plan, submit and watch health tests.
func Methods() []service.Method {
	return []service.Method{
		service.Unary(api.MethodTestPlan, planTests),
		service.Unary(api.MethodTestSubmit, submitTest),
		service.Unary(api.MethodTestStatus, testStatus),
	}
}

func authorize(snap *state.Snapshot, r *service.Request) error {
	if !r.IsOperator(snap) {
		return api.Denied("only operators and administrators may run health tests")
	}
	return nil
}

// findTest returns the test with the given name. A built-in one runs as the caller, or as an ordinary user for root.
func findTest(snap *state.Snapshot, r *service.Request, name string) (*health.Test, error) {
	config := &snap.Cluster().Health
	user := r.Caller.User
	if r.Caller.UID == 0 {
		user = health.BuiltinUser
	}
	if test := cmp.Or(config.Test(name), health.BuiltinTest(name, user), health.BuiltinTest(health.BuiltinGroup+"."+name, user)); test != nil {
		return test, nil
	}
	return nil, &api.Error{Kind: api.ErrNotFound, Text: fmt.Sprintf("test %q is not configured", name), Hint: "the tests are: " + strings.Join(append(testNames(config), health.BuiltinGroup), ", ")}
}

func testNames(config *health.Config) []string {
	var names []string
	for i := range config.Tests {
		names = append(names, config.Tests[i].Name)
	}
	return names
}

// selectTests returns the named tests. Without names, those are the site's or, if it has none, the built-in ones.
func selectTests(snap *state.Snapshot, r *service.Request, wanted []string) ([]*health.Test, error) {
	if len(wanted) == 0 {
		wanted = testNames(&snap.Cluster().Health)
	}
	var names []string
	if len(wanted) == 0 || slices.Contains(wanted, health.BuiltinGroup) {
		for _, check := range health.Builtins {
			names = append(names, string(check))
		}
	}
	var tests []*health.Test
	for _, name := range append(names, wanted...) {
		if name == health.BuiltinGroup || slices.ContainsFunc(tests, func(t *health.Test) bool { return t.Name == name }) {
			continue
		}
		test, err := findTest(snap, r, name)
		if err != nil {
			return nil, err
		}
		tests = append(tests, test)
	}
	return tests, nil
}

// planTests handles health.test.plan.
func planTests(ctx context.Context, core service.Core, r *service.Request, req *api.TestPlanRequest) (*api.TestPlanReply, error) {
	snap := core.Snapshot()
	if err := authorize(snap, r); err != nil {
		return nil, err
	}
	tests, err := selectTests(snap, r, req.Tests)
	if err != nil {
		return nil, err
	}
	names, err := service.ExpandNodes(snap, req.Nodes)
	if err != nil {
		return nil, &api.Error{Kind: api.ErrNotFound, Text: fmt.Sprintf("%q is not a list of this cluster's nodes", req.Nodes), Hint: "list the nodes with sinfo -N"}
	}
	requested := map[string]bool{}
	for _, name := range names {
		requested[name] = true
	}
	snap = service.RecheckDrained(ctx, core, names)

	reply := &api.TestPlanReply{}
	for _, test := range tests {
		if !slices.ContainsFunc(names, test.Covers) {
			continue
		}
		builder, err := testjob.NewBuilder(ctx, snap, test, core.Now())
		if err != nil {
			return nil, api.Invalid(err.Error())
		}
		reply.Tests = append(reply.Tests, planTest(snap, builder, test, requested))
	}
	if len(reply.Tests) == 0 {
		return nil, &api.Error{Kind: api.ErrState, Text: "no selected test applies to " + req.Nodes, Hint: "see the nodes key of [[health.test]] in muster conf show"}
	}
	return reply, nil
}

// planTest groups the requested nodes that a test applies to by their location.
func planTest(snap *state.Snapshot, builder *testjob.Builder, test *health.Test, requested map[string]bool) api.TestPlan {
	plan := api.TestPlan{Name: test.Name, Pair: test.Pair}
	groupOf := map[testjob.Location]int{}
	var others []*partition.Node
	for n := range snap.Nodes() {
		if !test.Covers(n.Name) {
			continue
		}
		if !requested[n.Name] {
			others = append(others, n)
			continue
		}
		if verdict, detail := testjob.JudgeWithoutJob(snap, health.Builtin(test.Name), n); verdict != 0 {
			plan.Unable = append(plan.Unable, api.UntestedNode{Name: n.Name, Reason: detail, Verdict: verdict})
			continue
		}
		location, err := builder.Locate(n, job.TriggerRequest)
		if err != nil {
			plan.Unable = append(plan.Unable, api.UntestedNode{Name: n.Name, Reason: err.Error()})
			continue
		}
		index, exists := groupOf[location]
		if !exists {
			index = len(plan.Groups)
			groupOf[location] = index
			plan.Groups = append(plan.Groups, api.TestGroup{})
		}
		plan.Groups[index].Nodes = append(plan.Groups[index].Nodes, n.Name)
	}
	if !test.Pair {
		return plan
	}

	jobCount := func(n *partition.Node) int {
		if use := snap.NodeUse(n.ID); use != nil {
			return int(use.Jobs)
		}
		return 0
	}
	slices.SortStableFunc(others, func(a, b *partition.Node) int { return jobCount(a) - jobCount(b) })
	for _, n := range others {
		location, err := builder.Locate(n, job.TriggerRequest)
		index, exists := groupOf[location]
		if err == nil && exists && n.IsReady() && len(plan.Groups[index].Spares) < maxSpares {
			plan.Groups[index].Spares = append(plan.Groups[index].Spares, n.Name)
		}
	}
	return plan
}

// submitTest handles health.test.submit.
func submitTest(ctx context.Context, core service.Core, r *service.Request, req *api.TestSubmitRequest) (*api.SubmitReply, error) {
	snap := core.Snapshot()
	if err := authorize(snap, r); err != nil {
		return nil, err
	}
	result, answered := r.PriorResult(core, r.CommandID(0))
	if !answered {
		cmd, err := buildSubmit(ctx, snap, r, req, core.Now())
		if err != nil {
			return nil, err
		}
		commandLine := fmt.Sprintf("muster health test %s --test %s", strings.Join(req.Nodes, ","), req.Test)
		cmd.Jobs[0].Request.SubmitLine = commandLine
		cmd.Jobs[0].Request.AdminComment = "requested by " + r.Caller.User
		result, err = r.Propose(ctx, core, r.NewEnvelope(core, cmd), testjob.Script())
		if err != nil {
			return nil, err
		}
	}
	if err := service.ResultError(result); err != nil {
		return nil, err
	}
	return &api.SubmitReply{Jobs: result.Jobs}, nil
}

func buildSubmit(ctx context.Context, snap *state.Snapshot, r *service.Request, req *api.TestSubmitRequest, now job.Time) (*state.Submit, error) {
	test, err := findTest(snap, r, req.Test)
	if err != nil {
		return nil, err
	}
	var nodes []*partition.Node
	for _, name := range req.Nodes {
		n := snap.NodeByName(name)
		if n == nil {
			return nil, api.Errorf(api.ErrNotFound, "node %q does not exist", name)
		}
		nodes = append(nodes, n)
	}
	builder, err := testjob.NewBuilder(ctx, snap, test, now)
	if err != nil {
		return nil, api.Invalid(err.Error())
	}
	cmd, err := builder.Build(nodes, req.Suspect, job.TriggerRequest)
	if err != nil {
		return nil, api.Errorf(api.ErrState, "%v", err)
	}
	return cmd, nil
}

// testStatus handles health.test.status.
func testStatus(ctx context.Context, core service.Core, r *service.Request, req *api.TestStatusRequest) (*api.TestStatusReply, error) {
	snap := core.Snapshot()
	if err := authorize(snap, r); err != nil {
		return nil, err
	}
	var jobs []*job.Job
	var purged []job.ID
	for _, id := range slices.Compact(slices.Sorted(slices.Values(req.Jobs))) {
		if j := snap.Job(id); j != nil {
			jobs = append(jobs, j)
		} else {
			purged = append(purged, id)
		}
	}
	if len(purged) > 0 {
		want := len(jobs) + len(purged)
		err := core.Ledger().Jobs(ctx, accounting.Lookup{IDs: purged}, func(j *job.Job) bool {
			if !j.Imported {
				jobs = append(jobs, j)
			}
			return len(jobs) < want
		})
		if err != nil {
			return nil, err
		}
		if len(jobs) < want {
			return nil, api.Errorf(api.ErrNotFound, "some of the test jobs do not exist")
		}
	}

	reply := &api.TestStatusReply{}
	for _, j := range jobs {
		switch {
		case j.Request.HealthTest == nil:
			return nil, api.Errorf(api.ErrInvalid, "job %d is not a health test", j.ID)
		case j.State == job.Pending:
			reply.Pending = append(reply.Pending, j.ID)
		case j.IsTerminal():
			test, err := findTest(snap, r, j.Request.HealthTest.Name)
			if err != nil {
				return nil, err
			}
			reply.Results = append(reply.Results, test.Evaluate(j))
		}
	}
	return reply, nil
}
