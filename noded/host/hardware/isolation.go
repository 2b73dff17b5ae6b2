package hardware

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"muster/gres"
	"muster/internal/hostlist"
	"muster/noded/host/cgroup"
	"muster/noded/host/inventory"
)

// CheckDevices returns an error if a device file is missing, if the declared GPUs are ambiguous, or if the node is configured to
// confine jobs to their devices and cannot. Until Configure has been called, it only checks that a container's
// devices are known.
func (m *Machine) CheckDevices() error {
	if m.config == nil || m.discovery.grantErr != nil {
		return m.discovery.grantErr
	}
	inv := m.Inventory()
	var errs []error
	if !m.cfg.IsDeclared { // a development cluster also runs without privileges
		errs = append(errs, inv.CheckDeclaration(m.config.Devices), inv.CheckHugePages(m.config.HugePageSizes, m.config.HugePageCounts))
		if !inv.Unrestricted {
			errs = append(errs, m.checkRenderNodes(), m.checkDeviceRules())
		}
	}
	if !m.discovery.isReleased { // the driver may be unloaded on purpose
		errs = append(errs, checkFiles(inv))
	}
	return errors.Join(errs...)
}

// checkFiles returns an error if device files are missing. That of a detected device is a fault of that device alone, provided that
// jobs can be kept from it.
func checkFiles(inv *inventory.Inventory) error {
	var missing []string
	for _, d := range inv.Devices {
		if file := d.MissingFile(); file != "" && (d.BusID == "" || !cgroup.CanDeny(file)) && !slices.Contains(missing, file) {
			missing = append(missing, file)
		}
	}
	if missing == nil {
		return nil
	}
	return errors.New("no such device file: " + hostlist.Compress(missing))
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
		if d.File == "" && d.Parent == "" && d.Vendor != gres.OtherVendor {
			buses = append(buses, d.BusID)
		}
	}
	return slices.Compact(buses)
}
