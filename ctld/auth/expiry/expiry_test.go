package expiry

import (
	"slices"
	"testing"

	"muster/api"
	"muster/state"
)

func TestListTokens_OmitsThoseThatNobodyWillMiss(t *testing.T) {
	const day = 24 * 3600 * 1000
	got := listTokens([]state.JoinToken{
		{ID: 1, Expires: 90 * day},
		{ID: 2, Expires: 90 * day, Role: api.PortalRole},
		{ID: 3, Expires: 90 * day, Created: 83 * day},
		{ID: 4, Expires: 90 * day, MaxUses: 2, Used: 2},
		{ID: 5, Expires: 80 * day},
		{ID: 6, Expires: 88 * day},
	}, "c1", 89*day)
	want := []api.Expiry{
		{Kind: api.ExpiryJoinToken, Host: "c1", Token: 1, Validity: api.Validity{Until: 90 * day}},
		{Kind: api.ExpiryPortalToken, Host: "c1", Token: 2, Validity: api.Validity{Until: 90 * day}},
		{Kind: api.ExpiryJoinToken, Host: "c1", Token: 6, Validity: api.Validity{Until: 88 * day}},
	}
	if !slices.Equal(got, want) {
		t.Errorf("got %+v, want %+v", got, want)
	}
}
