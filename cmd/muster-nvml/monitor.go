//go:build cgo

package main

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"io/fs"
	"slices"
	"time"

	"github.com/NVIDIA/go-nvml/pkg/dl"
	"github.com/NVIDIA/go-nvml/pkg/nvml"

	"cmp"

	"muster/gres/gpumon"
)

const (
	// firstWait and maxWait bound how long a slow GPU delays the first samples of the others, and the later ones.
	firstWait = 5 * time.Second
	maxWait   = 500 * time.Millisecond
	// repeatInterval is the shortest time between two identical events.
	repeatInterval = time.Second
)

// monitor prints the readings and errors of all GPUs.
type monitor struct {
	lib         nvml.Interface
	proc        fs.FS         // the host's /proc
	interval    time.Duration // time between samples
	hangTimeout time.Duration // how long a GPU's queries may block before it counts as unresponsive
}

// run prints the inventory and the first samples. Unless once is set, it then prints samples and
// events until NVML fails or the reader is gone. It does not shut NVML down, since other goroutines
// may be blocked in it; the process exits next.
func (m *monitor) run(out io.Writer, once bool) error {
	if err := initNVML(m.lib); err != nil {
		return err
	}
	ctx, cancel := context.WithCancel(context.Background())
	defer cancel()
	features := detectFeatures(m.lib)
	gpus, inventory, err := listGPUs(m.lib, features, m.proc)
	if err != nil {
		return err
	}
	events := make(chan gpumon.Event)
	failed := make(chan error, 2)
	if !once {
		set, err := registerEvents(m.lib, gpus)
		if err != nil {
			return err
		}
		go func() { failed <- watchEvents(ctx, set, gpus, events) }()
		go func() { failed <- m.watchLostGPUs(ctx, gpus) }()
	}
	pollers := make([]*poller, len(gpus))
	for i, g := range gpus {
		pollers[i] = newPoller(g)
	}
	if once { // rates need two samples
		m.poll(pollers, firstWait)
		time.Sleep(gpumon.MinInterval)
	}
	encoder := json.NewEncoder(out)
	first := gpumon.Message{Inventory: inventory, Samples: m.poll(pollers, firstWait)}
	if err := encoder.Encode(first); err != nil || once {
		return err
	}
	samples := make(chan []gpumon.Sample)
	go m.pollPeriodically(ctx, pollers, samples)
	for {
		var message gpumon.Message
		select {
		case message.Samples = <-samples:
		case event := <-events:
			message.Event = &event
		case err := <-failed:
			return err
		}
		if err := encoder.Encode(message); err != nil {
			return err
		}
	}
}

func (m *monitor) pollPeriodically(ctx context.Context, pollers []*poller, samples chan<- []gpumon.Sample) {
	tick := time.NewTicker(m.interval)
	defer tick.Stop()
	for range tick.C {
		select {
		case samples <- m.poll(pollers, min(m.interval/2, maxWait)):
		case <-ctx.Done():
			return
		}
	}
}

// watchLostGPUs returns when a GPU that was lost from the start responds, so that noded starts a
// new monitor that includes it.
func (m *monitor) watchLostGPUs(ctx context.Context, gpus []*gpu) error {
	for {
		select {
		case <-time.After(10 * m.interval):
		case <-ctx.Done():
			return ctx.Err()
		}
		for _, g := range gpus {
			if g.device != nil {
				continue
			}
			if _, _, err := openGPU(m.lib, g.index); err == nil {
				return fmt.Errorf("GPU %d responds again; exiting to be restarted", g.index)
			}
		}
	}
}

// poller samples one GPU in the background, so that a GPU that hangs does not delay the others.
type poller struct {
	gpu     *gpu
	results chan gpumon.Sample
	started time.Time // start of the running query; zero if there is none
	latest  gpumon.Sample
}

func newPoller(g *gpu) *poller {
	p := &poller{gpu: g, latest: g.identity(), results: make(chan gpumon.Sample, 1)}
	p.latest.Unresponsive = "no response from the driver yet" // an empty sample would clear the GPU's known faults
	return p
}

