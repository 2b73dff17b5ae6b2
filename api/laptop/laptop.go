// Package laptop defines how the program on a user's own computer, cmd/muster-laptop, runs commands on a login host.
// It compiles for Linux, macOS and Windows.
//
// The laptop runs "ssh HOST muster serve-laptop", waits for the Greeting, and then speaks SSH over the standard input
// and output of that command, to share them among its commands. sshd has authenticated both sides, so this inner
// connection does not.
//
// A CommandChannel begins with messages (see Writer): a Request, and a Reply. If that has IsStale, both are repeated.
// The channel then carries the streams of the command, and the requests "window-change", "signal", "exit-status" and
// "exit-signal" of RFC 4254. The laptop opens each channel ahead of its use, so that a command takes one round trip.
package laptop

import "slices"

// Version is that of this protocol. Both sides must have the same. Raise it for any change that an older program would
// misunderstand. Unknown fields are errors, so that none is ignored.
const Version = 1

// ServeCommand is the subcommand of muster on the login host.
const ServeCommand = "serve-laptop"

// Greeting is the format of the server's first line, which follows whatever the user's profile has printed. It takes
// Version and the release.
const Greeting = "muster-laptop %d %s\n"

// The types of channels. A TunnelChannel has the Socket of a Tunnel as its extra data, and carries one connection.
const (
	CommandChannel = "command@muster"
	TunnelChannel  = "tunnel@muster"
)

// TunnelRequest is the channel request by which a command asks the laptop to listen. It holds a Tunnel. The laptop
// answers with a ListeningRequest, which holds a Listening.
const (
	TunnelRequest    = "tunnel@muster"
	ListeningRequest = "listening@muster"
)

// Tunnel leads from a port of the laptop's loopback addresses to a Unix socket on the login host.
type Tunnel struct {
	Socket       string
	Port         uint32 // 0 selects a free one
	IsPreference bool   // a free port will do if Port is taken
}

// Listening has the port of a Tunnel, or else why the laptop cannot listen.
type Listening struct {
	Port    uint32
	Problem string
}

// Request asks the login host to apply Send, if there is one, and then to run Args or serve Pull, if there is either.
type Request struct {
	Project    *Project `json:",omitzero"` // nil outside a project, where commands run in the home directory
	Send       *Send    `json:",omitzero"`
	Pull       []string `json:",omitzero"` // paths or patterns in the project; see Listed
	PullsEdits bool     `json:",omitzero"` // in place of Pull, the code that was edited on the cluster
	Args       []string `json:",omitzero"` // what follows "muster"
	Env        []string `json:",omitzero"` // added to the login environment
	Terminal   Terminal
}

// Terminal describes the standard streams on the laptop.
type Terminal struct {
	HasInput      bool // standard input is a terminal
	HasOutput     bool // so are both others
	Columns, Rows uint32
}

// Reply says what became of a Request.
type Reply struct {
	Problem string `json:",omitzero"` // why nothing was run

	// IsStale means that Send.Base is not the digest of the cluster's files, which are in Files. Nothing was done.
	IsStale bool     `json:",omitzero"`
	Files   Manifest `json:",omitzero"`

	// Edited has the files that were changed only on the cluster, and Conflicts those that the Send would overwrite.
	Edited    []string `json:",omitzero"`
	Conflicts []string `json:",omitzero"`
	IsApplied bool     `json:",omitzero"` // the Send has taken effect
	IsNewCopy bool     `json:",omitzero"` // nothing had been sent to Project.Dir before

	// Added has the code that was made on the cluster, which snapshots include. It answers a Send and PullsEdits.
	Added        []Listed `json:",omitzero"`
	AddedProblem string   `json:",omitzero"` // why Added is unknown

	Listing []Listed `json:",omitzero"`
	Skipped []string `json:",omitzero"` // what a Pull leaves out

	IsRunning   bool `json:",omitzero"` // the command has started
	WantsInput  bool `json:",omitzero"`
	HasTerminal bool `json:",omitzero"`
}

// SendsCode reports whether a command starts or reads the project's code, so that the changes must be sent first.
// hasCopy says whether the current folder has been sent before.
func SendsCode(args []string, hasCopy bool) bool {
	options := args[1:]
	isHelp := len(options) == 1 && slices.Contains([]string{"-h", "--help", "--usage", "-V", "--version"}, options[0])
	switch args[0] {
	case "sbatch", "srun", "salloc":
		return !isHelp
	case "diff", "rerun": // they use the folder of an earlier job
		return hasCopy && !isHelp
	case "open":
		return len(options) > 0 && !isHelp
	case "service":
		return len(options) > 0 && (options[0] == "create" || options[0] == "update")
	}
	return false
}

// OpensTunnel reports whether a command may send a TunnelRequest.
func OpensTunnel(args []string) bool { return args[0] == "open" || args[0] == "port-forward" }
