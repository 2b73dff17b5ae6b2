package health

import (
	"slices"
	"strings"
)

// Builtin is one check of the test that muster health test runs without any configuration. It verifies that Muster works on
// a node. Unlike the result of a site's test, its result is not recorded and raises no condition.
type Builtin string

// BuiltinGroup selects all built-in checks, whose names it begins.
const BuiltinGroup = "builtin"

// BuiltinUser runs the built-in checks for root. Its jobs get the groups that own the device files, as the real users have.
const BuiltinUser = "nobody"

// The built-in checks.
const (
	BuiltinHealth    Builtin = "builtin.health"    // the node and its devices are in service; it runs no job
	BuiltinCPUs      Builtin = "builtin.cpus"      // a job cannot leave its core
	BuiltinIsolation Builtin = "builtin.isolation" // a job without GPUs opens none
	BuiltinGPUs      Builtin = "builtin.gpus"      // a task with one GPU opens only that, for each GPU
	BuiltinDriver    Builtin = "builtin.driver"    // there, the vendor's libraries start and see exactly that GPU
	BuiltinContainer Builtin = "builtin.container"
	BuiltinPMIx      Builtin = "builtin.pmix"
	BuiltinNetwork   Builtin = "builtin.network" // two nodes start steps on each other, and resolve their names
	BuiltinDCGM      Builtin = "builtin.dcgm"
	BuiltinNCCL      Builtin = "builtin.nccl"
)

// Builtins lists the checks in the order in which they run, with those that wait for an empty node last. It is read-only.
var Builtins = []Builtin{
	BuiltinHealth, BuiltinCPUs, BuiltinIsolation, BuiltinContainer, BuiltinPMIx, BuiltinNetwork, BuiltinGPUs, BuiltinDriver, BuiltinDCGM, BuiltinNCCL,
}

// BuiltinCommand is the subcommand of muster-user-helper that runs a check in its job. Its arguments are the check's name and a
// BuiltinNode in JSON.
const BuiltinCommand = "selftest"

// BuiltinNode is what the controller believes of a node, with which a check compares what it finds.
type BuiltinNode struct {
	CPUs, ThreadsPerCore int
	GPUs                 []BuiltinGPU
}

// BuiltinGPU is a GPU, a MIG slice or another accelerator. File and UUID may be empty.
type BuiltinGPU struct{ GRES, Type, File, UUID string }

// UsesGPUs reports whether the check's job takes the whole node. The others take one core.
func (b Builtin) UsesGPUs() bool {
	return b == BuiltinGPUs || b == BuiltinDriver || b == BuiltinDCGM || b == BuiltinNCCL
}

// IsBuiltinName reports whether a name is reserved for the built-in checks.
func IsBuiltinName(name string) bool { return strings.HasPrefix(name+".", BuiltinGroup+".") }

// BuiltinTest returns the named check as a test that runs as the given user, or nil if there is no such check.
func BuiltinTest(name, user string) *Test {
	if !slices.Contains(Builtins, Builtin(name)) {
		return nil
	}
	return &Test{Name: name, Pair: Builtin(name) == BuiltinNetwork, Limit: 10, User: user, Program: []string{"muster-user-helper", BuiltinCommand, name}}
}
