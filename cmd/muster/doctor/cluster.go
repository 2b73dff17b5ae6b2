package doctor

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"time"

	"muster/agent/hostcheck"
	"muster/api"
	"muster/internal/english"
	"muster/internal/wire"
	"muster/job"
)

// checkCluster checks the controllers and nodes. configured lists the controllers that this host was
// set up with, whose ports are probed if the cluster cannot be reached.
func (d *Doctor) checkCluster(ctx context.Context, r *Report, configured []string) {
	d.Client.SetTimeout(queryTimeout)
	var status api.PingReply
	if err := api.MethodPing.Invoke(d.Client, nil, &status); err != nil {
		r.add(Error, checkServices, r.Host, "commands cannot reach the cluster: "+err.Error(),
			"Start muster-login or muster-noded. On a new host, run muster init or muster join.")
		checkControllerPorts(ctx, r, configured)
		r.skip("the other hosts")
		return
	}
	r.Cluster = status.Cluster
	var addresses []string
	for _, c := range status.Controllers {
		addresses = append(addresses, c.Address)
	}
	checkControllerPorts(ctx, r, addresses)
	judgeQuorum(r, &status)
	judgeLinks(r, &status)
	judgeClusterTime(r, &status)
	judgeBackups(r, &status, job.NewTime(time.Now()))
	if status.MissingGateway != "" {
		r.add(Error, checkGateways, status.MissingGateway, api.NoGatewayProblem, api.NoGatewayRemedy)
	}
	if !status.HasWorkingLeader() {
		r.skip("the other hosts, because there is no working leader")
		return
	}

	var nodes api.NodeList
	var hasPeers bool // jobs can span hosts
	if err := api.MethodNodes.Invoke(d.Client, &api.NodeQuery{WithAddresses: true}, &nodes); err != nil {
		r.fail(checkNodes, status.Leader(), "the state and ports of the nodes", err)
	} else {
		running := judgeNodes(r, nodes.Nodes)
		checkNodePorts(ctx, r, running)
		if peers := onNetwork(running); len(peers) > 1 {
			hasPeers = true
			checkNodeNames(ctx, r, peers)
		}
		judgeClones(r, &nodes)
		judgeRollback(r, &nodes, status.Leader())
	}
	d.checkRollout(r, status.Leader())
	d.checkBlocks(r)
	d.checkServiceKeys(r)
	var conditions api.HealthList
	if err := api.MethodHealth.Invoke(d.Client, &api.HealthQuery{}, &conditions); err != nil {
		r.fail(checkHealth, status.Leader(), "the health of the nodes", err)
	} else {
		judgeHealth(r, &conditions)
	}
	d.checkOtherHosts(ctx, r, status.Leader(), hasPeers)
}

// judgeQuorum reports controllers that are not healthy, and voter counts that tolerate fewer failures than
// they seem to.
func judgeQuorum(r *Report, status *api.PingReply) {
	if status.UpCount() == 0 {
		r.add(Error, checkQuorum, r.Host, "no controller responds to this host",
			"Start muster-ctld on the controllers. If it is running, look for certificate errors with journalctl -u muster-ctld, and compare the clocks.")
		return
	}
	var voters, standbys []string
	for _, c := range status.Controllers {
		name := cmp.Or(c.Name, c.Address)
		if c.Voter {
			voters = append(voters, name)
		} else {
			standbys = append(standbys, name)
		}
		judgeController(r, name, &c, status)
	}
	leader := cmp.Or(status.Leader(), r.Host)
	switch {
	case status.ClockJump() != nil: // judgeClusterTime reports it
	case status.Leader() != "" && !status.HasWorkingLeader(): // judgeController reports it
	case !status.HasQuorum() || status.Leader() == "":
		r.add(Error, checkQuorum, r.Host, status.Summary(),
			"Start a majority of the voting controllers, and open their port to each other. If they are lost, see muster controllers recover.")
	case len(voters)%2 == 0:
		r.add(Warning, checkQuorum, leader, fmt.Sprintf("%d voters tolerate no more failures than %d", len(voters), len(voters)-1),
			"Add a controller with muster join, or run muster controllers demote.")
	case len(voters) == 1 && len(standbys) > 0:
		r.add(Warning, checkQuorum, leader, "this is the only voter, so "+english.List(standbys)+" cannot take over",
			"Failover needs three voters. Run muster join on new controllers, or on non-voters after removing votes = false from their tables.")
	}
}

