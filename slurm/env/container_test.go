package env

import (
	"slices"
	"strings"
	"testing"

	"muster/job"
	"muster/slurm"
	"muster/slurm/opt"
)

// Verifies: sbatch output SLURM_CONTAINER
// Verifies: salloc output SLURM_CONTAINER
// Verifies: srun output SLURM_CONTAINER
func TestContainerVariables(t *testing.T) {
	variable := func(c *job.Container) string { return slurm.ContainerVariable + "=" + opt.EncodeContainer(c) }
	saved := &job.Container{Image: "a", Name: "n", NameMode: job.NameCreate, Save: "/s"}
	for _, tc := range []struct {
		container         *job.Container
		inside, allocated string
	}{
		{nil, "", ""},
		{&job.Container{Bundle: "/b"}, "SLURM_CONTAINER=/b", "SLURM_CONTAINER=/b"},
		{saved, variable(&job.Container{Image: "a", Name: "n"}), variable(saved)},
	} {
		stale := []string{"SLURM_CONTAINER=/old", variable(&job.Container{Image: "old"})}
		j := &Job{Request: &job.Request{Container: tc.container}}
		check := func(name string, environ []string, want string) {
			environ = slices.DeleteFunc(environ, func(entry string) bool { return !strings.Contains(entry, "_CONTAINER=") })
			if got := strings.Join(environ, " "); got != want {
				t.Errorf("%s with %+v: got %q, want %q", name, tc.container, got, want)
			}
		}
		check("script", ForBatchScript(j, stale), tc.inside)
		check("step", WithContainer(stale, tc.container), tc.inside)
		check("allocation", ForAllocation(j, stale), tc.allocated)
	}
}
