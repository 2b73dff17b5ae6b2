// Package history tests the job history of a development cluster: against a recording of Slurm, through the recipes of the
// documentation, and with readers that are slow or interrupted.
package history
