package pilot

import (
	"errors"
	"fmt"
	"slices"
	"time"

	"muster/test/robustness/pilot/check"
)

// upgradeName names the disturbance that takes the next of upgradeStages.
const upgradeName = "upgrade"

// upgradeInterval is the number of rounds in which the upgrade advances at least once, so that other disturbances
// meet each of its stages.
const upgradeInterval = 6

// upgradeOrder mixes the kinds of hosts.
var upgradeOrder = []string{"n1", "c2", "n2", loginHost, "n3", "c1", "n4", "n5", "c3", reservedNode}

// upgradeStage installs a release on some hosts, one at a time.
type upgradeStage struct {
	release Release
	hosts   []string
	status  string // a pattern for the cluster version's line in muster upgrade status afterwards
}

var upgradeStages = []upgradeStage{
	{Successor, upgradeOrder[:5], "Before it can be raised, start or upgrade c.1,3"},
	{Successor, upgradeOrder[5:], "A rollback is safe"},
	{Current, upgradeOrder, `is [0-9]*\.$`},
	{Successor, upgradeOrder, "A rollback is safe"},
}

// advanceUpgrade takes the next stage, and finalizes the upgrade after the last. From then on it installs the
// successor again on two hosts.
func advanceUpgrade(d *driver, _ *check.Event, _ check.Process) error {
	if d.isUpgraded() {
		return d.install(Successor, upgradeOrder[:2])
	}
	stage := upgradeStages[d.upgradeStage]
	if err := d.install(stage.release, stage.hosts); err != nil {
		return err
	}
	if err := d.admin("muster upgrade status | tee /dev/stderr | grep '^The cluster version is' | grep '%s'", stage.status); err != nil {
		return err
	}
	if d.upgradeStage++; !d.isUpgraded() {
		return nil
	}
	if err := d.admin("muster upgrade finalize | grep raised"); err != nil {
		return err
	}
	_, err := d.as(d.layout.Users[1], "id=$(sbatch --parsable --hold -A other -J probe --project=x --wrap true)\nscontrol show job $id | grep Project=x\nscancel $id")
	return err
}

func (d *driver) isUpgraded() bool { return d.upgradeStage == len(upgradeStages) }

func (d *driver) install(release Release, hosts []string) error {
	for _, host := range hosts {
		if err := d.installOn(release, host); err != nil {
			return fmt.Errorf("install packages on %s: %w", host, err)
		}
	}
	return nil
}

func (d *driver) installOn(release Release, host string) error {
	if host == loginHost { // it has the only gateway, which refuses connections while it restarts
		d.gateway.Lock()
		defer d.gateway.Unlock()
		from := time.Now()
		defer func() { d.run.GatewayRestarts = append(d.run.GatewayRestarts, check.Span{From: from, To: time.Now()}) }()
	}
	if err := d.backend.(Site).Install(host, release); err != nil {
		return err
	}
	if slices.Contains(nodes, host) {
		return nil
	}
	isBack := func() bool {
		return d.admin("status=$(muster upgrade status)\ngrep '^gateway ' <<<$status\n! grep '^controller .* no ' <<<$status") == nil
	}
	if !d.await(patience, isBack) {
		return errors.New("muster upgrade status lacks a controller or the gateway")
	}
	return nil
}
