package noded

import (
	"os"

	"golang.org/x/sys/unix"

	"muster/agent/hostcheck"
	"muster/api"
	"muster/internal/process"
)

// jobHostName returns the host name of the jobs' own UTS namespace, or "" if they have none.
func (cfg *Config) jobHostName() string {
	if !process.HasCapability(unix.CAP_SYS_ADMIN) {
		return ""
	}
	return cfg.HostName
}

// diagnoseIsolation reports what the node cannot keep jobs from doing, for muster doctor. It is safe for concurrent use.
func (n *Node) diagnoseIsolation() []api.HostProblem {
	var found []api.HostProblem
	if n.treeErr != nil {
		found = append(found, hostcheck.CgroupProblem(n.treeErr))
	}
	if n.machine.Inventory().HasOnlyQuota() {
		found = append(found, api.HostProblem{
			Check: hostcheck.CheckCgroups,
			Text:  "jobs share the node's CPU quota, and can use more of it than they were allocated",
			Fix:   "Give the container CPUs of its own, as with --cpuset-cpus or the kubelet's static CPU manager policy.",
		})
	}
	if os.Geteuid() == 0 && !process.HasCapability(unix.CAP_SYS_ADMIN) {
		found = append(found, api.HostProblem{
			Check: hostcheck.CheckNamespaces,
			Text:  "jobs get no private directories, hosts file or host name, because the node daemon cannot create namespaces",
			Fix:   "Give it the capability SYS_ADMIN.",
		})
	}
	return found
}
