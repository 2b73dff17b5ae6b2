package launcher

import (
	"strings"
	"testing"
)

// srun inherits --export=NONE from sbatch, and its tasks then have no PATH.
func TestDescribeMissing_SuggestsExportOnlyWithoutPath(t *testing.T) {
	for env, want := range map[string]bool{"HOME=/\x00": true, "HOME=/\x00PATH=/bin\x00": false} {
		if got := describeMissing("bash", []byte(env)); strings.Contains(got, "--export=ALL") != want {
			t.Errorf("environment %q: got %q", env, got)
		}
	}
}
