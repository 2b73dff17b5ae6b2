package hostilenode

import (
	"os"
	"os/exec"
	"testing"

	"muster/test/framework/cluster"
)

// A node can submit and change the jobs of its users.
func TestJobRecord_HasNoEffectOnTheCallersHost(t *testing.T) {
	dir := t.TempDir()
	check(t, os.WriteFile(dir+"/prolog", []byte("#!/bin/sh\necho \"[$OF_JOB] $SLURM_JOB_NODELIST\" >"+dir+"/seen\n"), 0o755))
	check(t, os.WriteFile(dir+"/cluster.toml", []byte(`name = "test"
[programs]
srun_prolog = "`+dir+`/prolog"
[[node]]
names = "n1"
cpus = 4
memory = 4000
[[partition]]
name = "debug"
nodes = "n1"
default = true
`), 0o644))
	c := cluster.Up(t, "--controllers", "1", "--conf", dir+"/cluster.toml")
	for _, tt := range []struct{ name, script, want string }{
		{"name", `srun -Q --hold -J mine -o %x.txt true &
until id=$(squeue -h -n mine -o %i | grep .); do sleep 0.1; done
scontrol update job=$id name=other; scontrol release $id; wait; ls *.txt`, "mine.txt\n"},
		{"environment", `mkfifo up; id=$(OF_JOB=value sbatch --parsable --wrap 'echo >up; sleep 300'); read _ <up
muster ssh $id 'echo $OF_JOB'; cat seen`, "value\n[] n1\n"},
	} {
		cmd := exec.Command("timeout", "60", "sh", "-ec", tt.script)
		cmd.Dir = dir
		cmd.Env = append(c.Env(), "SHELL=/bin/sh")
		if out, err := cmd.CombinedOutput(); err != nil || string(out) != tt.want {
			t.Errorf("%s: got %q, %v; want %q", tt.name, out, err, tt.want)
		}
	}
}
