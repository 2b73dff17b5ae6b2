package builtin

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"slices"
	"strconv"

	"muster/gres/gpumon"
)

// hygonTools holds the current and the former name of Hygon's tool. It derives from AMD's, but has other keys and units.
var hygonTools = []string{"hy-smi", "rocm-smi"}

// readHygon reads sysfs, which is cheap and has the error counters. If the driver has none of the known files, it
// runs the tool instead.
func (m *Monitor) readHygon(ctx context.Context, busIDs []string) ([]device, error) {
	devices, err := m.readAMDGPU(ctx, busIDs)
	if err != nil || slices.ContainsFunc(devices, func(d device) bool { return d.sample.Unmonitored == "" }) {
		return devices, err
	}
	for _, tool := range hygonTools {
		output, err := m.host.Run(ctx, tool, "--showid", "--showmeminfo", "vram", "--showpower", "--showuse", "--showtemp",
			"--showproductname", "--showuniqueid", "--json")
		if errors.Is(err, fs.ErrNotExist) {
			continue
		}
		if err != nil {
			return nil, err
		}
		if devices, err = parseHygon(tool, output, busIDs); err != nil {
			return nil, fmt.Errorf("%s %w", tool, err)
		}
		return devices, nil
	}
	return nil, fmt.Errorf("find hy-smi or rocm-smi: %w", fs.ErrNotExist)
}

// parseHygon parses the JSON of the tool. It shows no PCI addresses, so its cards are taken to be in the order of the
// bus, provided that none is missing.
func parseHygon(tool string, output []byte, busIDs []string) ([]device, error) {
	var cards map[string]map[string]string
	if json.Unmarshal(output, &cards) != nil {
		return nil, errUnknownFormat
	}
	var devices []device
	for i, busID := range slices.Sorted(slices.Values(busIDs)) {
		f, isListed := cards["card"+strconv.Itoa(i)]
		if !isListed || cards["card"+strconv.Itoa(len(busIDs))] != nil {
			return nil, fmt.Errorf("does not list the %d devices that are on the PCI bus", len(busIDs))
		}
		use := cmp.Or(f["HCU use (%)"], f["DCU use (%)"])
		var c converter
		d := device{card: i, sample: gpumon.Sample{
			BusID:             busID,
			Model:             f["Card Series"],
			Utilization:       c.percent(use, ""),
			MemoryUsed:        c.number(f["vram Total Used Memory (MiB)"], "", mebibytes),
			MemoryTotal:       c.number(f["vram Total Memory (MiB)"], "", mebibytes),
			Temperature:       c.number(f["Temperature (Sensor junction) (C)"], "", 1),
			MemoryTemperature: c.number(f["Temperature (Sensor mem) (C)"], "", 1),
			Power:             c.number(f["Average Graphics Package Power (W)"], "", watts),
		}}
		if d.sample.MemoryTotal == nil || use == "" {
			c.fail("")
		}
		if c.err != nil {
			d.markUnmonitored(fmt.Errorf("%s %w", tool, c.err))
		}
		devices = append(devices, d)
	}
	return devices, nil
}
