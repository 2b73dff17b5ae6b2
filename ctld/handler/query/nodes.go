package query

import (
	"context"

	"muster/api"
	"muster/ctld/read/readmodel"
	"muster/ctld/service"
	"muster/internal/setof"
)

// chunkNodes is the number of node records per response chunk.
const chunkNodes = 512

// listNodes serves sinfo and scontrol show node.
func listNodes(ctx context.Context, core service.Core, r *service.Request, q *api.NodeQuery, send func(*api.NodeList) error) error {
	snap := core.Snapshot()
	r.Index = snap.Index()
	ownNode := snap.NodeByName(r.Caller.RootOf)
	hidesNodes := r.IsPrivate(snap, "nodes")
	if hidesNodes && ownNode == nil {
		return errPrivate()
	}
	n := readmodel.NewNodes(core, snap)
	for res := range snap.Reservations() {
		n.HiddenReservations[res.Name] = r.HidesReservation(snap, res.Name)
	}
	var frag *readmodel.Fragmentation
	if q.WithFrag {
		frag = readmodel.NewFragmentation(snap, core)
	}
	list := api.NodeList{Now: core.Now(), Cluster: snap.Cluster().Name}
	for p := range snap.Partitions() {
		isOwn := ownNode != nil && n.InPartition(ownNode, p.Name)
		if r.IsPrivate(snap, "partitions") && !isOwn {
			continue
		}
		list.Partitions = append(list.Partitions, n.Partition(p, true))
	}
	names := setof.List(q.Names)
	for node := range snap.Nodes() {
		if !setof.EmptyOrContains(names, node.Name) || hidesNodes && node.ID != ownNode.ID {
			continue
		}
		if len(list.Nodes) == chunkNodes {
			if err := send(&list); err != nil {
				return err
			}
			list = api.NodeList{}
			if err := ctx.Err(); err != nil {
				return err
			}
		}
		record := n.Record(node)
		if record.Flags&api.NodePoweringUp != 0 {
			record.Flags |= api.NodeNoResponse // as in Slurm; Muster's own displays do not count it as a fault
		}
		if q.WithAddresses {
			record.Addresses = node.Address
			record.Clones = node.ActiveClones(core.Now())
		}
		if frag != nil {
			a, b := frag.ForNode(node)
			record.FragGPU = uint64(a)
			record.FreeGPU = uint64(b)
		}
		list.Nodes = append(list.Nodes, record)
	}
	return send(&list)
}
