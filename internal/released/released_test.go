package released

import (
	"testing"

	"muster/internal/version"
)

func TestCheckOpen_RefusesEveryEarlierVersion(t *testing.T) {
	for v := version.Oldest; v < version.Newest; v++ {
		if CheckOpen("../..", v) == nil {
			t.Errorf("cluster version %d can be frozen again", v)
		}
	}
	if err := CheckOpen("../..", version.Newest+1); err != nil {
		t.Error(err)
	}
}
