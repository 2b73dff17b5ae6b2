package dispatch

import (
	"errors"
	"fmt"
	"sync"

	"muster/api/pb"
	"muster/conf"
	"muster/conf/settings"
	"muster/gres"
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

// define returns node n as the session's hello would define it.
func (s *Session) define(snap *state.Snapshot, n *partition.Node) (partition.Node, error) {
	report := newRegistration(s.hello, "").Report()
	var err error
	report.Claim, err = s.nodeClaim(snap, n, &report.GRES)
	if err != nil {
		return partition.Node{}, fmt.Errorf("invalid --conf: %w", err)
	}
	return n.Define(n.Table, report, &snap.Cluster().Policy)
}

// nodeClaim returns what the session's hello claims about node n. With an error, it returns the node's previous claim, on
// which its jobs may depend.
func (s *Session) nodeClaim(snap *state.Snapshot, n *partition.Node, detected *gres.Inventory) (*partition.NodeClaim, error) {
	if s.hello.NodeParameters == "" && !n.DefinesItself() {
		return nil, nil
	}
	definer, err := s.d.definers.get(snap.Cluster())
	if err != nil {
		return n.Claim(), err
	}
	claim, err := definer.Claim(n, s.hello.NodeParameters, detected)
	if err != nil {
		return n.Claim(), err
	}
	return claim, nil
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
