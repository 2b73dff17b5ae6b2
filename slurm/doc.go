// Package slurm parses and formats values in Slurm's syntax: times, time limits, sizes, node
// counts, job IDs, array indexes, dependencies, signals, CPU and memory bindings, and mail types.
// It also holds Slurm's error texts and the field names of scontrol update. Commands and the
// controller share it, and it performs no I/O.
//
// Parse functions accept what Slurm 26.05 accepts. Append and Format functions produce Slurm's
// exact output, because programs parse it.
//
// The subpackages build on it:
//
//   - Requests: field, opt, sbatch, message and submitfilter.
//   - Output: env, format, dataparser and acctfilter.
//   - Slurm's own files: slurmconf, migrate, dumpfile and sacctfile.
package slurm
