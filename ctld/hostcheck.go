package ctld

import (
	"context"
	"fmt"

	"muster/api"
	"muster/api/pb"
	"muster/health/hostcheck"
	"muster/internal/wire"
)

// maxHostReportBytes bounds a node's encoded api.HostReport.
const maxHostReportBytes = 64 << 10

// CheckController implements service.Core.
func (c *Controller) CheckController(ctx context.Context, name string, request *api.HostCheck) (*api.HostReport, error) {
	if name == "" || name == c.cfg.Name {
		return hostcheck.Host{Certs: c.cfg.Certs, DataDir: c.cfg.Data}.Run(ctx, request)
	}
	report := new(api.HostReport)
	return report, c.callPeer(ctx, name, &api.Call{Method: api.MethodCheckLocalHost, Body: wire.Encode(nil, request)}, report)
}

// CheckNodeHost implements service.Core.
func (c *Controller) CheckNodeHost(ctx context.Context, node string, request *api.HostCheck) (*api.HostReport, error) {
	result, err := c.sendNodeCommand(ctx, node, &pb.NodeCommand{Command: &pb.NodeCommand_HostCheck{HostCheck: wire.Encode(nil, request)}})
	if err != nil {
		return nil, err
	}
	if size := len(result.GetHostReport()); size == 0 || size > maxHostReportBytes {
		return nil, fmt.Errorf("node %s sent a report of %d bytes", node, size)
	}
	report := new(api.HostReport)
	return report, wire.DecodeUntrusted(result.GetHostReport(), report)
}
