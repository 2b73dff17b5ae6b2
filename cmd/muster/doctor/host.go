package doctor

import (
	"context"
	"fmt"
	"os"
	"strings"

	"muster/agent/hostcheck"
	"muster/api"
	"muster/api/identity"
	"muster/cmd/muster/setup"
	"muster/internal/version"
)

// checkHost checks this host's services and files. It does not need a running daemon.
func (d *Doctor) checkHost(ctx context.Context, r *Report) setup.Installation {
	installation, err := d.Host.Inspect()
	if err != nil {
		r.add(Error, checkServices, r.Host, err.Error(), "Repair the file, and run muster init or muster join again.")
	}
	if installation.ConfigError != nil {
		r.add(Error, checkServices, r.Host, "the cluster file is invalid, so muster-ctld can restart only from an earlier copy: "+installation.ConfigError.Error(),
			"Correct the file. muster conf show prints the active configuration.")
	}
	if dir, err := setup.ProgramDir(); err == nil && len(installation.Daemons) > 0 && setup.LacksLinks(dir) {
		problem, fix := setup.DescribeMissingLinks(dir)
		r.add(Warning, checkServices, r.Host, problem, fix)
	}
	if len(installation.Daemons) == 0 {
		r.skip("the services and files of %s, which muster init and muster join have not set up", r.Host)
	}
	for _, daemon := range installation.Daemons {
		host := hostcheck.Host{Certs: daemon.Certs, DataDir: daemon.DataDir, IsController: daemon.Unit == setup.ControllerUnit}
		if daemon.Unit == setup.NodeUnit {
			host.Root = "/"
		}
		name := r.Host
		if peer, err := identity.ReadPeer(daemon.Certs); err == nil {
			name = peer.Name
		}
		runLocalCheck(ctx, r, name, host, &api.HostCheck{})
		if d.Host.Services != nil {
			d.checkService(ctx, r, name, daemon.Unit)
			if daemon.Unit == setup.NodeUnit && d.Host.Services.IsActive(ctx, setup.SlurmdUnit) {
				r.add(Warning, checkServices, name, setup.SlurmdProblem, setup.SlurmdFix)
			}
		}
	}
	if len(installation.Daemons) > 0 && os.Geteuid() != 0 && d.Host.Layout.Certs == setup.SystemLayout().Certs {
		r.skip("the certificate files of %s, which only root can read", r.Host)
	}
	return installation
}

// checkService checks the state and settings of a systemd unit.
func (d *Doctor) checkService(ctx context.Context, r *Report, host string, unit setup.Unit) {
	properties, err := setup.UnitProperties(ctx, unit)
	if err != nil {
		r.fail(checkServices, host, "the service "+unit.Name, err)
		return
	}
	judgeUnit(r, host, unit, properties, func() string { return d.Host.Services.Log(ctx, unit) })
}

// judgeUnit reports the problems in the properties of a unit (systemd.exec(5), systemd.kill(5)).
func judgeUnit(r *Report, host string, unit setup.Unit, properties map[string]string, readLog func() string) {
	if properties["LoadState"] == "not-found" {
		r.add(Error, checkServices, host, unit.Name+" is not installed", "Install the package muster.")
		return
	}
	if properties["LoadState"] == "masked" {
		r.add(Error, checkServices, host, unit.Name+" is masked", fmt.Sprintf("Run systemctl unmask %[1]s and systemctl enable --now %[1]s.", unit.Name))
		return
	}
	if properties["ActiveState"] != "active" {
		problem := unit.Name + " is not running"
		if log := readLog(); log != "" {
			problem += "; its log ends with:\n" + log
		}
		r.add(Error, checkServices, host, problem, fmt.Sprintf("Read journalctl -u %[1]s, remove the cause, and run systemctl restart %[1]s.", unit.Name))
	}
	if !strings.HasPrefix(properties["UnitFileState"], "enabled") {
		r.add(Warning, checkServices, host, unit.Name+" does not start at boot", fmt.Sprintf("Run systemctl enable %s.", unit.Name))
	}
	if unit != setup.NodeUnit {
		return
	}
	if properties["Delegate"] != "yes" {
		r.add(Error, hostcheck.CheckCgroups, host, "muster-noded lacks Delegate=yes, so systemd may remove the limits of running jobs",
			"Set Delegate=yes with systemctl edit muster-noded, and restart the service.")
	}
	if properties["KillMode"] != "process" {
		r.add(Error, checkServices, host, "muster-noded lacks KillMode=process, so restarting it kills the running jobs",
			"Set KillMode=process with systemctl edit muster-noded.")
	}
}

// runLocalCheck runs a check on this host, records its problems under name, and returns its report.
func runLocalCheck(ctx context.Context, r *Report, name string, host hostcheck.Host, request *api.HostCheck) *api.HostReport {
	report, err := host.Run(ctx, request)
	if err != nil {
		r.add(Error, hostcheck.CheckDisk, name, err.Error(), "Look for a hung file system with dmesg.")
		report = &api.HostReport{Version: version.Number}
	}
	report.Name = name
	r.addProblems(name, report.Problems)
	return report
}
