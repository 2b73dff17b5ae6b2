package main

import (
	"errors"
	"slices"
	"testing"

	"muster/internal/nss"
)

func TestWithUser_AddsOnlyThatUser(t *testing.T) {
	self := nss.User{UID: 3999999001, GID: 7, Name: "3999999001"}
	names := withUser{Source: nss.System{}, user: self}
	byID, idErr := names.UserByID(t.Context(), self.UID)
	byName, nameErr := names.UserByName(t.Context(), self.Name)
	gids, groupErr := names.GroupIDs(t.Context(), self)
	if err := errors.Join(idErr, nameErr, groupErr); err != nil || byID != self || byName != self || !slices.Equal(gids, []uint32{7}) {
		t.Errorf("got %v, %v, groups %v and error %v, want %v in its own group", byID, byName, gids, err, self)
	}
	if u, err := names.UserByID(t.Context(), self.UID+1); !errors.Is(err, nss.ErrUnknown) {
		t.Errorf("another UID gives %v and error %v, want it to be unknown", u, err)
	}
}
