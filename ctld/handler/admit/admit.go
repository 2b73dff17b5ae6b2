// Package admit validates job submissions and job updates.
//
// It checks that the cluster could ever run the job and that the user may request it, applies
// the job submit script, defaults and submit rules, resolves anything that depends on the clock or
// on names, and proposes the state command. All client input is untrusted.
//
// New and changed jobs pass through one function, submission.admit. A jobUpdate first applies the
// assignments of scontrol update to a copy of the request.
package admit

import (
	"reflect"
	"slices"

	"muster/api"
	"muster/ctld/service"
	"muster/job"
	"muster/sched/view"
)

// Methods returns the RPCs that submit jobs, update them and install crontabs.
func Methods() []service.Method {
	notices := new(maintenanceNotices)
	return []service.Method{
		service.Unary(api.MethodSubmit, notices.submit),
		service.Unary(api.MethodAllocate, notices.submit),
		service.Unary(api.MethodUpdateJob, updateJob),
		service.Unary(api.MethodSetCrontab, setCrontab),
	}
}

// admit completes and validates the request of a new or pending job, and resolves s.account and s.qos. The order of
// the steps decides which error is reported, and is Slurm's.
//
// As in Slurm, a job that the configuration no longer allows can still be renamed, held or commented on. A step that
// fills in the request therefore runs only if its input has changed, and a check is wrapped in unlessFailedBefore.
func (s *submission) admit(req *job.Request) error {
	if err := s.applyRules(req); err != nil {
		return err
	}
	if err := addTaskLicenses(req); err != nil {
		return err
	}
	isNew := s.old == nil
	s.hasNewAssociation = isNew || s.account != s.old.Account || s.qos != s.old.QOS ||
		req.QOSByAdmin != s.old.Request.QOSByAdmin || !slices.Equal(req.Partitions, s.old.Request.Partitions)
	s.hasNewShape = isNew || req.Recovery.Elastic != s.old.Request.Recovery.Elastic ||
		!reflect.DeepEqual(view.Shape(req), view.Shape(s.old.Request))
	hasNewTerms := s.hasNewShape || s.hasNewAssociation

	for _, step := range []struct {
		applies bool
		run     func(*job.Request) error
	}{
		{isNew, s.checkExpedite},
		{true, s.unlessFailedBefore(s.checkSiteAccess)},
		{true, s.checkValues},
		{true, s.unlessFailedBefore(s.checkLaunch, s.checkHangDetection, checkScriptCall, s.checkNumbers, s.checkReboot,
			s.checkGRES, checkGRESCounts, s.checkLicenses, s.checkFeatures, s.checkNodes, s.checkEndpoint, s.checkRecovery, s.checkRestartLimit)},
		{!isNew && s.hasNewShape, s.checkResize},
		{s.hasNewAssociation, s.resolveAssociation},
		{s.hasNewAssociation || req.WCKey != s.old.Request.WCKey, s.resolveWCKey},
		{s.hasNewAssociation || req.Reservation != s.old.Request.Reservation, s.checkQOSFlags},
		{hasNewTerms, s.forgetOneNode},
		{hasNewTerms, s.limitMemoryPerGPU},
		{hasNewTerms, s.checkReservation},
		{hasNewTerms, s.checkSnapshot},
		{hasNewTerms, s.checkPartitions},
		{hasNewTerms, s.defaultTimeLimit},
		{true, s.unlessFailedBefore(s.checkTimeMin)},
		{s.hasNewShape || s.hasNewOptions, s.completeElastic},
		{true, s.unlessFailedBefore(s.checkCheckpointSignal, checkBatchOnly)},
		{isNew, s.completeNewJob},
		{hasNewTerms, s.defaultGPUShare},
		{hasNewTerms, s.preferOneNode},
		{hasNewTerms, s.checkLimits},
		{!isNew && hasNewTerms || s.hasNewOptions, s.checkUpdatedComponent},
		{true, s.warnOfDormantOptions},
	} {
		if !step.applies {
			continue
		}
		if err := step.run(req); err != nil {
			return err
		}
	}
	return nil
}

// unlessFailedBefore returns a step that runs checks. An update that leaves the job's shape and Muster's own options
// alone need not pass those that the job fails already.
func (s *submission) unlessFailedBefore(checks ...func(*job.Request) error) func(*job.Request) error {
	return func(req *job.Request) error {
		for _, check := range checks {
			if err := check(req); err != nil && (s.hasNewShape || s.hasNewOptions || check(new(*s.old.Request)) == nil) {
				return err
			}
		}
		return nil
	}
}
