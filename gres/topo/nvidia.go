package topo

import (
	"encoding/json"
	"fmt"
	"strings"

	"muster/gres"
)

// NVIDIALine is one line of what the program muster-nvml prints: first a list of the
// GPUs, then errors of theirs as they come.
type NVIDIALine struct {
	GPUs  []NVIDIAGPU  `json:"gpus,omitempty"`
	Error *NVIDIAError `json:"error,omitempty"`
}

// NVIDIAGPU is a GPU as NVIDIA's management library (NVML) knows it.
type NVIDIAGPU struct {
	Bus    string        `json:"bus"` // PCI bus id, as in sysfs: 0000:07:00.0
	UUID   string        `json:"uuid"`
	Minor  int           `json:"minor"` // its device file is /dev/nvidia and this number
	Model  string        `json:"model"`
	Links  []NVIDIALink  `json:"links,omitempty"`
	Slices []NVIDIASlice `json:"slices,omitempty"` // where the GPU is divided (MIG)
}

// NVIDIALink is the NVLinks of a GPU that end at the same device.
type NVIDIALink struct {
	To    string `json:"to,omitempty"` // PCI bus id of a GPU; "": an NVSwitch
	Lanes int    `json:"lanes"`
}

// NVIDIASlice is a part of a GPU that programs see as a GPU of its own.
type NVIDIASlice struct {
	UUID    string `json:"uuid"`
	Profile string `json:"profile"` // 1g.10gb
	File    string `json:"file"`    // whoever cannot open it cannot use the slice
}

// NVIDIAError is an error that the driver reports of a GPU. Its number is an Xid
// (docs.nvidia.com, XID Errors).
type NVIDIAError struct {
	UUID string `json:"uuid"` // "": of no single GPU
	XID  uint64 `json:"xid"`
}

// Serious tells whether the GPU or its links are at fault. The other errors come from
// programs, and the GPU is well after them.
func (e *NVIDIAError) Serious() bool {
	switch e.XID {
	case 13, 31, 43, 45, 68, 109:
		return false
	}
	return true
}

// ReadNVIDIA reads one line.
func ReadNVIDIA(line []byte) (*NVIDIALine, error) {
	l := new(NVIDIALine)
	if err := json.Unmarshal(line, l); err != nil {
		return nil, fmt.Errorf("line of muster-nvml: %w", err)
	}
	if len(l.GPUs) > most {
		return nil, fmt.Errorf("muster-nvml names %d GPUs, want at most %d", len(l.GPUs), most)
	}
	return l, nil
}

// nvidia adds what NVML knows to the GPUs that the bus shows: ids, models and links. A
// divided GPU gives its place to its slices.
func (t *tree) nvidia(list []NVIDIAGPU) {
	known := map[string]*NVIDIAGPU{}
	for i := range list {
		known[strings.ToLower(list[i].Bus)] = &list[i]
	}
	var gpus []card
	at := map[string]int{} // of whole GPUs, by bus id
	for _, c := range t.gpus {
		g := known[c.bus]
		switch {
		case g == nil:
			gpus = append(gpus, c)
			continue
		case len(g.Slices) > 0:
			gpus = append(gpus, divided(c, g)...)
			continue
		}
		c.uuid = g.UUID
		c.model = modelWord(g.Model)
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
				t.link(i, k, gres.LinkOf(gres.NV, uint8(min(max(l.Lanes, 0), 255))))
			}
		}
	}
	t.switched(lanes)
}

// divided are the cards of a GPU that is divided. Slices reach each other by the bus only.
func divided(whole card, g *NVIDIAGPU) []card {
	var out []card
	for _, s := range g.Slices {
		c := whole
		c.uuid = s.UUID
		c.model = s.Profile
		c.file = s.File
		c.whole = fmt.Sprintf("/dev/nvidia%d", g.Minor)
		out = append(out, c)
	}
	return out
}

// modelWord is the type by which users ask for a GPU, out of the name that NVIDIA gives
// it: a100 of "NVIDIA A100-SXM4-80GB", rtx_4090 of "NVIDIA GeForce RTX 4090".
func modelWord(name string) string {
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
