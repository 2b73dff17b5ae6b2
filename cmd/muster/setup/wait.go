package setup

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"muster/api"
	"muster/api/identity"
	"muster/internal/clock"
	"muster/internal/english"
	"muster/job"
)

// awaitLeader waits until the agent of m reaches a leader.
func (h *Host) awaitLeader(ctx context.Context, m member) error {
	return h.keepTrying(ctx, maxPollBackoff, func() error {
		var status api.PingReply
		err := invokeAgent(m.socket, api.MethodPing, nil, &status)
		apiErr, isResponse := errors.AsType[*api.Error](err)
		switch {
		case isResponse && apiErr.Kind == api.ErrDenied && m.id.Role == identity.Remote:
			return nil // a controller responded, but requires a user token
		case err != nil:
			return err
		case status.Leader() == "" && status.ClockJump() != nil:
			return needsAdministrator(ctx, errors.New(status.Summary()))
		case status.Leader() == "":
			return fmt.Errorf("%s; %s", status.Summary(), quorumRemedy)
		}
		return nil
	})
}

// awaitNode waits until the leader has registered a daemon of node m that started after the given
// time and after the last boot.
func (h *Host) awaitNode(ctx context.Context, m member, after time.Time) error {
	uptime, err := clock.SinceBoot()
	if err != nil {
		return err
	}
	boot := time.Now().Add(-uptime)
	earliest := max(job.NewTime(after), job.NewTime(boot))
	var node api.NodeRecord
	err = h.keepTrying(ctx, maxPollBackoff, func() error {
		var list api.NodeList
		if err := invokeAgent(m.socket, api.MethodNodes, &api.NodeQuery{Names: []string{m.id.Name}}, &list); err != nil {
			return err
		}
		if len(list.Nodes) != 1 {
			return errors.New("the controllers do not list it")
		}
		node = list.Nodes[0]
		if node.Started < earliest || node.Flags&api.NodeNoResponse != 0 {
			return errors.New("the controllers have not heard from its daemon")
		}
		// The flag is briefly set if the configuration changes during the join.
		if node.Flags&api.NodeConfigStale != 0 {
			return errors.New("its daemon has not applied the configuration")
		}
		if node.Flags&api.NodeInvalid != 0 {
			return needsAdministrator(ctx, fmt.Errorf("it has registered but cannot run jobs: %s; run muster doctor on this host", node.Reason))
		}
		return nil
	})
	if err != nil {
		return h.withLog(fmt.Errorf("node %s is not ready: %w", m.id.Name, err), NodeUnit)
	}
	h.printf("Node %s has registered: %s.", node.Name, describeNode(&node))
	if node.Reason != "" {
		h.printf("It is out of service: %s. See muster health %s.", node.Reason, node.Name)
	}
	return nil
}

// describeNode summarizes a node, as in "64 CPUs, 500 GB, gpu:h100:8, partition main".
func describeNode(n *api.NodeRecord) string {
	parts := []string{english.Count(n.Shape.CPUs, "CPU"), english.Megabytes(n.Shape.MemoryMB)}
	for _, item := range n.GRES {
		parts = append(parts, item.String())
	}
	if len(n.Partitions) == 0 {
		parts = append(parts, "in no partition")
	} else {
		parts = append(parts, english.Choose(len(n.Partitions), "partition ", "partitions ")+english.List(n.Partitions))
	}
	return strings.Join(parts, ", ")
}
