package conf

import (
	"bytes"
	"encoding/json"
	"fmt"

	"muster/internal/textfile"
)

// Declaration is the hardware that a node reports instead of probing its host. It lets many nodes
// of a development cluster share one host. `muster dev` writes it as JSON and `musterd noded
// --declare` reads it.
type Declaration struct {
	Sockets        uint32         `json:"sockets"`
	CoresPerSocket uint32         `json:"cores_per_socket"`
	Threads        uint32         `json:"threads"`   // per core
	MemoryMB       uint64         `json:"memory_mb"` // 0 means the host's memory
	TmpDiskMB      uint64         `json:"tmp_disk"`  // 0 means the host's disk space
	GRES           []DeclaredGRES `json:"gres,omitempty"`
	Topology       string         `json:"topology,omitempty"` // GPU topology file; see gres/topo
	Real           bool           `json:"real,omitempty"`     // bind jobs to the host's real CPUs
	HostName       string         `json:"hostname,omitempty"` // set in the jobs' own UTS namespace; needs root
	Counters       string         `json:"counters,omitempty"` // replaces /sys for consumption counters; "" disables them
}

// DeclaredGRES is a group of identical devices in a Declaration. Its indexes continue from earlier
// groups with the same name.
type DeclaredGRES struct {
	Name  string   `json:"name"`
	Type  string   `json:"type,omitempty"`
	Count uint32   `json:"count,omitempty"` // 0 means len(Files)
	Files []string `json:"files,omitempty"` // one per device, or empty
}

// LoadDeclaration reads a Declaration from a JSON file. Unknown keys are errors.
func LoadDeclaration(path string) (*Declaration, error) {
	text, err := textfile.ReadFile(path, textfile.Limit)
	if err != nil {
		return nil, fmt.Errorf("read node declaration: %w", err)
	}
	d := new(Declaration)
	in := json.NewDecoder(bytes.NewReader(text))
	in.DisallowUnknownFields()
	if err := in.Decode(d); err != nil {
		return nil, fmt.Errorf("parse node declaration %s: %w", path, err)
	}
	return d, nil
}
