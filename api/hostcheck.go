package api

// MaxCheckedUsers is the maximum length of HostCheck.Users.
const MaxCheckedUsers = 32

// HostCheck asks a daemon to check its host for installation mistakes.
type HostCheck struct {
	Users []string `wire:"1"` // names of the users whose IDs to report
	// Programs lists the configured programs that the host must have. The leader sets it.
	Programs []SiteProgram `wire:"2"`
	// Lua, if set, is the interpreter that the job submit script needs; "" stands for any.
	Lua *string `wire:"250"`
	// Controllers lists the controllers that the host must be able to reach. The leader sets it.
	Controllers []ControllerEndpoint `wire:"3"`
}

// ControllerEndpoint says where a controller listens.
type ControllerEndpoint struct {
	Name      string   `wire:"1"`
	Addresses []string `wire:"2"` // host:port; any will do
}

// SiteProgram is a program that cluster.toml names.
type SiteProgram struct {
	Key  string `wire:"1"` // such as "programs.prolog"
	Path string `wire:"2"`
	// Loss, if set, makes the program optional, and says what does not work without it.
	Loss string `wire:"3"`
}

// HostReports is one chunk of the response to MethodCheckHosts.
type HostReports struct {
	Hosts []HostReport `wire:"1"`
	// Unchecked counts the nodes that were skipped because time ran out, if IsOutOfTime is set, or else
	// because the caller is not an operator.
	Unchecked   uint32 `wire:"2"`
	IsOutOfTime bool   `wire:"3"`
}

// HostReport is the result of a HostCheck on one host.
type HostReport struct {
	Name         string `wire:"1"`
	IsController bool   `wire:"2"`
	Error        string `wire:"3"` // why the host could not be checked; the other results are then empty
	Version      string `wire:"4"` // of the daemon
	// StartMS and EndMS are the host's wall clock when the check started and ended, in Unix milliseconds.
	StartMS int64 `wire:"5"`
	EndMS   int64 `wire:"6"`
	// SkewMS is a lower bound on how far the host's clock is ahead of the leader's, or behind it if
	// negative.
	SkewMS   int64         `wire:"7"`
	Users    []HostUser    `wire:"8"` // parallel to HostCheck.Users
	Problems []HostProblem `wire:"9"`
	// Expiries lists the credentials that a controller knows to be due for renewal. Only operators get it.
	Expiries []Expiry `wire:"10"`
	// Unreachable names those of HostCheck.Controllers that accept no connection from the host.
	Unreachable []string `wire:"11"`
}

// HostUser is a user's entry in the name service of one host.
type HostUser struct {
	Exists bool   `wire:"1"`
	UID    uint32 `wire:"2"`
	GID    uint32 `wire:"3"`
}

// HostProblem is an installation mistake on a host.
type HostProblem struct {
	Check   string `wire:"1"` // name of the check that found it, such as "cgroups"
	IsError bool   `wire:"2"` // false for a warning
	Text    string `wire:"3"`
	Fix     string `wire:"4"`
}
