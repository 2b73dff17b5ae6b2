package api

import "muster/internal/wire"

// World describes where the processes of an MPI program run.
type World struct {
	Name  string // JOB.STEP of the first step
	Nodes []WorldNode
	// Secret is known only to the program's user and nodes. See StepReply.Secret.
	Secret string
}

// WorldNode is one node's share of a World. A node appears once for each step component that runs
// on it.
type WorldNode struct {
	Name      string
	Ranks     []uint32
	Component uint32 // index of the heterogeneous step component, from 0
}

// Code implements wire.Message.
func (p *World) Code(w *wire.Coder) {
	w.String(1, &p.Name)
	wire.Slice(w, 2, &p.Nodes)
	w.String(3, &p.Secret)
}

// Code implements wire.Message.
func (n *WorldNode) Code(w *wire.Coder) {
	w.String(1, &n.Name)
	wire.Ints(w, 2, &n.Ranks)
	wire.Uint(w, 3, &n.Component)
}

// Fence is a message of a collective key-value exchange among the nodes of an MPI program. Each
// node sends its pairs to srun. Once all participants of the named fence have arrived, srun sends
// the combined pairs to every node.
type Fence struct {
	Pairs []string // alternating keys and values
	Name  string
	Nodes uint32 // number of participating nodes; 0 for all
	// The participants' indexes in World; empty for all, or for the sender alone.
	Participants []uint32
	Abort        string // if set, this is a request to abort the program, with the reason
	More         bool   // srun's response continues in another message

	// Seq numbers srun's responses, starting at 1. Ack is the Seq of the last response that a node
	// has received. srun retains a response until all nodes have acknowledged it, and resends it
	// after a lost connection.
	Seq uint64
	Ack uint64
}

// Code implements wire.Message.
func (m *Fence) Code(w *wire.Coder) {
	wire.Texts(w, 1, &m.Pairs)
	w.String(2, &m.Name)
	wire.Uint(w, 3, &m.Nodes)
	w.String(4, &m.Abort)
	w.Bool(5, &m.More)
	wire.Ints(w, 6, &m.Participants)
	w.Uint64(7, &m.Seq)
	w.Uint64(8, &m.Ack)
}

// PMIxStart is the first message from noded to the muster-pmix helper. It is followed by Fence
// messages with the other nodes' data, and by an empty FrameEnd once the tasks have exited.
type PMIxStart struct {
	World     World
	NodeIndex uint32 // this node's index in World
	Dir       string // directory for the local processes' files; noded removes it
}

// Code implements wire.Message.
func (s *PMIxStart) Code(w *wire.Coder) {
	wire.Struct(w, 1, &s.World)
	wire.Uint(w, 2, &s.NodeIndex)
	w.String(3, &s.Dir)
}

// PMIxReady is the response to PMIxStart. It is followed by this node's Fence messages.
type PMIxReady struct {
	Tasks []PMIxTask // in the order of World
	Error string     // if set, the reason why the server failed to start
}

// Code implements wire.Message.
func (r *PMIxReady) Code(w *wire.Coder) {
	wire.Slice(w, 1, &r.Tasks)
	w.String(2, &r.Error)
}

// PMIxTask holds the environment variables that a task needs to find its PMIx server.
type PMIxTask struct{ Env []string }

// Code implements wire.Message.
func (t *PMIxTask) Code(w *wire.Coder) { wire.Texts(w, 1, &t.Env) }
