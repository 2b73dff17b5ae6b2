package checks

import (
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"muster/gres/gpumon"
	"muster/health"
	"muster/noded/health/checks/kmsg"
	"muster/noded/telemetry"
)

func (h *host) holdGPUs(isHeld bool) {
	h.cfg.WasHeldSince = func(int, time.Time) bool { return isHeld }
}

// machine is a host with GPUs only, on which the probes of outside use and of the fabric manager run too.
type machine struct {
	*host
	probes    *source
	log       *kernelLog
	tolerates func(*health.Finding) bool
	manager   *fabricManagerProbe
}

func newMachine(t *testing.T, gpus int, readings func(*gpumon.Sample)) *machine {
	h := newHost(t)
	h.snapshot = telemetry.Snapshot{}
	for i := range gpus {
		gpu := healthyGPU(i)
		gpu.Number = i
		gpu.Sample.Links = nil
		readings(&gpu.Sample)
		h.snapshot.GPUs = append(h.snapshot.GPUs, gpu)
	}
	return &machine{
		host: h, probes: h.newSource(), log: &kernelLog{cfg: &h.cfg, gpuErrors: h.gpuErrors, live: true},
		tolerates: func(*health.Finding) bool { return false }, manager: &fabricManagerProbe{host: h.Monitor.host},
	}
}

// live lets a while pass, and fails if a finding takes a device out. It takes a sample each second for the first 15, which
// is longer than any check waits for a confirmation, and then one each 30 seconds.
func (m *machine) live(d time.Duration) {
	m.t.Helper()
	for i, end := 0, m.now.Add(d); m.now.Before(end); i++ {
		if i >= 15 {
			m.now = m.now.Add(29 * time.Second)
		}
		m.sample(1)
		m.probes.run(m.now, func(p *poll) {
			probeLeftovers(context.Background(), p, &m.cfg)
			m.manager.run(p, &m.snapshot)
		})
		events := m.cfg.Reporter.Report().Events
		findings := slices.Concat(m.cfg.Reporter.Active("gpus"), m.cfg.Reporter.Active("pci"), m.cfg.Reporter.Active("test"))
		for _, e := range events {
			findings = append(findings, e.Finding)
		}
		for _, f := range findings {
			if new(health.Config).ActionFor(&f) != health.ActionRecord && !m.tolerates(&f) {
				m.t.Fatalf("a device is taken out: %+v", f)
			}
		}
	}
}

// spendDay calls event again and again, with up to ten minutes between the calls.
func (m *machine) spendDay(event func(*rand.Rand)) {
	m.t.Helper()
	random := rand.New(rand.NewPCG(1, 2))
	for end := m.now.Add(24 * time.Hour); m.now.Before(end); {
		event(random)
		m.live(time.Duration(1+random.IntN(600)) * time.Second)
	}
}

// setState gives a GeForce card the link of a performance state. The generations are those that NVIDIA shows in issue 731 of
// its open kernel modules, for a card that supports 4.
func setState(s *gpumon.Sample, state, utilization uint64) {
	s.PerformanceState, s.Utilization, s.PCIeMaxGeneration = &state, &utilization, new(uint64(4))
	s.PCIeGeneration = new(map[uint64]uint64{0: 3, 2: 3, 5: 2, 8: 1}[state])
	s.PCIeWidth = new(map[uint64]uint64{0: 16, 2: 16, 5: 16, 8: 8}[state])
}

func TestOrdinaryDay_Desktop(t *testing.T) {
	m := newMachine(t, 2, func(s *gpumon.Sample) {
		s.HasDisplay = s.Index == 0
		s.MemoryUsed, s.MemoryTotal = new(uint64(900<<20)), new(uint64(12<<30))
		setState(s, 8, 0)
	})
	m.live(time.Second)
	m.spendDay(func(random *rand.Rand) {
		m.holdGPUs(random.IntN(2) == 0)
		s := &m.snapshot.GPUs[random.IntN(2)].Sample
		s.Throttle = []gpumon.ThrottleReason{gpumon.ThrottleHardware}
		for _, state := range []uint64{5, 2} { // on the way to the next state
			setState(s, state, 60)
			m.live(time.Second)
		}
		s.Throttle = nil
		setState(s, []uint64{0, 2, 5, 8}[random.IntN(4)], random.Uint64N(101))
		if random.IntN(10) == 0 {
			code := []int{15, 16, 19, 56, 112, 113, 114, 115, 116, 117, 118}[random.IntN(11)]
			m.log.handleRecord(kmsg.Record{Seq: m.log.next, Text: fmt.Sprintf("NVRM: Xid (PCI:0000:01:00): %d, CMDre 00000000", code)})
		}
	})
}

