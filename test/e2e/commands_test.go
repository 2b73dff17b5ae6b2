package e2e

import (
	"regexp"
	"testing"

	"muster/test/framework/cluster"
)

// TestCommands_MatchSlurm checks the output and exit code of individual commands against those of
// Slurm 26.05. In the table, J stands for the ID of a started job and H for the ID of a held job.
//
// Verifies: srun option jobid overlap
// Verifies: sacct option flags
// Verifies: scontrol entity slurmd
func TestCommands_MatchSlurm(t *testing.T) {
	t.Parallel()
	s := &session{Cluster: cluster.Up(t, "--controllers", "1", "--nodes", "1", "--cpus", "4", "--mem", "4000"), t: t, dir: t.TempDir()}
	running := s.startGatedJob("job")
	held := s.submit("-H", "-n2", "--wrap", "true")
	s.MustRun(s.dir, "scontrol", "suspend", running)
	for _, c := range []struct {
		command        string
		code           int
		stdout, stderr string // regular expressions that must match the whole stream
	}{
		{"scancel -s USR1 J", 228, "", "scancel: error: Kill job error on job id J: Job can not be altered now, try again later\n"},
		{"squeue -h -j J -o '%t %Q'", 0, "S 0\n", ""},
		{"scontrol resume J; srun --jobid=J --overlap --pty sh -c 'test -t 0 || echo none' </dev/null", 0, "none\n",
			"srun: error: ioctl\\(TIOCGWINSZ\\): Inappropriate ioctl for device\nsrun: error: Not using a pseudo-terminal, disregarding --pty option\n"},
		{"SLURMD_NODENAME=n1 scontrol show slurmd", 0, "Active Steps             = J\nActual CPUs              = \\d+\n(.+ = .*\n)*Hostname                 = n1\n(.+ = .*\n)*", ""},
		{"sbcast -j H /etc/hostname here", 255, "", "sbcast: error: Slurm job H lookup error: Job is pending execution\n"},
		{"scontrol update job=H numcpus=3; squeue -h -j H -O NumCPUs:2,NumTasks:2", 0, "3 2 \n", ""},
		{"sacct -X -n -P -F SchedMain -o jobid", 0, "J\n", ""},
		{"sacct -u 99999", 1, "", "sacct: error: Invalid user id: 99999\n"},
		{"squeue -h -u 99999", 0, "", "squeue: error: Invalid user: 99999\n\n"},
		{"squeue -S nosuch", 1, "", "squeue: error: Invalid sort specification: s\n"},
		{"squeue -s x", 1, "", "squeue: error: Invalid job_step id: x\\.\\?\\?\n"},
		{"sprio -j x", 1, "", "sprio: error: Invalid job id: x\n"},
		{"scontrol takeover 9", 1, "", "takeover: invalid backup controller index \\(9\\)\n"},
	} {
		fill := func(text string) string {
			return regexp.MustCompile(`\bH\b`).ReplaceAllString(regexp.MustCompile(`\bJ\b`).ReplaceAllString(text, running), held)
		}
		stdout, stderr, code := s.runCommand("sh", "-c", fill(c.command))
		matches := func(pattern, text string) bool {
			return regexp.MustCompile("^" + fill(pattern) + "$").MatchString(text)
		}
		if code != c.code || !matches(c.stdout, stdout) || !matches(c.stderr, stderr) {
			t.Errorf("%s: exit code %d, %q, %q; want %d, %q, %q", fill(c.command), code, stdout, stderr, c.code, fill(c.stdout), fill(c.stderr))
		}
	}
	s.openGate("job")
}
