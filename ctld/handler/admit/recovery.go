package admit

import (
	"muster/api"
	"muster/job"
)

// checkRecovery validates the job's response to a node failure.
func checkRecovery(req *job.Request) error {
	if err := req.ValidateRecovery(); err != nil {
		return api.Invalid(err.Error())
	}
	return nil
}
