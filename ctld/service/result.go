package service

import (
	"muster/api"
	"muster/state"
)

// NoRebootProgramError returns the error for a reboot request on a cluster that has no reboot
// program configured.
func NoRebootProgramError() error {
	return &api.Error{Kind: api.ErrState, Text: "RebootProgram isn't defined", Hint: "set reboot in the [programs] section of cluster.toml to a program that reboots a node"}
}

// Rejection returns an api.ErrState error with Slurm's message for a command's result code. For
// codes without one it has text, or a generic message if text is empty.
func Rejection(code state.Code, text string) *api.Error {
	slurmCode, ok := map[state.Code]api.Code{
		state.NoSuchJob: api.CodeNoSuchJob, state.NoSuchNode: api.CodeNodeName, state.NoSuchPartition: api.CodePartition,
		state.NoSuchReservation: api.CodeReservation, state.AlreadyDone: api.CodeFinished, state.NotRequeueable: api.CodeDisabled,
		state.NotBatchJob: api.CodeBatchOnly, state.OverLimit: api.CodePolicy, state.Denied: api.CodeDenied,
		state.PartitionInUse: api.CodePartitionInUse, state.TooManySteps: api.CodeStepLimit, state.RebootIssued: api.CodeRebooting,
		state.NoRebootPending: api.CodeNodeState, state.FeatureUnavailable: api.CodeActiveFeatures, state.NoPowerSaving: api.CodePowerAction,
	}[code]
	switch {
	case ok:
		return api.Reject(api.ErrState, slurmCode)
	case text == "":
		return api.Reject(api.ErrState, api.CodeDisabled)
	}
	return &api.Error{Kind: api.ErrState, Text: text}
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
	case state.Denied, state.UserDisabled:
		kind = api.ErrDenied
	case state.TooOld:
		kind = api.ErrTooOld
	case state.Invalid, state.TooLarge, state.TooManySteps:
		kind = api.ErrInvalid
	}
	e := Rejection(res.Code, res.Text)
	e.Kind = kind
	return e
}
