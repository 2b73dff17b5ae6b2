// Package restore implements disaster recovery for a cluster that has permanently lost its
// quorum. Recover restarts the cluster from one surviving controller, and Restore rebuilds a
// controller from a backup. Writer and Read define the backup file format.
package restore

import (
	"context"
	"fmt"
	"log/slog"
	"net"
	"strconv"
	"strings"
	"sync"
	"time"

	"muster/conf"
	"muster/ctld/store"
	"muster/ctld/store/draft"
	"muster/internal/network"
	"muster/job"
	"muster/state"
)

// dialTimeout bounds each attempt to connect to a controller.
const dialTimeout = 2 * time.Second

// RecoverResult summarizes a recovered controller.
type RecoverResult struct {
	Name    string // name of the controller
	Index   uint64 // Raft index of the recovered state
	NextJob job.ID // ID that the next job will get
}

// Recover makes a stopped controller the sole member of its cluster after the others are
// permanently lost. data is its data directory and file the cluster configuration. nextJob is the
// ID of the next job; 0 skips the IDs that the lost controllers may have assigned. Recover refuses
// to run while any configured controller accepts connections.
func Recover(ctx context.Context, data string, file *conf.File, nextJob job.ID, log *slog.Logger) (*RecoverResult, error) {
	cluster, name, err := store.Owner(data)
	if err != nil {
		return nil, err
	}
	if reachable := reachableControllers(ctx, file, name); len(reachable) > 0 {
		return nil, fmt.Errorf("controllers are still running and would be excluded: %s; stop them first, or use \"muster controllers\" if they have a quorum",
			strings.Join(reachable, ", "))
	}
	if ctx.Err() != nil { // no controller seems reachable then
		return nil, fmt.Errorf("%w; nothing was changed", context.Cause(ctx))
	}
	if err := draft.CheckDir(data); err != nil {
		return nil, err
	}
	result := &RecoverResult{Name: name}
	skipIDs := func(m *state.Machine, index uint64) error {
		result.NextJob = nextJobID(m.Snapshot(), nextJob, time.Now())
		if err := applyOffline(m, index, name, &state.Recover{NextJob: result.NextJob}); err != nil {
			return fmt.Errorf("%w; run the command again before starting the controller", err)
		}
		return nil
	}
	result.Index, err = store.Recover(store.Config{Cluster: cluster, Name: name, Dir: data, Members: members(file), Log: log}, skipIDs)
	if err != nil {
		return nil, err
	}
	return result, nil
}

// Rejoin lets a diverged controller start without its data, unless checkOtherCopies objects. It returns the directory
// in which the data will be kept.
func Rejoin(data string, checkOtherCopies func(cluster, name string) error) (archive string, err error) {
	cluster, name, err := store.Owner(data)
	if err != nil {
		return "", err
	}
	archive, err = store.AllowRejoin(data, time.Now(), func() error { return checkOtherCopies(cluster, name) })
	if err != nil {
		return "", fmt.Errorf("controller %s cannot rejoin: %w", name, err)
	}
	return archive, nil
}

func members(file *conf.File) []store.Member {
	var out []store.Member
	for _, d := range file.Controllers {
		out = append(out, store.Member{Name: d.Name, Address: addresses(d)[0], Votes: d.Voter})
	}
	return out
}

func addresses(d conf.Daemon) []string {
	hosts := d.Addresses
	if len(hosts) == 0 {
		hosts = []string{d.Name}
	}
	var out []string
	for _, h := range hosts {
		out = append(out, net.JoinHostPort(h, strconv.Itoa(int(d.Port))))
	}
	return out
}

// reachableControllers returns the controllers, including this one, whose port accepts
// connections.
func reachableControllers(ctx context.Context, file *conf.File, self string) []string {
	reachable := make([]bool, len(file.Controllers))
	var wg sync.WaitGroup
	for i, d := range file.Controllers {
		wg.Go(func() {
			for _, a := range addresses(d) {
				conn, err := network.System().DialTimeout(ctx, a, dialTimeout)
				if err == nil {
					conn.Close()
					reachable[i] = true
				}
			}
		})
	}
	wg.Wait()
	var out []string
	for i, d := range file.Controllers {
		if !reachable[i] {
			continue
		}
		name := d.Name
		if name == self {
			name += " (this one)"
		}
		out = append(out, name)
	}
	return out
}
