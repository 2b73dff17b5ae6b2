package topo

import (
	"encoding/json"
	"fmt"
	"strings"

	"muster/gres"
)

// NVMLMessage is one JSON line from muster-nvml. The first line lists the GPUs, and later lines
// report errors as they occur.
type NVMLMessage struct {
	GPUs  []NVMLGPU `json:"gpus,omitempty"`
	Error *XIDError `json:"error,omitempty"`
}

// NVMLGPU is a GPU as reported by the NVIDIA Management Library (NVML).
type NVMLGPU struct {
	Bus    string     `json:"bus"` // PCI bus ID as in sysfs, such as 0000:07:00.0
	UUID   string     `json:"uuid"`
	Minor  int        `json:"minor"` // N in the device file /dev/nvidiaN
	Model  string     `json:"model"`
	Links  []NVMLLink `json:"links,omitempty"`
	Slices []MIGSlice `json:"slices,omitempty"` // MIG instances, if MIG is enabled
}

// NVMLLink is the bundle of a GPU's NVLinks that end at one device.
type NVMLLink struct {
	To    string `json:"to,omitempty"` // PCI bus ID of the peer GPU; empty for an NVSwitch
	Lanes int    `json:"lanes"`
}

// MIGSlice is a MIG instance, which programs see as a separate GPU.
type MIGSlice struct {
	UUID    string `json:"uuid"`
	Profile string `json:"profile"` // such as 1g.10gb
	File    string `json:"file"`    // capability file that controls access to the slice
}

// XIDError is a GPU error reported by the driver (NVIDIA, "XID Errors").
type XIDError struct {
	UUID string `json:"uuid"` // empty if the error is not specific to one GPU
	XID  uint64 `json:"xid"`
}

// IsHardwareFault reports whether the GPU or its links are at fault. Other errors are caused by
// applications and leave the GPU usable.
func (e *XIDError) IsHardwareFault() bool {
	switch e.XID {
	case 13, 31, 43, 45, 68, 109:
		return false
	}
	return true
}

// ParseNVMLMessage parses one line of muster-nvml's output.
func ParseNVMLMessage(line []byte) (*NVMLMessage, error) {
	l := new(NVMLMessage)
	if err := json.Unmarshal(line, l); err != nil {
		return nil, fmt.Errorf("parse muster-nvml output: %w", err)
	}
	if len(l.GPUs) > maxDevices {
		return nil, fmt.Errorf("muster-nvml reports %d GPUs, want at most %d", len(l.GPUs), maxDevices)
	}
	return l, nil
}

// applyNVML adds NVML's UUIDs, models and links to the GPUs found on the PCI bus. A GPU in MIG
// mode is replaced by its slices.
func (t *pciTree) applyNVML(list []NVMLGPU) {
	known := map[string]*NVMLGPU{}
	for i := range list {
		known[strings.ToLower(list[i].Bus)] = &list[i]
	}
	var gpus []pciDevice
	at := map[string]int{} // index of each whole GPU, by bus ID
	for _, c := range t.gpus {
		g := known[c.bus]
		switch {
		case g == nil:
			gpus = append(gpus, c)
			continue
		case len(g.Slices) > 0:
			gpus = append(gpus, migDevices(c, g)...)
			continue
		}
		c.uuid = g.UUID
		c.model = gresType(g.Model)
		c.file = fmt.Sprintf("/dev/nvidia%d", g.Minor)
		at[c.bus] = len(gpus)
		gpus = append(gpus, c)
	}
	t.gpus = gpus
	lanes := make([]int, len(gpus))
	for bus, i := range at {
		for _, l := range known[bus].Links {
			if l.To == "" {
				lanes[i] += l.Lanes
			} else if k, whole := at[strings.ToLower(l.To)]; whole && k != i {
				t.addLink(i, k, gres.NewLink(gres.NV, uint8(min(max(l.Lanes, 0), 255))))
			}
		}
	}
	t.linkThroughSwitch(lanes)
}

// migDevices returns one device per MIG slice of a GPU. Slices have no NVLinks.
func migDevices(whole pciDevice, g *NVMLGPU) []pciDevice {
	var out []pciDevice
	for _, s := range g.Slices {
		c := whole
		c.uuid = s.UUID
		c.model = s.Profile
		c.file = s.File
		c.parentFile = fmt.Sprintf("/dev/nvidia%d", g.Minor)
		out = append(out, c)
	}
	return out
}

// gresType derives a GRES type from NVIDIA's product name: a100 from "NVIDIA A100-SXM4-80GB", and
// rtx_4090 from "NVIDIA GeForce RTX 4090".
func gresType(name string) string {
	words := strings.FieldsFunc(strings.ToLower(name), func(r rune) bool { return r == ' ' || r == '-' })
	for i, w := range words {
		switch w {
		case "nvidia", "tesla", "geforce", "quadro":
			continue
		case "rtx", "gtx", "titan":
			if i+1 < len(words) {
				return w + "_" + words[i+1]
			}
		}
		return w
	}
	return ""
}
