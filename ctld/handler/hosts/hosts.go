// Package hosts handles the RPCs of muster doctor, which check the hosts of the controllers and nodes.
package hosts

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"muster/agent/hostcheck"
	"muster/api"
	"muster/ctld/flowcontrol"
	"muster/ctld/nodes/nodecmd"
	"muster/ctld/service"
	"muster/internal/english"
	"muster/partition"
	"muster/state"
)

const (
	hostTimeout = 5 * time.Second  // for one host
	totalBudget = 15 * time.Second // after which no further batch starts
	// userSample is the number of nodes that are checked for a caller who is not an operator.
	userSample = 16
	// maxUserChecks bounds the concurrent checks of such callers. Each starts a process on every host.
	maxUserChecks = 4
)

// Limits for a request, and for a report from an untrusted host.
const (
	maxUserName = 256
	maxProblems = 32
	maxText     = 512
)

// Methods returns the RPCs of muster doctor.
func Methods() []service.Method {
	c := &checker{userSlots: make(chan struct{}, maxUserChecks)}
	return []service.Method{
		service.Stream(api.MethodCheckHosts, c.checkHosts),
		service.Unary(api.MethodCheckLocalHost, checkLocalHost),
		service.Unary(api.MethodBundle, recordBundle),
	}
}

func checkLocalHost(ctx context.Context, core service.Core, r *service.Request, request *api.HostCheck) (*api.HostReport, error) {
	report, err := core.CheckController(ctx, "", request)
	if err != nil {
		return nil, err
	}
	return report, nil
}

// checker handles api.MethodCheckHosts.
type checker struct {
	userSlots chan struct{} // holds a value for each running check of a caller who is not an operator
}

// acquireUserSlot waits until a caller who is not an operator may run a check.
func (c *checker) acquireUserSlot(ctx context.Context) (release func(), err error) {
	defer flowcontrol.Yield(ctx)()
	select {
	case c.userSlots <- struct{}{}:
		return func() { <-c.userSlots }, nil
	case <-ctx.Done():
		return nil, ctx.Err()
	}
}

// checkHosts checks all controllers and then the powered-on nodes, and streams their reports.
func (c *checker) checkHosts(ctx context.Context, core service.Core, r *service.Request, request *api.HostCheck, send func(*api.HostReports) error) error {
	isTooLong := func(name string) bool { return len(name) > maxUserName }
	if len(request.Users) > api.MaxCheckedUsers || slices.ContainsFunc(request.Users, isTooLong) {
		return api.Invalid(fmt.Sprintf("at most %d user names of %d bytes can be checked", api.MaxCheckedUsers, maxUserName))
	}
	if !r.IsOperator(core.Snapshot()) {
		release, err := c.acquireUserSlot(ctx)
		if err != nil {
			return err
		}
		defer release()
	}
	snap := core.Snapshot()
	deadline := time.Now().Add(totalBudget)

	var controllers []string
	var endpoints []api.ControllerEndpoint
	for _, c := range core.Controllers() {
		controllers = append(controllers, c.Name)
		if c.Up { // the doctor reports the others anyway
			endpoints = append(endpoints, api.ControllerEndpoint{Name: c.Name, Addresses: strings.Split(c.Endpoints, ",")})
		}
	}
	controllerCheck := &api.HostCheck{Users: request.Users, Programs: controllerPrograms(snap.Cluster()), Controllers: endpoints}
	if script := &snap.Cluster().JobSubmit; script.Source != "" {
		controllerCheck.Lua = &script.Interpreter
	}
	reports := collect(ctx, controllers, core.CheckController, controllerCheck, r.IsOperator(snap))
	for i := range reports {
		reports[i].IsController = true
	}
	if at := slices.IndexFunc(reports, func(h api.HostReport) bool { return h.Error == "" }); at >= 0 && r.IsOperator(snap) {
		problems, err := dormantProblems(snap)
		if err != nil {
			return err
		}
		reports[at].Problems = slices.Concat(reports[at].Problems, problems, core.AccountProblems())
	}
	if err := send(&api.HostReports{Hosts: reports}); err != nil {
		return err
	}

	if r.IsPrivate(snap, "nodes") {
		return nil
	}
	nodes := runningNodes(snap)
	unchecked := len(nodes)
	if !r.IsOperator(snap) {
		nodes = nodes[:min(len(nodes), userSample)]
	}
	nodeCheck := &api.HostCheck{Users: request.Users, Programs: nodePrograms(snap.Cluster()), Controllers: endpoints}
	checkNode := func(ctx context.Context, name string, request *api.HostCheck) (*api.HostReport, error) {
		return nodecmd.CheckHost(request).Exchange(ctx, core, name)
	}
	for batch := range slices.Chunk(nodes, nodecmd.MaxConcurrent) {
		if time.Now().After(deadline) {
			return send(&api.HostReports{Unchecked: uint32(unchecked), IsOutOfTime: true})
		}
		if err := send(&api.HostReports{Hosts: collect(ctx, batch, checkNode, nodeCheck, false)}); err != nil {
			return err
		}
		unchecked -= len(batch)
	}
	return send(&api.HostReports{Unchecked: uint32(unchecked)})
}

