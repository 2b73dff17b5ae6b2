package hardware

import (
	"cmp"
	"encoding/json"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"reflect"
	"slices"

	"golang.org/x/sys/unix"

	"muster/gres"
	"muster/gres/gpumon"
	"muster/gres/topo"
	"muster/health"
	"muster/noded/host/inventory"
)

// cardsFile, in the data directory, holds a savedCards.
const cardsFile = "devices.json"

type savedCards struct {
	BootID string
	Cards  []topo.Card
}

func (m *Machine) hostDir(name string) fs.FS {
	return os.DirFS(filepath.Join(cmp.Or(m.cfg.HostRoot, "/"), name))
}

// canOpen implements topo.Container.CanOpen. access(2) asks the cgroup but not the driver, which could block.
func (m *Machine) canOpen(file string) bool {
	return file != "" && unix.Access(filepath.Join(cmp.Or(m.cfg.HostRoot, "/"), file), unix.R_OK|unix.W_OK) == nil
}

// restoreCards sets the first devices. Within a boot they are those of the previous daemon, because its jobs may hold them.
func (m *Machine) restoreCards() error {
	var saved savedCards
	encoded, err := os.ReadFile(filepath.Join(m.cfg.DataDir, cardsFile))
	if err == nil {
		err = json.Unmarshal(encoded, &saved)
	}
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		m.cfg.Log.Warn("failed to read the saved list of devices", "err", err)
		saved = savedCards{}
	}
	host, err := topo.Scan(m.hostDir(""))
	if err != nil {
		return err
	}
	if saved.BootID != m.cfg.BootID {
		saved.Cards = host.Cards(nil, topo.AfterReboot(saved.Cards))
	}
	m.discovery.inventories = make(chan monitorInventory)
	m.discovery.found = saved.Cards
	return m.adopt(host)
}

// rescan lists the cards again, with an inventory from NVML or a monitor that may be nil. It adopts a changed list unless
// jobs use GPUs, which that could renumber, and reports whether it did.
func (m *Machine) rescan(monitored []gpumon.Device, isBusy bool) bool {
	d := &m.discovery
	host, err := topo.Scan(m.hostDir(""))
	if err == nil {
		d.found = host.Cards(monitored, d.found)
		if isBusy || reflect.DeepEqual(d.found, d.adopted) {
			return false
		}
		err = m.adopt(host)
	}
	if err != nil {
		m.cfg.Log.Error("failed to detect the devices", "err", err)
	}
	return err == nil
}

// adopt makes the cards that were last found the node's devices.
func (m *Machine) adopt(host *topo.Host) error {
	d := &m.discovery
	grant := topo.Grant{Cards: d.found}
	if m.cfg.InContainer {
		container := topo.Container{Getenv: os.Getenv, CanOpen: m.canOpen}
		grant = host.Grant(d.found, container)
		host.HideForeignNICs(container)
	}
	machine, err := host.Machine(grant.Cards)
	if err != nil {
		return err
	}
	machine.Foreign = grant.Exposed
	d.grantErr = grant.Err
	m.Sampler.IgnoreGPUs(grant.Foreign)
	if grant.Foreign != nil {
		m.cfg.Log.Info("some GPUs of the host are not the container's", "gpus", grant.Foreign)
	}
	d.adopted = d.found
	encoded, err := json.Marshal(savedCards{m.cfg.BootID, d.adopted})
	if err != nil {
		return err
	}
	m.save(cardsFile, encoded)
	if inv := m.Inventory().WithDevices(m.hostDir("sys"), machine); m.config == nil {
		m.inv.Store(inv)
	} else {
		m.applyConfig(inv)
	}
	m.configureSampler()
	return nil
}

// findings returns why new jobs cannot use some of the node's GPUs, although the monitor may find no fault.
func (d *discovery) findings(gpus []inventory.GPU) []health.Finding {
	var findings []health.Finding
	for _, gpu := range gpus {
		f := health.Finding{
			Check: health.CheckGPUMonitor, ErrorCode: health.CodeReconfigured, Severity: health.SeverityDegraded,
			Device: gpu.Name(), GRES: gpu.GRES, Indexes: gpu.Indexes(),
		}
		missing := slices.IndexFunc(gpu.Devices, func(d inventory.Device) bool { return d.MissingFile() != "" })
		switch {
		case d.driverError != "" && gpu.Vendor == gres.NVIDIA:
			f.ErrorCode = health.CodeDriverFails
			f.Summary = "new programs cannot " + d.driverError
		case slices.ContainsFunc(topo.CardAt(d.found, gpu.BusID).Devices, gpumon.Device.LacksSlices):
			f.Summary = "GPU is in MIG mode, but has no instances"
			f.Evidence = "create them with nvidia-smi mig -cgi PROFILES -C, or turn MIG off"
		case d.isReconfigured(gpu.BusID):
			f.Summary = "GPU has been reconfigured"
			f.Evidence = "the node adopts the change when no job holds a GPU"
		case missing >= 0 && gpu.BusID != "" && !d.isReleased:
			f.Summary = gpu.Devices[missing].MissingFile() + " is missing"
			f.Evidence = "check that the GPU is bound to its driver"
		default:
			continue
		}
		findings = append(findings, f)
	}
	return findings
}

// isReconfigured reports whether the devices of a card are no longer those that the node offers.
func (d *discovery) isReconfigured(busID string) bool {
	adopted := topo.CardAt(d.adopted, busID)
	return adopted.IsListed && !slices.EqualFunc(adopted.Devices, topo.CardAt(d.found, busID).Devices, func(a, b gpumon.Device) bool {
		return a.File == b.File && a.UUID == b.UUID && slices.Equal(a.Slices, b.Slices)
	})
}
