package conf

import (
	"reflect"
	"strings"
	"testing"

	"muster/health"
)

const healthChecksBase = minimalConfig + "[health.checks]\n"

func TestHealthChecks_Values(t *testing.T) {
	for name, tt := range map[string]struct {
		keys string
		want health.CheckConfig
	}{
		"defaults": {"", health.DefaultCheckConfig()},
		"all keys": {`disable = ["leftover"]
ignore_devices = ["mlx5_2/*"]
mount_timeout = "30s"
min_free_space = "1G"
min_pcie_width = 16
max_errors_per_minute = 5
max_clock_offset = "1s"
sample_interval = "250ms"
`, health.CheckConfig{
			Disabled: []health.Check{health.CheckLeftover}, IgnoredDevices: []string{"mlx5_2/*"},
			MountTimeoutMS: 30000, MinFreeMB: 1024, MinPCIeWidth: 16, MaxErrorsPerMinute: 5, MaxClockOffsetMS: 1000, SampleIntervalMS: 250,
		}},
	} {
		t.Run(name, func(t *testing.T) {
			f, err := Parse("cluster.toml", []byte(healthChecksBase+tt.keys))
			if err != nil {
				t.Fatal(err)
			}
			if got := f.Cluster.Health.Node.Checks; !reflect.DeepEqual(got, tt.want) {
				t.Errorf("got %+v, want %+v", got, tt.want)
			}
		})
	}
}

func TestHealthChecks_RejectsInvalidValues(t *testing.T) {
	for _, line := range []string{
		`disable = ["thermals"]`,
		`disable = ["test"]`,
		`ignore_devices = ["gpu["]`,
		`mount_timeout = 5`,
		`min_pcie_width = 64`,
		`max_errors_per_minute = 0`,
	} {
		key, _, _ := strings.Cut(line, " ")
		_, err := Parse("cluster.toml", []byte(healthChecksBase+line))
		if err == nil || !strings.Contains(err.Error(), "cluster.toml:6") || !strings.Contains(err.Error(), key) {
			t.Errorf("%s: got error %v, want one with the line and the key", line, err)
		}
	}
}
