package api

// World describes where the processes of an MPI program run.
type World struct {
	Name  string      `wire:"1"` // JOB.STEP of the first step
	Nodes []WorldNode `wire:"2"`
	// Secret is known only to the program's user and nodes. See StepReply.Secret.
	Secret string `wire:"3"`
}

// WorldNode is one node's share of a World. A node appears once for each step component that runs
// on it.
type WorldNode struct {
	Name      string   `wire:"1"`
	Ranks     []uint32 `wire:"2"`
	Component uint32   `wire:"3"` // index of the heterogeneous step component, from 0
}

// Fence is a message of a collective key-value exchange among the nodes of an MPI program. Each
// node sends its pairs to srun. Once all participants of the named fence have arrived, srun sends
// the combined pairs to the recipients.
type Fence struct {
	Pairs []string `wire:"1"` // alternating keys and values
	Name  string   `wire:"2"`
	Nodes uint32   `wire:"3"` // number of participating nodes; 0 for all
	// Recipients holds indexes into World, and is empty for all nodes. Any other participant gets a response
	// without pairs.
	Recipients []uint32 `wire:"6"`
	Abort      string   `wire:"4"` // if set, this is a request to abort the program, with the reason
	More       bool     `wire:"5"` // srun's response continues in another message

	// Seq numbers srun's responses to a node, starting at 1. Ack is the Seq of the last one that the node
	// has received. srun retains a response until the node has acknowledged it, and resends it
	// after a lost connection.
	Seq uint64 `wire:"7"`
	Ack uint64 `wire:"8"`

	// Client names the process that has asked for Abort. Without Abort, this is only a report about that process.
	Client *PMIClient `wire:"9"`
}

// PMIClient reports that a process has initialized or finalized PMI. Reports are repeated, in order, after a
// restart of noded.
type PMIClient struct {
	Rank      uint32 `wire:"1"` // in the World
	Finalized bool   `wire:"2"`
}

// PMIxStart is the first message from noded to the muster-pmix helper. It is followed by Fence
// messages with the other nodes' data, and by an empty FrameEnd once the tasks have exited.
type PMIxStart struct {
	World     World  `wire:"1"`
	NodeIndex uint32 `wire:"2"` // this node's index in World
	Dir       string `wire:"3"` // directory for the local processes' files; noded removes it
}

// PMIxReady is the response to PMIxStart. It is followed by this node's Fence messages.
type PMIxReady struct {
	Tasks []PMIxTask `wire:"1"` // in the order of World
	Error string     `wire:"2"` // if set, the reason why the server failed to start
}

// PMIxTask holds the environment variables that a task needs to find its PMIx server.
type PMIxTask struct {
	Env []string `wire:"1"`
}
