package main

import (
	"testing"

	"muster/api"
)

func TestRejoin_NeedsQuorumOfOtherCopies(t *testing.T) {
	for third, want := range map[api.ControllerRecord]bool{
		{Name: "current", Voter: true, Up: true, Index: 9}: true,
		{Name: "behind", Voter: true, Up: true, Index: 8}:  false,
		{Name: "down", Voter: true, Index: 9}:              false,
		{Name: "non-voter", Up: true, Index: 9}:            false,
	} {
		list := []api.ControllerRecord{{Name: "diverged", Voter: true, Up: true, Index: 9}, {Name: "leader", Voter: true, Up: true, Index: 9}, third}
		if got := hasQuorumWithout(list, "diverged", 9); got != want {
			t.Errorf("with %+v: got %t, want %t", third, got, want)
		}
	}
}
