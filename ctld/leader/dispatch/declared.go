package dispatch

import (
	"muster/gres"
	"muster/state"
)

// declaredDevices returns a node's devices as declared in cluster.toml or a dynamic node's definition.
// The node's own record mixes these with the devices that it detected.
func declaredDevices(snap *state.Snapshot, name string) []gres.Device {
	n := snap.NodeByName(name)
	if n == nil || n.GRES.Detected || len(n.GRES.Devices) == 0 {
		return nil
	}
	if n.Dynamic != nil {
		return n.Dynamic.GRES.Devices
	}
	nodes := snap.Cluster().Nodes
	for i := range nodes { // IDs mostly follow file order, so start the search there
		if d := &nodes[(int(n.ID)-1+i)%len(nodes)]; d.Name == name {
			return d.GRES.Devices
		}
	}
	return nil
}
