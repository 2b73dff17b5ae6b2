package dispatch

import (
	"errors"
	"fmt"
	"slices"
	"sync"

	"muster/api/pb"
	"muster/conf"
	"muster/conf/settings"
	"muster/partition"
	"muster/state"
)

// definerCache holds the conf.NodeDefiner of the latest configuration. It is safe for concurrent use.
type definerCache struct {
	mu      sync.Mutex
	cluster *settings.Cluster
	definer *conf.NodeDefiner
}

func (c *definerCache) get(cluster *settings.Cluster) (*conf.NodeDefiner, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.cluster != cluster {
		definer, err := conf.NewNodeDefiner(cluster.Source)
		if err != nil {
			return nil, err
		}
		c.cluster = cluster
		c.definer = definer
	}
	return c.definer, nil
}

// definition returns the definition that a node's hello claims. It returns nil if the node keeps its
// present definition, because it did not join with a dynamic token or runs without --dynamic.
func (s *Session) definition(snap *state.Snapshot) (*partition.Node, error) {
	n := snap.NodeByName(s.name)
	if n == nil || !n.DefinesItself() {
		return nil, nil
	}
	if !s.hello.Dynamic {
		if n.Dynamic.IsDefined {
			return nil, nil
		}
		return nil, errors.New("it joined with a dynamic token, so its daemon needs --dynamic")
	}
	definer, err := s.d.definers.get(snap.Cluster())
	if err != nil {
		return nil, err
	}
	report := newRegistration(s.hello, "")
	def, err := definer.Register(n, s.hello.NodeParameters, report.Found, &report.GRES.GRES)
	if err != nil {
		return nil, fmt.Errorf("invalid --conf or hardware: %w", err)
	}
	return def, nil
}

// refusal returns why the node cannot register, or "" if it can. A node that has registered before
// is not refused for an invalid definition, because it may have jobs; see problem.
func (s *Session) refusal(snap *state.Snapshot) string {
	n := snap.NodeByName(s.name)
	switch {
	case snap.Configuration().Serial == 0:
		return ""
	case n == nil:
		return unknownNodeText(s.name)
	case n.DefinesItself() && !n.Dynamic.IsDefined:
		if _, err := s.definition(snap); err != nil {
			return fmt.Sprintf("node %s cannot register: %v", s.name, err)
		}
	}
	return ""
}

func unknownNodeText(name string) string {
	return fmt.Sprintf("node %s is not part of the cluster: it was removed or never added; "+
		"declare it in cluster.toml, or run `muster join --renew` with a dynamic token", name)
}

// refuse closes the node's stream, after sending a reason that the node logs. The node then retries
// less often.
func (s *Session) refuse(reason string) {
	s.out.Send(&pb.ToNode{Term: s.d.cfg.Term, Refusal: reason})
	s.out.Close(errors.New(reason))
}

// dynamicAddresses orders the addresses of a dynamic node: those in its definition, those that it
// reported, and last its name, which may not resolve.
func dynamicAddresses(n *partition.Node, reported []string) []string {
	others := slices.DeleteFunc(slices.Clone(reported), func(address string) bool { return address == n.Name })
	return slices.Concat(n.Dynamic.Address, others, []string{n.Name})
}
