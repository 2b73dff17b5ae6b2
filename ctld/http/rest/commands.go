package rest

import (
	"reflect"

	"github.com/danielgtaylor/huma/v2"

	v1 "muster/api/v1"
)

// commandDocuments returns what each command prints with --json. audit, events, logs and logs --daemons print one such
// document on each line.
func commandDocuments() map[string]any {
	return map[string]any{
		"muster accounts apply":       v1.AccountsDiff{},
		"muster accounts diff":        v1.AccountsDiff{},
		"muster audit":                v1.AuditRecord{},
		"muster cache list":           v1.List[v1.CacheEntry]{},
		"muster cache prune":          v1.List[v1.CacheEntry]{},
		"muster certs revoked":        v1.List[v1.Revocation]{},
		"muster conf apply":           v1.ConfigDiff{},
		"muster conf check":           v1.ConfigCheck{},
		"muster conf diff":            v1.ConfigDiff{},
		"muster conf history":         v1.ConfigRevisionList{},
		"muster conf test":            v1.PolicyTrial{},
		"muster controllers list":     v1.ControllerList{},
		"muster doctor":               v1.DoctorReport{},
		"muster events":               v1.Event{},
		"muster gres show":            v1.Interconnect{},
		"muster health":               v1.HealthReport{},
		"muster health breaker":       v1.HealthBreaker{},
		"muster health test":          v1.List[v1.NodeTest]{},
		"muster incidents":            v1.IncidentList{},
		"muster init":                 v1.SetupResult{},
		"muster jobs":                 v1.List[v1.JobSummary]{},
		"muster join":                 v1.SetupResult{},
		"muster logs":                 v1.JobOutput{},
		"muster logs --daemons":       v1.DaemonLogLine{},
		"muster logs --list":          v1.JobOutputFileList{},
		"muster logs ARRAY":           v1.List[v1.TaskOutput]{},
		"muster migrate verify":       v1.MigrationVerification{},
		"muster notify delete":        v1.Destination{},
		"muster notify set":           v1.Destination{},
		"muster notify show":          v1.Destination{},
		"muster notify test":          v1.Destination{},
		"muster open":                 v1.List[v1.JobTemplate]{},
		"muster diff":                 v1.JobDiff{},
		"muster wait":                 v1.WaitResult{},
		"muster open TEMPLATE":        v1.ReadyJob{},
		"muster quota":                v1.List[v1.Quota]{},
		"muster quota --budgets":      v1.List[v1.Budget]{},
		"muster quota --jobs":         v1.List[v1.QuotaJob]{},
		"muster report":               v1.Report{},
		"muster rerun":                v1.SubmittedJob{},
		"muster rerun -- --test-only": v1.JobEstimate{},
		"muster secrets apply":        v1.SetupResult{},
		"muster secrets generate":     v1.SetupResult{},
		"muster service create":       v1.ChangedService{},
		"muster service delete":       v1.DeletedService{},
		"muster service key create":   v1.CreatedServiceKey{},
		"muster service key revoke":   v1.ChangedService{},
		"muster service list":         v1.List[v1.Service]{},
		"muster service scale":        v1.ChangedService{},
		"muster service show":         v1.Service{},
		"muster service update":       v1.ChangedService{},
		"muster rollout status":       v1.Rollout{},
		"muster token create":         v1.CreatedToken{},
		"muster token list":           v1.List[v1.Token]{},
		"muster top":                  v1.Telemetry{},
		"muster up":                   v1.SetupResult{},
		"muster upgrade status":       v1.UpgradeStatus{},
		"muster why":                  v1.JobWhy{},
	}
}

// describeCommands adds the commands' documents to the description, so that the same checks guard them and clients can
// generate their types.
func describeCommands(spec huma.API) {
	schemas := map[string]*huma.Schema{}
	for command, document := range commandDocuments() {
		schemas[command] = spec.OpenAPI().Components.Schemas.Schema(reflect.TypeOf(document), true, "")
	}
	spec.OpenAPI().Extensions = map[string]any{"x-commands": schemas}
}
