package opt

import (
	"slices"
	"testing"

	"muster/slurm/field"
)

func TestOwnOptions_AreDeclaredAsFields(t *testing.T) {
	stepOptions := []string{"auto-resume", "no-checkpoint-signal"} // not part of a job's request
	for o := range optionsFor(allPrograms) {
		// Only the user's own process can take a snapshot, so no update, REST request or Lua script can set one.
		if !o.Extension || o.Note == notePyxis || o.Note == snapshotNote || slices.Contains(stepOptions, o.Name) {
			continue
		}
		isComplete := func(f field.Field) bool {
			return f.Option.Name == o.Name && f.Option.Extension && f.Update != "" && f.REST != "" && f.Lua != ""
		}
		if !slices.ContainsFunc(field.All, isComplete) {
			t.Errorf("declare --%s in slurm/field/table.go, with its names in scontrol update, REST and Lua", o.Name)
		}
	}
}
