package checks

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"muster/health"
	"muster/noded/health/checks/report"
	"muster/noded/telemetry"
)

const (
	// portGracePeriod is how long a port may be down before it counts as broken. A link that retrains
	// within it usually costs no job, because RDMA transports retry.
	portGracePeriod = 30 * time.Second
	// A port that has gone down briefly maxFlaps times within flapWindow is degraded.
	maxFlaps   = 3
	flapWindow = 10 * time.Minute
)

// Prefixes of the baselines of ports.
const (
	portRateBaseline    = "port-rate/"    // highest rate; exists if the port has ever been up
	portPresentBaseline = "port-present/" // exists if an RDMA port has been up in this boot
	portDownsBaseline   = "port-downs/"
	portFullBaseline    = "port-full/"    // the number of full error counters
	portOverrunBaseline = "port-overrun/" // 1 if errors that were too frequent have filled one of those
)

// portProbe checks the RDMA ports that have ever been up, and the fabric NICs. Other ports may have
// no cable on purpose, so they are only compared with identical ones.
type portProbe struct {
	started time.Time
	flaps   map[string][]time.Time // recent flaps of each port, at most maxFlaps
	errors  map[string]uint64      // the last reading of each port
}

// run checks the ports. fabricNICs names the NICs with the fabric role, or is nil if they are not
// known yet.
func (pp *portProbe) run(p *poll, ports []telemetry.Port, fabricNICs *[]string) {
	var declared []string
	if fabricNICs != nil {
		declared = *fabricNICs
	}
	for i := range ports {
		port := &ports[i]
		isFabric := p.previousSeverity(&health.Finding{Check: health.CheckIBDown, Device: port.Name}) != 0
		if fabricNICs != nil {
			isFabric = slices.Contains(declared, nicOf(port.Name))
		}
		best, wasUp := p.reporter.Baseline(portRateBaseline + port.Name)
		switch {
		case !port.RDMA && !isFabric:
		case !wasUp && !isFabric && port.IsVirtual:
			continue
		case port.Up:
			pp.checkActive(p, port)
		case wasUp || isFabric && !hasActivePort(ports, nicOf(port.Name)):
			addPortDown(p, port.Name, "state "+port.State)
			continue
		}
		// A site that has declared its fabric has said that its other ports need not be alike.
		isComparable := port.RDMA && !port.IsVirtual && (isFabric || len(declared) == 0)
		if isComparable && port.BitsPerSecond >= best {
			comparePort(p, port, groupOf(port, ports, declared))
		}
	}
	// Across a reboot, a port may be missing because it was renamed or removed.
	for _, name := range p.reporter.BaselineNames(portPresentBaseline) {
		if !slices.ContainsFunc(ports, func(port telemetry.Port) bool { return port.Name == name }) {
			addPortDown(p, name, "the port has disappeared")
		}
	}
}

// nicOf returns the NIC of a port such as "mlx5_0/1" or "eth0".
func nicOf(port string) string {
	nic, _, _ := strings.Cut(port, "/")
	return nic
}

func hasActivePort(ports []telemetry.Port, nic string) bool {
	return slices.ContainsFunc(ports, func(port telemetry.Port) bool { return port.Up && nicOf(port.Name) == nic })
}

func addPortDown(p *poll, port, evidence string) {
	f := health.Finding{Check: health.CheckIBDown, Device: port, Severity: degraded, Summary: "port is down", Evidence: evidence}
	if p.duration(&f) >= portGracePeriod || p.previousSeverity(&f) == broken {
		f.Severity = broken
	}
	p.keep(func(old *health.Finding) bool { return old.Device == port && old.Check != health.CheckIBDown })
	p.add(f)
}

func (pp *portProbe) checkActive(p *poll, port *telemetry.Port) {
	finding := func(check health.Check, summary string) health.Finding {
		return health.Finding{Check: check, Device: port.Name, Severity: degraded, Summary: summary}
	}
	if port.RDMA {
		p.reporter.SetBaseline(portPresentBaseline+port.Name, report.Baseline{PerBoot: true})
	}
	best := p.highest(portRateBaseline+port.Name, port.BitsPerSecond)
	if port.BitsPerSecond != 0 && port.BitsPerSecond < best {
		f := finding(health.CheckLinkRate, fmt.Sprintf("port runs at %g Gb/s instead of %g", gigabits(port.BitsPerSecond), gigabits(best)))
		f.Evidence = "the link has lost lanes or negotiated a lower speed"
		p.add(f)
	}
	if port.Errors != nil {
		pp.checkErrors(p, port, finding(health.CheckLinkErrors, "port errors are rising"))
	}
	if port.LinkDowns != nil {
		pp.checkFlaps(p, port)
	}
}

