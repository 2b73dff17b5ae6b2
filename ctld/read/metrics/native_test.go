package metrics

import (
	"maps"
	"testing"

	"muster/ctld/read/readmodel"
	"muster/state"
)

// gaugeValues returns the value of each family that has a series.
func gaugeValues(f *families) map[string]float64 {
	values := map[string]float64{}
	for _, family := range f.list {
		for _, m := range family.Metric {
			values[family.GetName()] = m.GetGauge().GetValue()
		}
	}
	return values
}

func TestGPUs_ReservedAreNotUnavailable(t *testing.T) {
	var f families
	collectGPUs(&f, readmodel.GPUCounts{Total: 64, Allocated: 45, Unavailable: 19, Reserved: 11})
	if got := gaugeValues(&f); got["muster_gpus_unavailable"] != 8 || got["muster_gpus_reserved"] != 11 {
		t.Errorf("got %v, want 8 unavailable and 11 reserved", got)
	}
}

func TestBackupAge_IsAbsentUntilBackupsAreRecorded(t *testing.T) {
	for backups, want := range map[state.Backups]map[string]float64{
		{}:                           {},
		{Since: 1000, IsTaken: true}: {"muster_backup_age_seconds": 60},
	} {
		var f families
		collectBackups(&f, backups, 61_000)
		if got := gaugeValues(&f); !maps.Equal(got, want) {
			t.Errorf("%+v: got %v, want %v", backups, got, want)
		}
	}
}
