// Package opt parses the options of sbatch, salloc and srun the way Slurm does, whether they come
// from the command line, from environment variables or from #SBATCH directives.
//
// A single table of Option values defines the getopt grammar, the input environment variables,
// the --help text and the compatibility page. A command uses it in three stages:
//
//  1. Getopt and ReadDirectives split arguments and script directives into ParsedFlag values.
//     The other Slurm commands use Getopt too, with Flag lists of their own.
//  2. Options.Apply and Options.ApplyEnvironment call each option's setter, which validates the
//     value and stores it in an Options, usually in its job.Request.
//  3. Options.Finish validates the options against each other and derives missing counts.
//
// Errors carry Slurm's exact wording and exit codes, because scripts parse them.
//
// # Adding an option
//
//  1. Add an entry to the table file for its topic, using the constructors in table.go:
//     table_size.go (nodes, tasks, CPUs, memory), table_gres.go (GPUs, other GRES, licenses),
//     table_placement.go (partitions, node selection), table_lifecycle.go (accounting, timing,
//     dependencies), table_io.go (files, environment, command behavior) or table_step.go
//     (options that only srun or salloc has).
//  2. Use stringSetter or uint16Setter for a plain value. Otherwise write a setter in one of the
//     set_*.go files. A value that the controller needs requires a field in job.Request.
//  3. Put checks that involve other options in validate.go or validate_gres.go.
//  4. If jobs should see the option in a SLURM_* variable, add that in package env.
//  5. Update the option count in TestOptionTable and regenerate the compatibility page; see
//     TestCompatibility in cmd/muster-cmds.
package opt