// checkErrors adds f while the errors of a port are rising. A full counter hides that, so f stays if such errors have filled it.
// One that was found full, or has filled up over months, is only recorded.
func (pp *portProbe) checkErrors(p *poll, port *telemetry.Port, f health.Finding) {
	const readingsPerMinute = 12
	full := uint64(len(port.FullCounters))
	if slices.Contains(port.FullCounters, telemetry.LinkDownsCounter) {
		full--
	}
	last, wasRead := pp.errors[port.Name]
	pp.errors[port.Name] = *port.Errors
	isFast := wasRead && *port.Errors > last && (*port.Errors-last)*readingsPerMinute > uint64(p.config.Checks.MaxErrorsPerMinute)
	wereFull, _ := p.reporter.Baseline(portFullBaseline + port.Name)
	overrun, _ := p.reporter.Baseline(portOverrunBaseline + port.Name)
	switch {
	case full < wereFull:
		overrun = 0
	case full > wereFull && (isFast || p.previousSeverity(&f) != 0 || p.hasHadBurst(&f)):
		overrun = 1
	}
	p.reporter.SetBaseline(portFullBaseline+port.Name, report.Baseline{Value: full, PerBoot: true})
	p.reporter.SetBaseline(portOverrunBaseline+port.Name, report.Baseline{Value: overrun, PerBoot: true})

	names := strings.Join(port.FullCounters, ", ")
	const howToReset = "reset the port's counters, as with perfquery -R"
	if overrun != 0 {
		f.Summary = "port errors have filled their counter"
		f.Evidence = fmt.Sprintf("%s no longer counts; check the cable, and then %s", names, howToReset)
		p.add(f)
		return
	}
	p.addLinkErrors(*port.Errors, f)
	// A burst has the same key, and comes first.
	if names != "" {
		f.ErrorCode = health.CodeMild
		f.Severity = info
		f.Summary = "a counter of the port is full, so its errors are unknown"
		f.Evidence = fmt.Sprintf("%s no longer counts; %s", names, howToReset)
		p.add(f)
	}
}

func gigabits(bits uint64) float64 { return float64(bits) / 1e9 }

// checkFlaps looks for outages of an active port that were too short for the ib-down check.
func (pp *portProbe) checkFlaps(p *poll, port *telemetry.Port) {
	downs := p.increase(portDownsBaseline+port.Name, *port.LinkDowns)
	outage := health.Finding{Check: health.CheckIBDown, Device: port.Name}
	if downs > 0 && p.previousSeverity(&outage) != 0 {
		downs--
	}
	evidence := fmt.Sprintf("the link has gone down %d times since boot", *port.LinkDowns)
	if downs > 0 {
		p.reporter.Emit(health.Finding{
			Check: health.CheckLinkFlap, ErrorCode: health.CodeSingleFlap, Device: port.Name, Severity: info,
			Summary: "port was down briefly", Evidence: evidence,
		})
		flaps := append(pp.flaps[port.Name], slices.Repeat([]time.Time{p.now}, int(min(downs, maxFlaps)))...)
		pp.flaps[port.Name] = flaps[max(0, len(flaps)-maxFlaps):]
	}
	f := health.Finding{
		Check: health.CheckLinkFlap, ErrorCode: health.CodeRepeatedFlaps, Device: port.Name, Severity: degraded,
		Summary: "port keeps going down", Evidence: evidence,
	}
	flaps := pp.flaps[port.Name]
	isFlapping := len(flaps) == maxFlaps && p.now.Sub(flaps[0]) < flapWindow
	isBlind := slices.Contains(port.FullCounters, telemetry.LinkDownsCounter)
	if isBlind {
		f.Evidence = "its counter is full; check the cable, and then reset the port's counters, as with perfquery -R"
	}
	isUndecided := (isBlind || p.now.Sub(pp.started) < flapWindow) && p.previousSeverity(&f) != 0
	if isFlapping || isUndecided {
		p.add(f)
	}
}
