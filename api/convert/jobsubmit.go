package convert

import (
	"slices"

	"muster/api"
	v1 "muster/api/v1"
)

// SubmittedJob converts the response to a submission. warnings are those about its options.
func SubmittedJob(reply *api.SubmitReply, warnings []string) v1.SubmittedJob {
	return v1.SubmittedJob{ID: reply.Jobs[0].String(), Warnings: allWarnings(reply, warnings)}
}

// JobEstimate is like SubmittedJob for a submission with TestOnly.
func JobEstimate(reply *api.SubmitReply, warnings []string) v1.JobEstimate {
	test := reply.Test
	return v1.JobEstimate{StartTime: Time(test.Start), Partition: test.Partition, Nodes: test.Nodes, Warnings: allWarnings(reply, warnings)}
}

func allWarnings(reply *api.SubmitReply, warnings []string) []string {
	return append([]string{}, slices.Concat(warnings, reply.Messages)...)
}
