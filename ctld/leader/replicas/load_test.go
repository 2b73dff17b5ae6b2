package replicas

import (
	"fmt"
	"testing"
	"time"

	"muster/api"
	"muster/internal/version"
	"muster/state"
)

func TestKeys_UseRenewsThem(t *testing.T) {
	const day = 24 * time.Hour
	w := newWorld(t, 0, 0)
	w.MustApply(t, &state.RaiseVersion{To: version.Newest})
	report := &api.LoadReport{Gateway: "g"}
	for i, name := range []string{"used", "fixed", "idle"} {
		key := &state.ServiceKey{Name: name, Hash: state.SecretHash{byte(i + 1)}, Expires: w.Time.Add(state.KeyLifetime), IsRenewable: name != "fixed"}
		w.change(state.ChangeService{AddKey: key})
		if name != "idle" {
			report.UsedKeys = append(report.UsedKeys, api.UsedKey{Label: w.service().Label(), Hash: key.Hash})
		}
	}
	expect := func(after time.Duration, want string) {
		t.Helper()
		w.Time = w.Time.Add(after)
		w.MustApply(t, &state.Tick{})
		if err := w.gateways.Record(report, w.Time); err != nil {
			t.Fatal(err)
		}
		renewed := w.gateways.load(w.since, w.Time).keysToRenew(w.Snapshot(), w.service(), w.Time)
		w.MustApply(t, &state.UpdateReplicas{Service: 1, Version: w.service().Version, RenewKeys: renewed})
		w.change(state.ChangeService{}) // drops the keys that are no longer listed
		snap, v := w.Snapshot(), w.service()
		if got := fmt.Sprintf("renewed %v, %d valid, %d listed", renewed, len(snap.ValidKeys(v)), len(snap.ListedKeys(v))); got != want {
			t.Errorf("after another %s: got %q, want %q", after, got, want)
		}
	}
	expect(time.Hour, "renewed [], 3 valid, 3 listed")
	expect(300*day, "renewed [used], 3 valid, 3 listed")
	expect(time.Hour, "renewed [], 3 valid, 3 listed")
	expect(70*day, "renewed [used], 1 valid, 3 listed")
	w.change(state.ChangeService{AddKey: &state.ServiceKey{Name: "fixed", Hash: state.SecretHash{9}, Expires: w.Time.Add(40 * day)}})
	expect(30*day, "renewed [used], 2 valid, 2 listed")
	expect(367*day, "renewed [], 0 valid, 1 listed")
}
