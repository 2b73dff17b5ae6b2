package slurmrest

// writeOperations returns the operations that change the cluster.
func writeOperations() []operation { return nil }
