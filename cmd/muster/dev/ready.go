package dev

import (
	"context"
	"fmt"
	"strings"
	"time"

	"muster/api"
	"muster/internal/retry"
)

// readyTimeout is how long to wait for a cluster to accept jobs.
const readyTimeout = 30 * time.Second

// rpcTimeout bounds each status RPC.
const rpcTimeout = time.Second

// waitReady waits until there is a leader and every running node has registered and is responding.
// It does not wait for nodes that power saving has turned off.
func (c *Cluster) waitReady(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, readyTimeout)
	defer cancel()
	backoff := retry.Backoff{Min: 5 * time.Millisecond, Max: 100 * time.Millisecond}
	for {
		reason := c.notReadyReason()
		if reason == "" {
			c.waitForHTTP()
			return nil
		}
		for _, d := range c.Daemons {
			if _, running := c.process(d); !running && c.wasStarted(d) {
				return fmt.Errorf("%s %s exited; the end of its log (%s) is:\n%s", d.Kind, d.Name, c.logPath(d), c.logTail(d))
			}
		}
		if !backoff.Wait(ctx) { // there is no registration event to wait for
			return fmt.Errorf("the cluster is not ready after %s: %s; see the logs in %s", readyTimeout, reason, c.path("log"))
		}
	}
}

// wasStarted reports whether this invocation started d. A daemon that was killed earlier and left
// stopped is not an error.
func (c *Cluster) wasStarted(d *Daemon) bool { return c.started[d] }

// notReadyReason returns why the cluster cannot accept jobs yet, or "" if it can.
func (c *Cluster) notReadyReason() string {
	client := api.New(c.LoginSocket())
	defer client.Close()
	client.SetTimeout(rpcTimeout)
	var ping api.PingReply
	if err := api.MethodPing.Invoke(client, nil, &ping); err != nil {
		return err.Error()
	}
	if ping.Leader() == "" {
		return "no leader: " + ping.Summary()
	}
	var list api.NodeList
	if err := api.MethodNodes.Invoke(client, &api.NodeQuery{}, &list); err != nil {
		return err.Error()
	}
	if list.Cluster == "" {
		return "no configuration"
	}
	if absent := c.unregisteredNodes(list.Nodes); len(absent) > 0 {
		return "nodes not registered: " + strings.Join(absent, ", ")
	}
	return ""
}

// unregisteredNodes returns the running nodes that have not registered or are not responding.
// A node that the controllers do not know was removed and is ignored.
func (c *Cluster) unregisteredNodes(known []api.NodeRecord) []string {
	up := map[string]bool{}
	powerFlags := map[string]api.NodeFlag{}
	removed := func(name string) bool {
		_, ok := up[name]
		return !ok
	}
	for _, n := range known {
		up[n.Name] = n.Base != api.NodeUnknown && n.Flags&api.NodeNoResponse == 0 && n.Started >= c.resumed
		powerFlags[n.Name] = n.Flags & api.NodeOff
	}
	var names []string
	for _, d := range c.daemonsOfKind(kindNode) {
		isMissing := !up[d.Name]
		if flags := powerFlags[d.Name]; flags != 0 { // the suspend program may be about to kill it
			isMissing = flags == api.NodePoweringUp && c.wasStarted(d)
		}
		if _, running := c.process(d); running && !d.Silent && isMissing && !removed(d.Name) {
			names = append(names, d.Name)
		}
	}
	return names
}

// leader returns the name of the leading controller, waiting for an election if necessary.
func (c *Cluster) leader() (string, error) {
	client := api.New(c.LoginSocket())
	defer client.Close()
	client.SetTimeout(rpcTimeout)
	for deadline := time.Now().Add(readyTimeout); ; time.Sleep(50 * time.Millisecond) {
		var ping api.PingReply
		err := api.MethodPing.Invoke(client, nil, &ping)
		if name := ping.Leader(); err == nil && name != "" {
			return name, nil
		}
		if time.Now().After(deadline) {
			return "", fmt.Errorf("ctld/leader: no leader (%v); see the logs in %s", err, c.path("log"))
		}
	}
}
