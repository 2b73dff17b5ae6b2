package gateway

import (
	"slices"
	"time"

	"muster/api"
)

// isDueForRenewal reports whether a route has a valid key with that hash, which a use would renew.
func isDueForRenewal(route *api.Route, hash [32]byte, now time.Time) bool {
	return slices.ContainsFunc(route.Keys, func(k api.RouteKey) bool {
		return k.Hash == hash && k.RenewFrom != 0 && !now.Before(k.RenewFrom.Std()) && now.Before(k.Expires.Std())
	})
}

// noteUse records that a key has been admitted to a route.
func (t *table) noteUse(route *api.Route, hash [32]byte, now time.Time) {
	if isDueForRenewal(route, hash, now) {
		t.mu.Lock()
		defer t.mu.Unlock()
		t.usedKeys[api.UsedKey{Label: route.Label, Hash: hash}] = true
	}
}

// keysToRenew returns used keys whose renewal has not arrived yet. Repeating them makes up for a lost report or leader.
func (t *table) keysToRenew(now time.Time) (keys []api.UsedKey) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for key := range t.usedKeys {
		if r := t.routes[key.Label]; r == nil || !isDueForRenewal(r.spec, key.Hash, now) {
			delete(t.usedKeys, key)
		} else if len(keys) < api.MaxUsedKeys {
			keys = append(keys, key)
		}
	}
	return keys
}