// judgeController reports a controller's state, unless it is healthy or only follows from that of the whole cluster.
func judgeController(r *Report, name string, c *api.ControllerRecord, status *api.PingReply) {
	if !c.Up && !c.State.IsStalled() {
		problem, remedy := api.ControllerUnreachable.Explain()
		r.add(Error, checkQuorum, name, "the controller "+problem, remedy)
		return
	}
	problem, remedy := c.State.Explain()
	if problem == "" || c.HasClockJump || c.State == api.ControllerNoLeader && status.Leader() == "" {
		return
	}
	switch {
	case c.Leader && c.State.IsStalled():
		problem += "; no other controller can take over, so the cluster accepts no changes"
	case c.Voter && c.State != api.ControllerLedgerIncomplete && c.State != api.ControllerHeld && spareVoters(status) == 0:
		problem += "; no further failure of a controller is tolerated"
	}
	r.add(Error, checkControllers, name, "the controller "+problem, remedy)
}

// spareVoters is like PingReply.SpareVoters, but does not count on voters that have fallen behind.
func spareVoters(status *api.PingReply) int {
	spare := status.SpareVoters()
	for _, c := range status.Controllers {
		if c.Voter && c.Up && (c.State == api.ControllerBehind || c.State == api.ControllerNoLeader) {
			spare--
		}
	}
	return spare
}

// judgeLinks reports the broken paths between controllers whose states do not already explain them. It blames the end that
// has more of them or, if they are equal, the one that does not lead.
func judgeLinks(r *Report, status *api.PingReply) {
	isExplained := map[string]bool{}
	for _, c := range status.Controllers {
		isExplained[c.Name] = !c.Up || c.State == api.ControllerLargePacketsLost
	}
	peers := map[string]map[string]bool{} // for each controller, those that it has a broken link with
	for _, link := range status.BrokenLinks {
		for from, to := range map[string]string{link.From: link.To, link.To: link.From} {
			if peers[from] == nil {
				peers[from] = map[string]bool{}
			}
			peers[from][to] = true
		}
	}
	for _, link := range status.BrokenLinks {
		if isExplained[link.From] || isExplained[link.To] {
			continue
		}
		blamed, other := max(link.From, link.To), min(link.From, link.To)
		if excess := len(peers[other]) - len(peers[blamed]); excess > 0 || excess == 0 && blamed == status.Leader() {
			blamed, other = other, blamed
		}
		if link.PassesSmallPackets {
			r.add(Error, checkControllers, blamed, "large packets are lost between this controller and "+other, api.MTURemedy)
		} else {
			r.add(Error, checkControllers, blamed, "there is no connection between this controller and "+other,
				"Check the routes and firewalls between the two, in both directions.")
		}
	}
}

// judgeNodes reports nodes that are misconfigured or absent, and returns the nodes whose daemons
// are running. Drained nodes are not reported.
func judgeNodes(r *Report, nodes []api.NodeRecord) (running []*api.NodeRecord) {
	const off = api.NodePoweredDown | api.NodePoweringDown | api.NodePoweringUp
	for i := range nodes {
		n := &nodes[i]
		switch {
		case n.Flags&off != 0 || n.Base == api.NodeFuture:
			continue
		case n.Started == 0:
			r.add(Warning, checkNodes, n.Name, "the node has never registered", "Run muster join on the node, or remove it from the cluster.")
			continue
		case n.Flags&api.NodeNoResponse != 0 && n.Base == api.NodeDown && n.Flags&api.NodeCompleting != 0:
			r.add(Error, checkNodes, n.Name, "the node does not respond, and jobs wait until it is certain that they have stopped there",
				"Start or reboot the node. If it is off, confirm that with scontrol update NodeName=NAME State=FENCED.")
			continue
		case n.Flags&api.NodeNoResponse != 0 && (n.Base == api.NodeMixed || n.Base == api.NodeAllocated):
			r.add(Error, checkNodes, n.Name, "the node does not respond, and has jobs",
				"Run muster doctor on the node. If it is off, scontrol update NodeName=NAME State=FENCED lets its jobs recover at once.")
			continue
		case n.Flags&api.NodeNoResponse != 0:
			r.add(Error, checkNodes, n.Name, "the node does not respond", "Run muster doctor on the node.")
			continue
		case n.Flags&api.NodeInvalid != 0:
			r.add(Error, checkNodes, n.Name, "the node cannot run jobs: "+strconv.Quote(n.Reason), "Repair the node, or correct its [[node]] table and run muster conf apply.")
		case len(n.Partitions) == 0:
			r.add(Warning, checkNodes, n.Name, "the node is in no partition", "Add the node, or a [[nodeset]] with one of its features, to a [[partition]].")
		}
		running = append(running, n)
	}
	return running
}

