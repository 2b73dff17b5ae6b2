package steps

import (
	"reflect"
	"testing"

	"muster/api"
)

func TestRestrictToCopy(t *testing.T) {
	for _, args := range [][]string{nil, {"id"}, {"/bin/sh", "-c", "id", api.CopyProgram}} {
		if _, err := restrictToCopy(&api.StepStart{Programs: []api.Program{{Args: args}}}); err == nil {
			t.Errorf("a hidden step may run %q", args)
		}
	}
	got, err := restrictToCopy(&api.StepStart{
		Programs: []api.Program{{Args: []string{api.CopyProgram, "to"}, Ranks: []uint32{7}}, {Args: []string{"id"}}},
		Env:      []byte("LD_PRELOAD=mine.so\x00"), MPI: "pmix", TaskProlog: "mine", Dir: "/work",
	})
	want := &api.StepStart{
		Programs: []api.Program{{Args: []string{"/bin/sh", "-c", copyScript, api.CopyProgram, "to"}}},
		Env:      []byte(copyEnvironment), Dir: "/work",
	}
	if err != nil || !reflect.DeepEqual(got, want) {
		t.Errorf("got %+v, %v; want %+v", got, err, want)
	}
}
