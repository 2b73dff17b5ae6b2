// Package hostcheck finds installation mistakes on the host that it runs on. muster doctor uses it
// directly for its own host, and through the daemons for all other controllers and nodes.
package hostcheck

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"time"

	"muster/api"
	"muster/internal/luaproc"
	"muster/internal/nss"
	"muster/internal/version"
)

// Names of the checks, as in api.HostProblem.Check.
const (
	CheckCertificates = "certificates"
	CheckExpiry       = "expiry"
	CheckDisk         = "disk"
	CheckPrograms     = "programs"
	CheckCgroups      = "cgroups"
	CheckGPUs         = "gpus"
	CheckNamespaces   = "namespaces"
	CheckContainers   = "containers"
	CheckUsers        = "users"
	CheckKernel       = "kernel"
	CheckFstab        = "mounts"
	CheckBoot         = "boot"
	CheckLogins       = "logins"
	CheckNames        = "names"
	CheckOwnName      = "hostname"
)

const (
	timeout       = 4 * time.Second // for all checks
	lookupTimeout = 3 * time.Second // for the lookup of users in the name service
)

// Host describes the files of one daemon. Empty paths are not checked.
type Host struct {
	Certs        string // certificate directory
	DataDir      string
	IsController bool
	// Root is the directory that contains sys, proc and dev. It is set only for compute nodes, whose
	// kernel and drivers are checked.
	Root string
	NVML string // path of muster-nvml
	// ForeignGPUs are the PCI addresses of the GPUs that the node's container was not given.
	ForeignGPUs []string
}

// Run checks the host. It fails if that takes longer than timeout, as when a file system hangs.
func (h Host) Run(ctx context.Context, request *api.HostCheck) (*api.HostReport, error) {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	done := make(chan *api.HostReport, 1)
	go func() { done <- h.check(ctx, request) }() // ends when the file system responds
	select {
	case report := <-done:
		return report, nil
	case <-ctx.Done():
		return nil, fmt.Errorf("the check of the host's files did not finish: %w", ctx.Err())
	}
}

func (h Host) check(ctx context.Context, request *api.HostCheck) *api.HostReport {
	now := time.Now()
	var found, networkProblems problems
	var unreachable []string
	var dialing sync.WaitGroup
	dialing.Go(func() { unreachable, networkProblems = checkControllers(ctx, request.Controllers) })
	if h.Certs != "" {
		found.checkCertificates(h.Certs, now)
	}
	if h.DataDir != "" {
		found.checkDisk(h.DataDir, h.IsController)
		found.checkDataPath(h.DataDir, h.Root != "")
	}
	for _, program := range request.Programs {
		found.checkProgram(program)
	}
	if request.Lua != nil {
		if _, err := luaproc.Find(*request.Lua); err != nil {
			found.addError(CheckPrograms, "Install Lua, or change submit.interpreter in cluster.toml.", "the job submit script cannot run: %v", err)
		}
	}
	if h.Root != "" {
		found.checkGPUs(h.Root, h.NVML, h.ForeignGPUs...)
		found.checkResets(h.Root)
		found.checkUserNamespaces(h.Root)
		found.checkSystemCalls(hasSystemCall)
		found.checkRestrictions(h.Root)
		found.checkSite(h.Root)
	}
	users := found.lookUpUsers(ctx, request.Users)
	dialing.Wait()
	return &api.HostReport{
		Version: version.Number, StartMS: now.UnixMilli(), EndMS: time.Now().UnixMilli(),
		Users: users, Problems: append(found, networkProblems...), Unreachable: unreachable,
	}
}

// Skew returns a lower bound on how far the clock of a host is ahead of the local clock, or behind
// it if negative. The report was requested at sent and arrived at received.
func Skew(report *api.HostReport, sent, received time.Time) time.Duration {
	ahead := report.EndMS - received.UnixMilli()
	behind := report.StartMS - sent.UnixMilli()
	return time.Duration(max(ahead, 0)+min(behind, 0)) * time.Millisecond
}

// problems collects the findings of the checks.
type problems []api.HostProblem

func (p *problems) addError(check, fix, format string, args ...any) {
	*p = append(*p, api.HostProblem{Check: check, IsError: true, Text: fmt.Sprintf(format, args...), Fix: fix})
}

func (p *problems) addWarning(check, fix, format string, args ...any) {
	*p = append(*p, api.HostProblem{Check: check, Text: fmt.Sprintf(format, args...), Fix: fix})
}

// lookUpUsers returns the entry of each name, or nil if the name service fails.
func (p *problems) lookUpUsers(ctx context.Context, names []string) []api.HostUser {
	if len(names) == 0 {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, lookupTimeout)
	defer cancel()
	known, err := nss.System{}.Users(ctx, names)
	if err != nil {
		p.addError(CheckUsers, "Check /etc/nsswitch.conf and the directory service, for example with getent passwd USER.", "the name service fails: %v", err)
		return nil
	}
	users := make([]api.HostUser, len(names))
	for i, name := range names {
		if user, ok := known[name]; ok {
			users[i] = api.HostUser{Exists: true, UID: user.UID, GID: user.GID}
		}
	}
	return users
}

// readValue returns the content of a small file under root, or "" if it cannot be read.
func readValue(root, path string) string {
	text, _ := os.ReadFile(filepath.Join(root, path))
	return strings.TrimSpace(string(text))
}

func exists(path string) bool {
	_, err := os.Stat(path)
	return err == nil
}
