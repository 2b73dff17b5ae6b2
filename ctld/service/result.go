package service

import (
	"muster/api"
	"muster/api/slurm"
	"muster/state"
)

// NoRebootProgramError returns the error for a reboot request on a cluster that has no reboot
// program configured.
func NoRebootProgramError() error {
	return &api.Error{Kind: api.ErrState, Text: "RebootProgram isn't defined", Hint: "set reboot in the [programs] section of cluster.toml to a program that reboots a node"}
}

// ResultText returns Slurm's error text for a command's result code. For codes without one it
// returns text, or a generic message if text is empty.
func ResultText(code state.Code, text string) string {
	switch code {
	case state.NoSuchJob:
		return slurm.TextNoSuchJob
	case state.NoSuchNode:
		return slurm.TextNodeName
	case state.NoSuchPartition:
		return slurm.TextPartition
	case state.NoSuchReservation:
		return slurm.TextReservation
	case state.AlreadyDone:
		return slurm.TextFinished
	case state.NotRequeueable:
		return slurm.TextDisabled
	case state.NotBatchJob:
		return slurm.TextBatchOnly
	case state.OverLimit:
		return slurm.TextPolicy
	case state.Denied:
		return slurm.TextDenied
	}
	if text != "" {
		return text
	}
	return slurm.TextDisabled
}

// ResultError converts the result of a rejected command into an *api.Error. It returns nil if the
// command succeeded.
func ResultError(res state.Result) error {
	kind := api.ErrState
	switch res.Code {
	case state.OK:
		return nil
	case state.NoSuchJob, state.NoSuchNode, state.NoSuchPartition, state.NoSuchReservation:
		kind = api.ErrNotFound
	case state.Denied:
		kind = api.ErrDenied
	case state.TooOld:
		kind = api.ErrTooOld
	case state.Invalid, state.TooLarge:
		kind = api.ErrInvalid
	}
	return &api.Error{Kind: kind, Text: ResultText(res.Code, res.Text)}
}
