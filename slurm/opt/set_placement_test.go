package opt

import (
	"errors"
	"os"
	"strings"
	"testing"
)

func TestEmptyNodeListIsRejected(t *testing.T) {
	const noNodes = "Requested node configuration is not available"
	for _, c := range []struct {
		program  Program
		inJob    bool
		args     string
		variable string // set to the empty string
		want     string // "" if the options are accepted
	}{
		{program: Srun, inJob: true, args: "--nodes=1 --ntasks=1 --nodelist=", want: "Hostlist is empty!"},
		{program: Srun, inJob: true, args: "--nodelist=,", want: "Hostlist is empty!"},
		{program: Srun, inJob: true, args: "--nodelist= --exclude="},
		{program: Srun, inJob: true, args: "--exclude="},
		{program: Srun, args: "--nodes=1 --nodelist=", want: noNodes},
		{program: Srun, args: "--ntasks=1 --nodelist=", want: "Node count specification invalid"},
		{program: Sbatch, args: "--ntasks=1 --nodelist=", want: noNodes},
		{program: Salloc, inJob: true, args: "--nodes=1 --nodelist=", want: noNodes},
		{program: Srun, variable: "SLURM_HOSTFILE", want: "Failure getting NodeNames from hostfile"},
	} {
		o := NewOptions(&Input{Program: c.program, InJob: c.inJob, ReadFile: os.ReadFile})
		given, _, err := Getopt(strings.Fields(c.args), Flags(c.program), true)
		if err != nil {
			t.Fatal(err)
		}
		lookup := func(name string) (string, bool) { return "", name == c.variable }
		if err := errors.Join(o.ApplyEnvironment(lookup), o.Apply(given, FromCommandLine)); err != nil {
			t.Fatal(err)
		}
		err = o.Finish()
		e, isRejected := errors.AsType[*Error](err)
		if c.want == "" && err != nil || c.want != "" && !(isRejected && e.Code == 1 && strings.Contains(e.Text, c.want)) {
			t.Errorf("%+v: got %v", c, err)
		}
	}
}