// poll returns a sample of each GPU. A GPU that takes longer than wait repeats its previous sample
// until hangTimeout has passed, because queries also block while the driver is merely busy.
func (m *monitor) poll(pollers []*poller, wait time.Duration) []gpumon.Sample {
	for _, p := range pollers {
		if p.started.IsZero() {
			p.started = time.Now()
			go func() { p.results <- p.gpu.sample() }()
		}
	}
	ctx, cancel := context.WithTimeout(context.Background(), wait)
	defer cancel()
	samples := make([]gpumon.Sample, 0, len(pollers))
	for _, p := range pollers {
		if !p.receive(ctx) && time.Since(p.started) > m.hangTimeout {
			p.latest = p.gpu.identity()
			p.latest.Unresponsive = fmt.Sprintf("no response from the driver for %v", m.hangTimeout)
		}
		samples = append(samples, p.latest)
	}
	return samples
}

// receive waits for the running query until ctx is done, and reports whether it has finished.
func (p *poller) receive(ctx context.Context) bool {
	select {
	case p.latest = <-p.results:
	case <-ctx.Done():
		if len(p.results) == 0 {
			return false
		}
		p.latest = <-p.results
	}
	p.started = time.Time{}
	return true
}

// registerEvents subscribes to the Xid errors of the GPUs that respond. A GPU that refuses says so in its samples.
func registerEvents(lib nvml.Interface, gpus []*gpu) (nvml.EventSet, error) {
	set, r := lib.EventSetCreate()
	if r != nvml.SUCCESS {
		return nil, fmt.Errorf("create GPU event set: %v", r)
	}
	for _, g := range gpus {
		if g.device == nil {
			continue
		}
		r := g.device.RegisterEvents(nvml.EventTypeXidCriticalError, set)
		if r != nvml.SUCCESS && r != nvml.ERROR_NOT_SUPPORTED && !isLost(r) {
			// The kernel's log has its Xids too, and the samples show whether it works.
			g.faults = []gpumon.Fault{{Severity: "info", Text: fmt.Sprintf("cannot register for its Xid errors: %v", r)}}
		}
	}
	return set, nil
}

// watchEvents sends Xid errors to events until ctx is canceled or NVML fails. A faulty program can
// cause thousands of identical errors, so each is sent at most once per repeatInterval.
func watchEvents(ctx context.Context, set nvml.EventSet, gpus []*gpu, events chan<- gpumon.Event) error {
	const waitTimeoutMS = 5000 // the wait is simply repeated on timeout
	sentAt := map[gpumon.Event]time.Time{}
	for ctx.Err() == nil {
		e, r := set.Wait(waitTimeoutMS)
		switch {
		case r == nvml.ERROR_TIMEOUT:
			continue
		case isLost(r) || r == nvml.ERROR_UNKNOWN: // polling finds the GPU that is at fault
			time.Sleep(repeatInterval / 10)
			continue
		case r != nvml.SUCCESS:
			return fmt.Errorf("wait for GPU errors: %v", r)
		}
		// Handles are compared because a GPU that has fallen off the bus answers no query.
		at := slices.IndexFunc(gpus, func(g *gpu) bool { return g.device == e.Device })
		if at < 0 || e.EventType != nvml.EventTypeXidCriticalError {
			continue
		}
		event := gpumon.Event{Index: gpus[at].index, Xid: uint32(e.EventData)}
		if time.Since(sentAt[event]) < repeatInterval {
			continue
		}
		sentAt[event] = time.Now()
		select {
		case events <- event:
		case <-ctx.Done():
		}
	}
	return ctx.Err()
}

func initNVML(lib nvml.Interface) error {
	r := lib.Init()
	var err error = r
	switch r {
	case nvml.SUCCESS:
		return nil
	case nvml.ERROR_LIB_RM_VERSION_MISMATCH:
		err = fmt.Errorf("%w; %s", r, mismatchRemedy)
	case nvml.ERROR_LIBRARY_NOT_FOUND: // go-nvml discards the dynamic loader's message
		err = cmp.Or(dl.New("libnvidia-ml.so.1", dl.RTLD_LAZY).Open(), err)
	}
	return fmt.Errorf("initialize the NVIDIA driver: %w", err)
}
