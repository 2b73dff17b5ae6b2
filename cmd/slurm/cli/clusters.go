package cli

import (
	"fmt"
	"strings"

	"muster/api"
	"muster/slurm"
)

// ClusterSelection holds the clusters named by -M (--clusters) or SLURM_CLUSTERS. Muster has only
// one cluster, which is selected by its name or by "all".
type ClusterSelection struct {
	list string // comma-separated names; empty selects the local cluster
}

// Set stores the value of the --clusters option.
func (c *ClusterSelection) Set(list string) { c.list = list }

// SetFromEnv sets the selection from SLURM_CLUSTERS.
func (c *ClusterSelection) SetFromEnv(in *Invocation) {
	c.list = in.Env("SLURM_CLUSTERS")
}

// Check reports whether the selection includes the cluster named local. It prints an error for
// every other name, and a fatal message if it returns false.
func (c *ClusterSelection) Check(in *Invocation, local string) bool {
	found := c.list == ""
	for _, name := range SplitList(c.list) {
		if strings.EqualFold(name, "all") || strings.EqualFold(name, local) {
			found = true
		} else {
			in.Errorf("No cluster '%s' known by database.", name)
		}
	}
	if !found {
		in.Errorf("%s", slurm.TextCluster(c.list))
		fmt.Fprintf(in.Stderr, "%s: fatal: Could not get cluster information\n", in.Name)
	}
	return found
}

// PrintHeader prints the "CLUSTER: name" line that precedes a table when clusters were selected
// explicitly.
func (c *ClusterSelection) PrintHeader(in *Invocation, local string) {
	if c.list != "" {
		fmt.Fprintf(in.Stdout, "CLUSTER: %s\n", local)
	}
}

// Verify fetches the cluster's name and checks the selection against it, for commands that must
// know before they act. It returns the exit code, 0 if the selection is valid. No RPC is sent for
// an empty selection or "all".
func (c *ClusterSelection) Verify(in *Invocation) int {
	if c.list == "" || strings.EqualFold(c.list, "all") {
		return 0
	}
	var reply api.PingReply
	if code := FetchOrReport(in, "slurm_load_ctl_conf", api.MethodPing.At(api.ReadLinearizable), nil, &reply); code != 0 {
		return code
	}
	if !c.Check(in, reply.Cluster) {
		return 1
	}
	return 0
}

// VerifyClusters checks a --clusters value with ClusterSelection.Verify and returns the exit code.
func (in *Invocation) VerifyClusters(list string) int {
	var c ClusterSelection
	c.Set(list)
	return c.Verify(in)
}
