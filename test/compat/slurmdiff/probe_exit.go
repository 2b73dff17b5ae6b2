package slurmdiff

import "fmt"

// exitSuite compares how the end of a task shows in the exit code of srun and in the job's record.
//
// Verifies: sbatch option wrap parsable
func exitSuite() probeSuite {
	s := probeSuite{name: "exit", workers: 4}
	for _, command := range []string{"true", "exit 3", "exit 255", "kill -KILL $$"} {
		script := fmt.Sprintf(`
job=$(submit --wrap %s)
await_end $job
job_fields $job JobState ExitCode DerivedExitCode
`, shellQuote("srun sh -c "+shellQuote(command)))
		s.probes = append(s.probes, newProbe(s.name, command, script))
	}
	return s
}
