package command

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"path/filepath"
	"time"

	"muster/api"
	"muster/noded/command/support"
	"muster/noded/health/checks/kmsg"
	"muster/noded/host/hostio"
)

// bundleTimeout is the time for the vendor's tools. It is shorter than the time that the leader allows for a bundle.
const bundleTimeout = 35 * time.Second

// recordBundle returns the node's support bundle as JSON. It runs outside the event loop.
func (x *Executor) recordBundle(ctx context.Context) ([]byte, error) {
	if !x.recordingBundle.TryLock() { // a read can block in a driver forever
		return nil, errors.New("another bundle is still being recorded")
	}
	defer x.recordingBundle.Unlock()
	ctx, cancel := context.WithTimeout(ctx, bundleTimeout)
	defer cancel()
	src := &support.Source{
		Node: x.Node, Host: hostio.Local(x.Host.Root), Site: x.Checks.Monitor.Site(), Telemetry: x.Machine.Sampler.Setup(),
		Reported: x.Checks.Reporter.Findings(), KernelLog: x.readKernelLog(ctx),
	}
	if x.LogBuffer != nil {
		for _, line := range x.LogBuffer.Lines() {
			src.DaemonLog = append(src.DaemonLog, line.At.UTC().Format(time.RFC3339)+" "+line.Text)
		}
	}
	encoded, err := json.MarshalIndent(support.Record(ctx, src, time.Now().UTC()), "", "\t")
	if len(encoded) >= api.MaxBundleBytes {
		return nil, fmt.Errorf("the bundle has %d bytes, but at most %d can be sent", len(encoded), api.MaxBundleBytes)
	}
	return append(encoded, '\n'), err
}

// readKernelLog returns the messages in the kernel's log. A failure is logged, and thus becomes part of the bundle.
func (x *Executor) readKernelLog(ctx context.Context) (messages []string) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	err := kmsg.Follow(ctx, filepath.Join(cmp.Or(x.Host.Root, "/"), "dev/kmsg"), kmsg.Handler{
		Record:   func(r kmsg.Record) { messages = append(messages, r.Text) },
		CaughtUp: cancel,
		Overrun:  func() {},
	})
	if err != nil {
		x.Log.Warn("cannot read the kernel log for a support bundle", "err", err)
	}
	return messages
}