// checkOtherHosts asks the daemons to check their hosts, and compares the results.
func (d *Doctor) checkOtherHosts(ctx context.Context, r *Report, leader string, hasPeers bool) {
	request := &api.HostCheck{Users: d.Users}
	if len(request.Users) == 0 {
		request.Users = selectUsers()
	}
	local := runLocalCheck(ctx, r, r.Host, hostcheck.Host{}, request)

	// The reports of the controllers arrive first, which allows comparing this host's clock.
	var reports api.HostReports
	var arrived time.Time
	d.Client.SetTimeout(checkTimeout)
	sent := time.Now()
	_, err := d.Client.Do(api.MethodCheckHosts.NewCall(request), func(chunk []byte) error {
		if arrived.IsZero() {
			arrived = time.Now()
		}
		return wire.Decode(chunk, &reports)
	})
	if err != nil {
		r.fail(checkServices, leader, "the other hosts", err)
		return
	}
	switch unchecked := english.Count(reports.Unchecked, "more node"); {
	case reports.IsOutOfTime:
		r.fail(checkNodes, leader, unchecked, errOutOfTime)
	case reports.Unchecked > 0:
		r.skip("%s, because you are not an operator", unchecked)
	}
	var reference *api.HostReport
	for i := range reports.Hosts {
		host := &reports.Hosts[i]
		host.Problems = slices.DeleteFunc(host.Problems, func(p api.HostProblem) bool { return p.Check == hostcheck.CheckOwnName && !hasPeers })
		if host.IsController && host.Name == leader && host.Error == "" {
			reference = host
			local.SkewMS = -hostcheck.Skew(host, sent, arrived).Milliseconds()
		}
	}
	judgeHosts(r, local, cmp.Or(reference, local), reports.Hosts)
	judgeUsers(r, request.Users, local, reports.Hosts)
}

// Thresholds for reporting clock skew relative to the leader. User tokens tolerate a skew of one
// minute.
const (
	warningSkew = 2 * time.Second
	errorSkew   = time.Minute
)

// judgeHosts reports the hosts' own problems, and their differences from the leader.
func judgeHosts(r *Report, local, leader *api.HostReport, hosts []api.HostReport) {
	compareWithLeader(r, local, leader)
	for i := range hosts {
		host := &hosts[i]
		switch {
		case host.Error != "" && host.IsController:
			if !r.hasError(host.Name, checkQuorum, checkControllers) { // which would be the cause
				r.fail(checkControllers, host.Name, "the controller's host", errors.New(host.Error))
			}
			continue
		case host.Error != "":
			r.add(Error, checkNodes, host.Name, "the node did not complete the check", "Run muster doctor on the node; its daemon may be down, or a file system may hang.")
			continue
		case host.IsController:
			r.ControllerCount++
		default:
			r.NodeCount++
		}
		r.addProblems(host.Name, host.Problems)
		for _, e := range host.Expiries {
			r.addProblems(e.Host, []api.HostProblem{hostcheck.DescribeExpiry(e, time.UnixMilli(host.EndMS))})
		}
		compareWithLeader(r, host, leader)
	}
	judgeReach(r, hosts)
}

// judgeReach reports the controllers that nodes cannot reach. judgeLinks covers the paths from other controllers.
func judgeReach(r *Report, hosts []api.HostReport) {
	cutOff := map[string][]string{} // nodes by controller
	for _, host := range hosts {
		for _, controller := range host.Unreachable {
			if !host.IsController {
				cutOff[controller] = append(cutOff[controller], host.Name)
			}
		}
	}
	for _, controller := range slices.Sorted(maps.Keys(cutOff)) {
		r.add(Error, checkPorts, controller, "the controller is unreachable from "+compressHosts(cutOff[controller]),
			"Check the routes to its host, and open its port to all hosts of the cluster.")
	}
}

func compareWithLeader(r *Report, host, leader *api.HostReport) {
	if host.Version != leader.Version {
		r.add(Warning, checkVersions, host.Name, fmt.Sprintf("Muster %s runs here, but %s on the leader %s", host.Version, leader.Version, leader.Name),
			"Install the same version on all hosts, and restart their services.")
	}
	judgeSkew(r, host.Name, host.SkewMS, "the leader "+leader.Name, syncFix)
}

const syncFix = "Run chrony or systemd-timesyncd on all hosts, and check it with timedatectl."

// judgeClusterTime compares the leader's clock, with which all others are compared, with state time.
func judgeClusterTime(r *Report, status *api.PingReply) {
	for _, c := range status.Controllers {
		switch {
		case c.HasClockJump:
			r.add(Error, checkClocks, c.Name, c.DescribeClockJump(), "If its date is right, run muster controllers confirm-time there as root. Otherwise set its clock.")
		case c.Leader:
			judgeSkew(r, c.Name, c.ClockOffsetMS, "the cluster's time", syncFix+" If the cluster's time is ahead of correct clocks, it returns by 6 minutes an hour.")
		}
	}
}

func judgeSkew(r *Report, host string, skewMS int64, reference, fix string) {
	skew := time.Duration(skewMS) * time.Millisecond
	if skew.Abs() < warningSkew {
		return
	}
	severity := Warning
	if skew.Abs() >= errorSkew {
		severity = Error
	}
	direction := "ahead of"
	if skew < 0 {
		direction = "behind"
	}
	r.add(severity, checkClocks, host, fmt.Sprintf("the clock is %s %s %s", skew.Abs().Round(time.Second), direction, reference), fix)
}
