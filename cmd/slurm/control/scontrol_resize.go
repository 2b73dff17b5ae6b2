package control

import (
	"fmt"
	"strings"

	"muster/api"
	"muster/cmd/slurm/cli"
	"muster/cmd/slurm/steps"
	"muster/internal/sharedpath"
	"muster/internal/strerror"
	"muster/slurm"
)

// resizedJobs returns the JobId value of an update and whether the update changes the job's nodes.
func resizedJobs(pairs []api.Pair) (jobs string, resized bool) {
	for _, p := range pairs {
		switch p.Name {
		case "JobId":
			jobs = p.Value
		case "NumNodes", "ReqNodeList":
			resized = true
		}
	}
	return jobs, resized
}

// writeResizeScripts writes an sh and a csh script to the working directory that update a shell's
// Slurm variables after a running job was resized. See NumNodes in scontrol(1). It does nothing
// outside a job.
func writeResizeScripts(in *cli.Invocation, id string) int {
	if _, inJob := in.Getenv("SLURM_JOB_ID"); !inJob {
		return 0
	}
	refs, err := slurm.ParseJobRefs(id)
	if err != nil || len(refs) != 1 {
		return 0
	}
	client, err := in.Connect()
	if err != nil {
		return in.ReportRPCError("slurm_allocation_lookup", err)
	}
	defer client.Close()
	r, err := (&steps.StepCommand{In: in, Client: client}).LookupAllocationByRef(refs[0])
	if err != nil || !r.State.IsActive() {
		return 0 // a pending job has no variables yet
	}
	a := &steps.Allocation{ID: r.ID, Record: r, Components: []*api.JobRecord{r}}
	environ, err := a.Environment(nil)
	if err != nil {
		in.Errorf("%v", err)
		return 1
	}
	current := map[string]string{}
	for _, e := range environ {
		name, value, _ := strings.Cut(e, "=")
		current[name] = value
	}
	var sh, csh strings.Builder
	for _, name := range []string{"SLURM_NODELIST", "SLURM_JOB_NODELIST", "SLURM_NNODES", "SLURM_JOB_NUM_NODES", "SLURM_JOB_CPUS_PER_NODE"} {
		if _, has := in.Getenv(name); has {
			fmt.Fprintf(&sh, "export %s=%q\n", name, current[name])
			fmt.Fprintf(&csh, "setenv %s %q\n", name, current[name])
		}
	}
	if _, has := in.Getenv("SLURM_TASKS_PER_NODE"); has {
		for _, name := range []string{"SLURM_NPROCS", "SLURM_NTASKS", "SLURM_TASKS_PER_NODE"} {
			fmt.Fprintf(&sh, "unset %s\n", name)
			fmt.Fprintf(&csh, "unsetenv %s\n", name)
		}
	}
	name := fmt.Sprintf("slurm_job_%d_resize", r.ID)
	for suffix, text := range map[string]string{".sh": sh.String(), ".csh": csh.String()} {
		if err := sharedpath.WriteFile(name+suffix, []byte(text), 0o700); err != nil {
			fmt.Fprintf(in.Stderr, "Could not create file %s: %s\n", name+suffix, strerror.Text(err))
			return 1
		}
	}
	fmt.Fprintf(in.Stdout, "To reset Slurm environment variables, execute\n  For bash or sh shells:  . ./%s.sh\n  For csh shells:         source ./%s.csh\n", name, name)
	return 0
}
