package e2e

import (
	"fmt"
	"os"
	"testing"

	"muster/test/framework/cluster"
)

// TestSiteOption checks that an option defined in cluster.toml is accepted by sbatch, #SBATCH
// lines, srun and salloc, and reaches the job, its steps and the prolog.
func TestSiteOption(t *testing.T) {
	t.Parallel()
	s := &session{t: t, dir: t.TempDir()}
	if err := os.Chmod(s.dir, 0o777); err != nil {
		t.Fatal(err)
	}
	prolog := s.script("prolog", fmt.Sprintf("#!/bin/sh\necho \"$MUSTER_OPTION_IMAGE $MUSTER_OPTION_BIG_PAGES\" >%s/seen.$SLURM_JOB_ID\n", s.dir))
	s.Cluster = cluster.Up(t, "--conf", s.script("cluster.toml", fmt.Sprintf(
		"[programs]\nprolog = %q\n[[node]]\nnames = \"n1\"\ncpus = 4\nmemory = 4000\n"+
			"[[option]]\nname = \"image\"\nhelp = \"file system of the job\"\n[[option]]\nname = \"big-pages\"\nvalue = false\nhelp = \"large pages\"\n", prolog)))

	const show = `echo "$MUSTER_OPTION_IMAGE $MUSTER_OPTION_BIG_PAGES"`
	id := s.submit("--wait", "--image", "a b.sqsh", "--big-pages", "-o", "line", "--wrap", show+"; srun sh -c '"+show+"'; srun --image=other sh -c '"+show+"'")
	if got, want := s.read("line"), "a b.sqsh 1\na b.sqsh 1\nother 1\n"; got != want {
		t.Errorf("the job and its steps saw %q, want %q", got, want)
	}
	if got := s.read("seen." + id); got != "a b.sqsh 1\n" {
		t.Errorf("the prolog saw %q", got)
	}
	s.MustRun(s.dir, "sbatch", "--wait", "-o", "directive", s.script("job.sh", "#!/bin/sh\n#SBATCH --image=c.sqsh\n"+show+"\n"))
	if got := s.read("directive"); got != "c.sqsh \n" {
		t.Errorf("a job with a directive saw %q", got)
	}
	if out, _, code := s.runCommand("srun", "--image=d", "sh", "-c", show); out != "d \n" || code != 0 {
		t.Errorf("srun: %q, exit code %d", out, code)
	}
	if o := s.Run(t.Context(), s.dir, "", "salloc", "--image=e", "sh", "-c", show); o.Stdout != "e \n" {
		t.Errorf("salloc: %+v", o)
	}
	if o := s.Run(t.Context(), s.dir, "", "sbatch", "--imag=x", "--wrap", "true"); o.Code != 255 || o.Stderr != "sbatch: unrecognized option '--imag=x'\nTry \"sbatch --help\" for more information\nsbatch: did you mean --image?\n" {
		t.Errorf("unknown option: got %+v, want exit code 255 and the usage error", o)
	}
}