func TestPCIe_NeedsFullPerformanceAndAJob(t *testing.T) {
	for _, link := range []struct {
		name    string
		slow    func(*gpumon.Sample)
		seconds int // until it is found
	}{
		{"generation", func(s *gpumon.Sample) { *s.PCIeGeneration = 1 }, 6},
		{"width", func(s *gpumon.Sample) { *s.PCIeWidth = 4 }, 2},
	} {
		for _, tt := range []struct {
			name               string
			state              uint64
			hasJob, hasDisplay bool
			isOut              bool
		}{
			{"job", 2, true, false, true},
			{"job that saves power", 5, true, false, false},
			{"outside load", 0, false, false, false},
			{"screen", 0, true, true, false},
		} {
			t.Run(link.name+"/"+tt.name, func(t *testing.T) {
				m := newMachine(t, 1, func(s *gpumon.Sample) { setState(s, 0, 0) })
				m.holdGPUs(tt.hasJob)
				m.live(time.Minute)
				s := &m.snapshot.GPUs[0].Sample
				s.HasDisplay = tt.hasDisplay
				setState(s, tt.state, 99)
				link.slow(s)
				if !tt.isOut {
					m.live(time.Minute)
					if tt.hasDisplay && !slices.ContainsFunc(m.cfg.Reporter.Active("gpus"), func(f health.Finding) bool { return f.Check == health.CheckPCIeDegraded }) {
						t.Error("the link is not even recorded")
					}
					return
				}
				m.sample(link.seconds)
				isOut := func(f health.Finding) bool { return f.Severity == degraded }
				if !slices.ContainsFunc(m.cfg.Reporter.Active("gpus"), isOut) {
					t.Errorf("not found after %d seconds", link.seconds)
				}
				m.holdGPUs(false)
				setState(s, 0, 0) // as good as it has been, though below what the card supports
				m.live(time.Minute)
			})
		}
	}
}

// newBoard returns four GPUs with three links each, which lead to switches or to the other GPUs.
func newBoard(t *testing.T, hasSwitches bool) *machine {
	m := newMachine(t, 4, func(s *gpumon.Sample) { s.MIG = new(false) })
	m.relink(hasSwitches)
	m.live(time.Second)
	return m
}

// relink sets the links as the driver does for the GPUs' MIG modes.
func (m *machine) relink(hasSwitches bool) {
	gpus := m.snapshot.GPUs
	for i := range gpus {
		s := &gpus[i].Sample
		s.Links = nil
		for k := range 3 {
			peer := &gpus[(i+k+1)%4].Sample
			link := gpumon.Link{Index: k, Up: !*s.MIG && (hasSwitches || !*peer.MIG)}
			if link.Up && !hasSwitches {
				link.Peer = peer.BusID
			}
			s.Links = append(s.Links, link)
		}
		if hasSwitches {
			s.Fabric = map[bool]gpumon.FabricState{false: gpumon.FabricReady, true: gpumon.FabricPending}[*s.MIG]
		}
	}
}

func TestOrdinaryDay_MIGChanges(t *testing.T) {
	for _, hasSwitches := range []bool{true, false} {
		t.Run(fmt.Sprint("switches=", hasSwitches), func(t *testing.T) {
			m := newBoard(t, hasSwitches)
			m.spendDay(func(random *rand.Rand) {
				gpu := &m.snapshot.GPUs[random.IntN(4)]
				m.tolerates = func(f *health.Finding) bool { // it joins the fabric again
					return f.Device == gpu.Name && f.Response().Basis == health.Expected
				}
				*gpu.Sample.MIG = !*gpu.Sample.MIG
				if !*gpu.Sample.MIG {
					m.live(10 * time.Second) // the links train
				}
				m.relink(hasSwitches)
				m.live(time.Duration(1+random.IntN(600)) * time.Second)
				m.want()
				gpu.IsSliced = *gpu.Sample.MIG // the node adopts the change
			})
		})
	}
}

func TestOrdinaryDay_HGX(t *testing.T) {
	m := newBoard(t, true)
	board := &hgx{host: m.host, probe: m.manager}
	m.write("proc/driver/nvidia-nvswitch/devices/0000:05:00.0/information", "")
	m.write("proc/2/comm", "kthreadd\n")
	board.startManager(300, 1, 0)
	m.spendDay(func(random *rand.Rand) {
		m.holdGPUs(random.IntN(2) == 0)
		gpu := &m.snapshot.GPUs[random.IntN(4)]
		gpu.Sample.PerformanceState, gpu.Sample.Utilization = new(uint64), new(random.Uint64N(101))
		switch random.IntN(6) {
		case 0: // an administrator asks for the version, which starts a second process for a moment
			board.startManager(400, 1, 0)
			m.live(time.Second)
			m.remove("proc/400")
		case 1: // the GPU registers again, as after a reset by an administrator
			m.tolerates = func(f *health.Finding) bool { return f.Device == gpu.Name && f.Response().Basis == health.Expected }
			gpu.Sample.Fabric = gpumon.FabricPending
			m.live(20 * time.Second)
			gpu.Sample.Fabric = gpumon.FabricReady
			m.live(time.Second)
			m.want()
		case 2: // the node daemon restarts
			m.restart("boot-1")
			m.probes, m.manager = m.newSource(), &fabricManagerProbe{host: m.Monitor.host}
		}
	})
	m.remove("proc/300")
	board.check("gpu0 drain", "gpu1 drain", "gpu2 drain", "gpu3 drain")
}

