package nodehealth

import (
	"context"
	"fmt"
	"log/slog"
	"path/filepath"
	"sync"
	"time"

	"cmp"

	"muster/api"
	"muster/api/pb"
	"muster/conf/settings"
	"muster/gres"
	"muster/health"
	"muster/internal/nss"
	"muster/internal/panics"
	"muster/internal/wire"
	"muster/noded/attempt/launch"
	"muster/noded/health/checks"
	"muster/noded/health/checks/report"
	"muster/noded/health/healthcheck"
	"muster/noded/host/inventory"
	"muster/noded/telemetry"
)

const (
	// RecheckTimeout bounds the wait for fresh readings after a job has failed. It covers the default mount timeout.
	RecheckTimeout = 7 * time.Second
	// gpuSampleLatency is the time allowed for a monitor to read the GPUs and deliver the sample. A
	// sample that arrives sooner after a failure may have been taken before it.
	gpuSampleLatency = 250 * time.Millisecond
	// findingsTimeout bounds the wait for the leader to acknowledge the findings after a step has failed.
	findingsTimeout = 2 * time.Second
)

// ChecksConfig configures Checks.
type ChecksConfig struct {
	Host     healthcheck.Host // the node as the site's programs see it
	DataDir  string
	BootID   string
	HostRoot string // see checks.Config
	Sampler  *telemetry.Sampler
	// Inventory returns the node's current hardware inventory.
	Inventory func() *inventory.Inventory
	// AwaitDevices waits until a job can use its devices, and fails if it cannot.
	AwaitDevices func(context.Context, *pb.Launch) error
	// RecheckDevices checks the drivers of the GPUs, and waits for the findings.
	RecheckDevices func(context.Context)
	// JobPIDs returns the processes of all jobs.
	JobPIDs   func(context.Context) (map[int]bool, error)
	JobMap    *telemetry.JobMap
	Names     *nss.Resolver
	LeaderNow func() time.Time
	// Send sends a message to the leader, if the node is connected.
	Send   func(*pb.FromNode)
	Log    *slog.Logger
	Panics *panics.Guard
}

// ContainerCheck is the check of package containerize.
type ContainerCheck interface {
	// Request asks for a new result, and Recheck also waits for it.
	Request()
	Recheck(ctx context.Context)
	// Diagnose returns the problems for muster doctor.
	Diagnose(ctx context.Context) []api.HostProblem
}

// Checks produces the node's health report. It is safe for concurrent use.
type Checks struct {
	Reporter *report.Reporter
	Monitor  *checks.Monitor
	Program  *healthcheck.Runner // runs the HealthCheckProgram
	// Containers must be set before jobs run.
	Containers ContainerCheck

	cfg       ChecksConfig
	preflight *preflightChecker
}

// OpenChecks restores the node's health findings and subscribes its checks to the telemetry.
func OpenChecks(cfg ChecksConfig) *Checks {
	reporter := report.Open(report.Config{Path: filepath.Join(cfg.DataDir, "health.json"), BootID: cfg.BootID, LeaderNow: cfg.LeaderNow, Log: cfg.Log})
	monitor := checks.NewMonitor(checks.Config{
		HostRoot:     cfg.HostRoot,
		DataDir:      cfg.DataDir,
		Reporter:     reporter,
		Snapshot:     cfg.Sampler.Latest,
		JobPIDs:      cfg.JobPIDs,
		WasHeldSince: cfg.JobMap.WasHeldSince,
		UserName: func(ctx context.Context, uid uint32) (string, error) {
			user, err := cfg.Names.User(ctx, uid)
			return user.Name, err
		},
		Log:    cfg.Log,
		Panics: cfg.Panics,
	})
	cfg.Sampler.IgnorePorts(func(port string) bool {
		config := reporter.Config()
		return config.Checks.IgnoresDevice(port)
	})
	cfg.Sampler.OnSnapshot(monitor.HandleSnapshot)
	cfg.Sampler.OnEvent(monitor.HandleEvent)
	const source = "health-check-program"
	reporter.Set(source, nil) // the program runs again
	return &Checks{
		Reporter:  reporter,
		Monitor:   monitor,
		Program:   &healthcheck.Runner{Host: cfg.Host, Log: cfg.Log, Report: func(f []health.Finding) { reporter.Set(source, f) }},
		cfg:       cfg,
		preflight: &preflightChecker{Host: cfg.Host, Reporter: reporter, Probe: monitor.Leftovers, Log: cfg.Log},
	}
}

