package noded

import (
	"maps"
	"os"
	"slices"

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
	switch {
	case os.Geteuid() == 0 && !n.canMount.Load():
		found = append(found, api.HostProblem{
			Check: hostcheck.CheckNamespaces,
			Text:  "jobs get no private directories, hosts file or host name, because the node daemon cannot create namespaces; they share /tmp and /dev/shm",
			Fix:   "Give it the capability SYS_ADMIN, and let its security profile permit mounts.",
		})
	case n.lacksNamespaces():
		found = append(found, api.HostProblem{
			Check: hostcheck.CheckNamespaces,
			Text:  "jobs share /tmp and /dev/shm, and what they leave there stays, because the node daemon is not root",
			Fix:   "Run it as root.",
		})
	case !n.cfg.SharesTmp:
		shared := n.scratch.Host.Shared
		for _, dir := range slices.Sorted(maps.Keys(shared)) {
			found = append(found, api.HostProblem{
				Check: hostcheck.CheckNamespaces,
				Text:  "jobs get no " + dir + " of their own by default, because " + shared[dir],
				Fix:   "Make it a local directory that holds nothing of Muster, and restart the node daemon.",
			})
		}
	}
	if err := n.snapshots.Check(); err != nil && n.canMount.Load() {
		found = append(found, api.HostProblem{
			Check: hostcheck.CheckNamespaces,
			Text:  "jobs with --snapshot avoid this node: " + err.Error(),
			Fix:   "Load the kernel module fuse, give a node in a container the device /dev/fuse, and restart the node daemon.",
		})
	}
	return found
}

// lacksNamespaces reports whether jobs share the node's temporary directories although they are not meant to.
func (n *Node) lacksNamespaces() bool { return !n.canMount.Load() && !n.cfg.SharesTmp }
