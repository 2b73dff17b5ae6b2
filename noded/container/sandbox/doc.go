// Package sandbox builds pyxis-style containers without privileges, and moves tasks into them.
//
// A container is a user namespace and a mount namespace whose root is an overlay on an image. It shares
// process IDs, cgroups and, by default, the network with the host. Each step has a monitor process on
// each node, which builds the container, holds its cache entries, and passes its namespaces to the tasks
// over a Unix socket:
//
//	Start ──spawns──► Monitor ◄──socket── Enter ──exec──► nsenter ──exec──► Exec ──exec──► program
//	                     ▲
//	                     └──socket── Stop
//
// A task keeps its PID through all three execs. It goes through nsenter(1) because the kernel lets only a
// single-threaded process join a user namespace, and a Go program always has several threads.
//
// Everything here runs as the job's user, so nothing in this package is a security boundary.
package sandbox

// Subcommands of muster-user-helper that only this package invokes.
const (
	MonitorCommand   = "monitor"    // runs Monitor
	ExecCommand      = "exec"       // runs Exec
	ReportEnvCommand = "report-env" // runs ReportEnv
	SaveCommand      = "save"       // runs Save
)

// runtimeDir holds Muster's own files inside a container. It is the parent of container.BinDir.
const runtimeDir = "/.muster"