func TestOrdinaryDay_MPS(t *testing.T) {
	m := newMachine(t, 1, func(s *gpumon.Sample) { s.MemoryTotal = new(uint64(80 << 30)) })
	m.write(fmt.Sprintf("proc/%d/status", pidOfMPS), "Name:\t"+mpsServer+"\nUid:\t1000\t1000\t1000\t1000\nVmSize:\t100 kB\n")
	m.cfg.UserName = func(context.Context, uint32) (string, error) { return "alice", nil }
	s := &m.snapshot.GPUs[0].Sample
	serve := func(bytes uint64) {
		s.Processes, s.MemoryUsed = []gpumon.Process{{PID: pidOfMPS, MemoryUsed: bytes}}, &bytes
	}
	m.spendDay(func(random *rand.Rand) {
		m.holdGPUs(true)
		serve(random.Uint64N(80 << 30)) // before Volta, its clients' memory is the server's
		m.live(time.Duration(1+random.IntN(600)) * time.Second)
		m.holdGPUs(false)
		m.live(3 * time.Second) // it takes a moment to release that
		serve(30 << 20)
		if random.IntN(4) == 0 { // it makes way for the server of another user
			s.Processes, s.MemoryUsed = nil, new(uint64)
		}
	})
	serve(9 << 30)
	if got := m.Leftovers(t.Context()); len(got) != 1 {
		t.Errorf("a client outside any job: got %v, want a finding", got)
	}
}

func TestLinks_MIGExcusesOnlyItsOwn(t *testing.T) {
	for _, hasSwitches := range []bool{true, false} {
		m := newBoard(t, hasSwitches)
		sliced := &m.snapshot.GPUs[3]
		sliced.IsSliced, *sliced.Sample.MIG = true, true
		m.relink(hasSwitches)
		m.restart("boot-1")
		m.sample(2)
		m.want()
		m.snapshot.GPUs[0].Sample.Links[0].Up = false // not to GPU 3
		m.sample(1)
		m.want("nvlink-down gpu0 broken")

		sliced.IsSliced, *sliced.Sample.MIG = false, false
		m.relink(hasSwitches)
		sliced.Sample.Links[1].Up = false // it does not come back
		m.sample(1 + int(linkTrainingTime.Seconds()))
		m.want("nvlink-down gpu3 broken")
	}
}

func TestOrdinaryDay_Grace(t *testing.T) {
	m := newMachine(t, 1, func(s *gpumon.Sample) { s.IsNUMANode, s.MemoryTotal = true, new(uint64(96<<30)) })
	s := &m.snapshot.GPUs[0].Sample
	m.spendDay(func(random *rand.Rand) {
		m.holdGPUs(random.IntN(2) == 0)
		s.MemoryUsed = new(random.Uint64N(96 << 30)) // the page cache, and what jobs have left
	})

	h := leftoverHost(t, false, 0, []gpumon.Process{{PID: pidOfRoot, MemoryUsed: 2 << 30}})
	h.snapshot.GPUs[0].Sample.IsNUMANode = true
	if got := h.Leftovers(t.Context()); len(got) != 1 {
		t.Errorf("a process outside any job: got %v, want a finding", got)
	}
}

func TestKernelLog_XidsOfNewDriversEndJobs(t *testing.T) {
	for _, code := range []int{173, 175, 179} {
		m := newMachine(t, 1, func(*gpumon.Sample) {})
		m.log.handleRecord(kmsg.Record{Text: fmt.Sprintf("NVRM: Xid (PCI:0000:01:00): %d, text", code)})
		if got := m.cfg.Reporter.Findings(); len(got) != 1 || got[0].Response().Action != health.ActionFail {
			t.Errorf("Xid %d: got %+v", code, got)
		}
	}
}

func TestCheckOnce_JudgesLinksWithoutKnowingTheJobs(t *testing.T) {
	m := newMachine(t, 1, func(s *gpumon.Sample) { setState(s, 0, 99) })
	m.sample(1)
	site := m.Site()
	site.Checks.MinPCIeWidth = 32
	if got, _ := CheckOnce(m.Monitor.host, site, &m.snapshot, nil); len(got) != 1 || got[0].Severity != degraded {
		t.Errorf("got %+v, want a narrow link", got)
	}
}
