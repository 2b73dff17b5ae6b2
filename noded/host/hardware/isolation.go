package hardware

import (
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"

	"muster/gres"
	"muster/gres/topo"
	"muster/noded/host/cgroup"
	"muster/noded/host/inventory"
)

// CheckDevices returns an error if a device file is missing, if the declared GPUs are ambiguous, or if the node is configured to
// confine jobs to their devices and cannot. It returns nil until Configure has been called.
func (m *Machine) CheckDevices() error {
	if m.config == nil {
		return nil
	}
	inv := m.Inventory()
	var errs []error
	if !m.cfg.IsDeclared { // a development cluster also runs without privileges
		errs = append(errs, inv.CheckDeclaration(m.config.Devices))
		if !inv.Unrestricted {
			errs = append(errs, m.checkRenderNodes(), m.checkDeviceRules())
		}
	}
	// Nothing would create the files of a released driver again.
	if problem := inv.MissingDevices(m.isLost); problem != "" && !m.discovery.isReleased {
		errs = append(errs, errors.New(problem))
	}
	return errors.Join(errs...)
}

// isLost reports whether a device without its file is a fault of that device alone, because it has left the bus, was
// reconfigured, or is the only one that its driver does not list. The health checks report it.
func (m *Machine) isLost(d inventory.Device) bool {
	isWorking := func(c topo.Card) bool {
		if c.Vendor != d.Vendor || !c.IsListed {
			return false
		}
		_, err := os.Stat(c.Devices[0].File)
		return err == nil
	}
	card := topo.CardAt(m.discovery.found, d.BusID)
	if card.IsListed {
		return card.IsGone || m.discovery.isReconfigured(d.BusID)
	}
	return d.BusID != "" && slices.ContainsFunc(m.discovery.found, isWorking)
}

func (m *Machine) checkDeviceRules() error {
	err := cgroup.ErrUnavailable
	if m.cfg.Tree != nil {
		err = m.cfg.Tree.DeviceRulesError()
	}
	if err == nil || !m.Inventory().HasDeviceFiles() {
		return nil
	}
	return fmt.Errorf("cannot confine jobs to their devices: %w; correct that and restart noded, or set [gres] constrain = false", err)
}

// checkRenderNodes returns an error while a GPU that the node offers has no file: a job that started now could open the GPU
// once its driver is loaded.
func (m *Machine) checkRenderNodes() error {
	offered := m.Inventory().Devices
	if m.config.DeclaresGRES {
		offered = offered[:len(m.config.Devices)]
	}
	if buses := withoutRenderNode(offered); buses != nil {
		return fmt.Errorf("GPUs have no device file; load their driver, or declare the node's gres without them: %s", strings.Join(buses, ","))
	}
	return nil
}

// withoutRenderNode returns the PCI addresses of the devices whose driver should create a file, and has not.
func withoutRenderNode(devices []inventory.Device) []string {
	var buses []string
	for _, d := range devices {
		if d.File == "" && d.Vendor != gres.OtherVendor {
			buses = append(buses, d.BusID)
		}
	}
	return slices.Compact(buses)
}
