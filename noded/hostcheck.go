package noded

import (
	"cmp"
	"context"
	"os"
	"path/filepath"

	"muster/api"
	"muster/health/hostcheck"
	"muster/internal/wire"
)

// checkHost runs an encoded api.HostCheck for muster doctor, and returns the encoded report. It may
// run outside the event loop.
func (n *Node) checkHost(ctx context.Context, encoded []byte) ([]byte, error) {
	var request api.HostCheck
	if err := wire.Decode(encoded, &request); err != nil {
		return nil, err
	}
	host := hostcheck.Host{Certs: n.cfg.Certs, DataDir: n.cfg.DataDir, Root: cmp.Or(n.cfg.HostRoot, "/")}
	if self, err := os.Executable(); err == nil {
		host.NVML = cmp.Or(n.cfg.NVML, filepath.Join(filepath.Dir(self), "muster-nvml"))
	}
	report, err := host.Run(ctx, &request)
	if err != nil {
		return nil, err
	}
	if n.treeErr != nil {
		report.Problems = append(report.Problems, hostcheck.CgroupProblem(n.treeErr))
	}
	return wire.Encode(nil, report), nil
}