// Run runs the checks and sends the report until ctx is canceled.
func (c *Checks) Run(ctx context.Context) {
	var loops sync.WaitGroup
	loops.Go(func() { c.Monitor.Run(ctx) })
	loops.Go(func() { c.preflight.Run(ctx) })
	c.Reporter.Run(ctx, c.send)
	loops.Wait()
}

// Configure applies the health settings in w.
func (c *Checks) Configure(w *settings.Node) {
	c.Program.Configure(w.Programs.HealthCheck.Program, time.Duration(w.Programs.HealthCheck.Timeout)*time.Second)
	var fabricNICs []string
	for _, nic := range w.NICRoles {
		if nic.Role == gres.RoleFabric {
			fabricNICs = append(fabricNICs, nic.Name)
		}
	}
	c.Monitor.SetFabricNICs(fabricNICs)
	c.Monitor.SetScratch(w.ScratchDir)
	c.Reporter.Configure(w.Health)
}

func (c *Checks) send(r *health.Report) { c.cfg.Send(&pb.FromNode{Health: wire.Encode(nil, r)}) }

// SendUnsent sends the health report at once, if it has changed since it was last sent.
func (c *Checks) SendUnsent() {
	if unsent := c.Reporter.TakeUnsent(); unsent != nil {
		c.send(unsent)
	}
}

// Recheck runs the checks that can explain the failure of a job at failedAt, and waits up to RecheckTimeout for
// their findings. The GPUs cannot be sampled on request, so only a job that holds some waits for their next sample.
func (c *Checks) Recheck(ctx context.Context, failedAt time.Time, holdsGPUs bool) {
	ctx, cancel := context.WithTimeout(ctx, RecheckTimeout)
	defer cancel()
	var readings sync.WaitGroup
	readings.Go(func() { c.Monitor.Recheck(ctx) })
	readings.Go(func() { c.Containers.Recheck(ctx) })
	readings.Go(func() { c.cfg.Sampler.RefreshPorts(ctx) })
	if holdsGPUs {
		readings.Go(func() { c.cfg.RecheckDevices(ctx) })
		c.cfg.Sampler.AwaitGPUSample(ctx, failedAt.Add(gpuSampleLatency))
	}
	readings.Wait()
}

// NoteTaskFailure starts the checks that run too rarely to explain the failure of a step whose job goes on.
func (c *Checks) NoteTaskFailure() { c.Containers.Request() }

// FlushFindings blocks until the leader has committed the node's findings, or findingsTimeout.
func (c *Checks) FlushFindings(ctx context.Context) {
	c.SendUnsent()
	ctx, cancel := context.WithTimeout(ctx, findingsTimeout)
	defer cancel()
	if err := c.Reporter.Flush(ctx); err != nil {
		c.cfg.Log.Warn("health findings were not acknowledged in time to diagnose a failed step", "err", err)
	}
}

// Rejection is the reason why the node cannot take a job, which may run elsewhere.
type Rejection string

// Error implements error.
func (e Rejection) Error() string { return string(e) }

// Preflight runs the preflight check if l asks for it, and returns a Rejection if it fails. A job first waits for its devices.
func (c *Checks) Preflight(ctx context.Context, l *pb.Launch) error {
	if err := c.cfg.AwaitDevices(ctx, l); err != nil {
		return cmp.Or[error](ctx.Err(), Rejection(err.Error()))
	}
	if l.Preflight == nil {
		return nil
	}
	var req health.PreflightRequest
	if err := wire.Decode(l.Preflight.Request, &req); err != nil {
		return fmt.Errorf("decode preflight request: %w", err)
	}
	devices := l.GetResources().GetDevices()
	job := &preflightJob{Devices: map[string][]uint32{}}
	for _, d := range devices {
		job.Devices[d.Name] = append(job.Devices[d.Name], d.Index...)
	}
	job.Env = append(c.cfg.Inventory().VisibleEnv(devices, nil, false),
		fmt.Sprintf("SLURM_JOB_ID=%d", l.Attempt.Job), fmt.Sprintf("SLURM_JOB_UID=%d", l.Uid), "SLURM_JOB_USER="+l.User)
	if gpus := launch.GPUIndexList(devices); gpus != "" {
		job.Env = append(job.Env, "SLURM_JOB_GPUS="+gpus)
	}
	failure := c.preflight.Check(ctx, job, &req)
	if failure == "" {
		return nil
	}
	c.cfg.Log.Warn("preflight check failed; rejecting job", "job", l.Attempt.Job, "attempt", l.Attempt.Attempt, "reason", failure)
	return Rejection(failure)
}