// runningNodes returns the nodes whose daemons are expected to respond.
func runningNodes(snap *state.Snapshot) []string {
	const absent = partition.NodeNotResponding | partition.NodePoweredDown | partition.NodePoweringDown | partition.NodePoweringUp
	var names []string
	for n := range snap.Nodes() {
		if n.BootID != "" && n.Flags&absent == 0 {
			names = append(names, n.Name)
		}
	}
	return names
}

type checkFunc func(ctx context.Context, name string, request *api.HostCheck) (*api.HostReport, error)

// collect checks the named hosts concurrently. keepExpiries is only for controllers, because expiries name
// other hosts.
func collect(ctx context.Context, names []string, check checkFunc, request *api.HostCheck, keepExpiries bool) []api.HostReport {
	defer flowcontrol.Yield(ctx)()
	ctx, cancel := context.WithTimeout(ctx, hostTimeout)
	defer cancel()
	replies := nodecmd.FanOut(names, func(name string) (api.HostReport, error) {
		sent := time.Now()
		report, err := check(ctx, name, request)
		if err != nil {
			return api.HostReport{}, err
		}
		clean := sanitizeReport(report, len(request.Users))
		clean.SkewMS = hostcheck.Skew(report, sent, time.Now()).Milliseconds()
		for _, c := range request.Controllers {
			if slices.Contains(report.Unreachable, c.Name) {
				clean.Unreachable = append(clean.Unreachable, c.Name)
			}
		}
		if keepExpiries {
			clean.Expiries = report.Expiries
		}
		return clean, nil
	})
	reports := make([]api.HostReport, len(names))
	for i, reply := range replies {
		reports[i] = reply.Result
		reports[i].Name = names[i]
		if reply.Err != nil {
			reports[i].Error = sanitize(reply.Err.Error())
		}
	}
	return reports
}

// sanitizeReport returns a copy of a host's report with bounded size and printable text.
func sanitizeReport(report *api.HostReport, users int) api.HostReport {
	clean := api.HostReport{Version: sanitize(report.Version), StartMS: report.StartMS, EndMS: report.EndMS}
	if len(report.Users) == users {
		clean.Users = report.Users
	}
	for _, p := range report.Problems[:min(len(report.Problems), maxProblems)] {
		clean.Problems = append(clean.Problems, api.HostProblem{Check: sanitize(p.Check), IsError: p.IsError, Text: sanitize(p.Text), Fix: sanitize(p.Fix)})
	}
	return clean
}

func sanitize(text string) string {
	return strings.Clone(english.Printable(english.Clip(text, maxText)))
}
