package dispatch

import (
	"muster/gres"
	"muster/state"
)

// declaredDevices are those of a node as the cluster file has them; its record mixes them with what it found.
func declaredDevices(snap *state.Snapshot, name string) []gres.Device {
	n := snap.NodeNamed(name)
	if n == nil || n.Gres.Found || len(n.Gres.Devices) == 0 {
		return nil
	}
	nodes := snap.Cluster().Nodes
	for i := range nodes { // ids mostly follow the file, so the search begins there
		if d := &nodes[(int(n.ID)-1+i)%len(nodes)]; d.Name == name {
			return d.Gres.Devices
		}
	}
	return nil
}
