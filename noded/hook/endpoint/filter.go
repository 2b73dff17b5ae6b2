package endpoint

import (
	"context"
	"fmt"
	"maps"
	"time"

	"muster/agent/hostcheck"
	"muster/api"
	"muster/noded/attempt/lifecycle"
)

// filterInterval bounds how long ports stay open after the site's firewall has flushed all rules.
const filterInterval = time.Second

// Filter closes ports to all but their owners; see portfilter.Table.
type Filter interface {
	Set(owners map[uint16]uint32) error
	IsSet() bool
	Remove() error
}

// Run keeps the filter in step with the attempts until ctx is done, and then leaves it in place for the next noded. It
// must start after the attempts of the previous noded have been adopted.
func (p *Provider) Run(ctx context.Context) {
	for {
		var recheck <-chan time.Time
		if p.syncFilter() > 0 {
			recheck = time.After(filterInterval)
		}
		select {
		case <-ctx.Done():
			return
		case <-p.changed:
		case <-recheck:
		}
	}
}

func (p *Provider) notifyChange() {
	select {
	case p.changed <- struct{}{}:
	default:
	}
}

// syncFilter makes the filter close the ports of all attempts, records any failure in p.filterErr, and returns the number
// of ports.
func (p *Provider) syncFilter() int {
	p.filterMu.Lock()
	defer p.filterMu.Unlock()
	owners := p.portOwners()
	var err error
	switch {
	case len(owners) == 0:
		err = p.filter.Remove()
	case !maps.Equal(owners, p.filtered):
		err = p.filter.Set(owners)
	case !p.filter.IsSet():
		p.log.Warn("the ports of exposed jobs were open, because another program flushed their nftables table")
		err = p.filter.Set(owners)
	}
	p.filtered = owners
	if err != nil {
		p.filtered = nil
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	if err != nil && p.filterErr == nil {
		p.log.Warn("failed to close the ports of exposed jobs to other users; see muster doctor", "err", err)
	}
	p.filterErr = err
	return len(owners)
}

// portOwners returns the UID of the attempt that has each port.
func (p *Provider) portOwners() map[uint16]uint32 {
	p.mu.Lock()
	defer p.mu.Unlock()
	owners := map[uint16]uint32{}
	for _, s := range p.servers {
		owners[uint16(s.attempt.Launch.Endpoint.Port)] = s.attempt.Launch.Uid
	}
	return owners
}

// Diagnose tries the filter, for muster doctor. It must be called outside the event loop.
func (p *Provider) Diagnose() []api.HostProblem {
	p.filterMu.Lock()
	defer p.filterMu.Unlock()
	defer p.notifyChange()
	p.filtered = nil
	if err := p.filter.Set(p.portOwners()); err != nil {
		return []api.HostProblem{{
			Check: hostcheck.CheckKernel,
			Text:  "other users can connect to the ports of services and exposed jobs: " + err.Error(),
			Fix:   "Run the node daemon as root with CAP_NET_ADMIN, on a kernel with the modules nf_tables and nft_reject_inet.",
		}}
	}
	return nil
}

// warnIfOpen tells the user, once, that the filter does not protect the job.
func (s *server) warnIfOpen() {
	s.provider.mu.Lock()
	err := s.provider.filterErr
	s.provider.mu.Unlock()
	if err == nil || s.hasWarned || s.runner.Status().Phase != lifecycle.Running {
		return
	}
	s.hasWarned = true
	s.runner.WriteOutput(fmt.Sprintf("muster: warning: other users can connect to $MUSTER_PORT on this node, so the server must require $MUSTER_SECRET or listen on $MUSTER_HTTP_SOCKET (%v)\n", err))
}
