package hardware

import (
	"errors"
	"fmt"
	"strings"

	"muster/gres"
	"muster/noded/host/cgroup"
	"muster/noded/host/inventory"
)

// CheckDevices returns an error if a device file is missing, or if the node is configured to confine jobs to their
// devices and cannot. It adopts the files of a driver that was loaded late. Configure must have been called.
func (m *Machine) CheckDevices() error {
	// A development cluster, whose devices are declared, also runs without privileges.
	if !m.cfg.IsDeclared && !m.Inventory().Unrestricted {
		if err := errors.Join(m.findRenderNodes(), m.checkDeviceRules()); err != nil {
			return err
		}
	}
	if problem := m.Inventory().MissingDevices(); problem != "" {
		return errors.New(problem)
	}
	return nil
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

// findRenderNodes detects the hardware again if a GPU has no file, and returns an error while that is so: a job that
// started now could open the GPU once its driver is loaded.
func (m *Machine) findRenderNodes() error {
	if m.withoutRenderNode(m.Inventory()) == nil {
		return nil
	}
	inv, err := inventory.Detect(m.cfg.HostRoot, "", m.monitored)
	if err != nil {
		return fmt.Errorf("detect the GPUs: %w", err)
	}
	buses := m.withoutRenderNode(inv.WithConfig(m.config))
	if buses == nil {
		m.adopt(m.keepLostDevices(inv, false))
		buses = m.withoutRenderNode(m.Inventory())
	}
	if buses != nil {
		return fmt.Errorf("GPUs have no device file; load their driver, or declare the node's gres without them: %s", strings.Join(buses, ","))
	}
	m.cfg.OnChange()
	return nil
}

// withoutRenderNode returns the PCI addresses of the GPUs that the node offers and whose driver has created no file.
// Intel's are exempt, because its CPUs contain accelerators that never have a render node.
func (m *Machine) withoutRenderNode(inv *inventory.Inventory) []string {
	offered := inv.Devices
	if m.config.DeclaresGRES {
		offered = offered[:len(m.config.Devices)]
	}
	var buses []string
	for _, d := range offered {
		if d.File == "" && (d.Vendor == gres.AMD || d.Vendor == gres.Hygon) {
			buses = append(buses, d.BusID)
		}
	}
	return buses
}
