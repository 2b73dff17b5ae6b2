// Package admin handles the RPCs that administer the cluster as a whole: controller membership,
// tokens, browser sessions, certificate revocation, backups, history import and log levels.
package admin

import (
	"muster/api"
	"muster/ctld/service"
	"muster/job"
)

// Methods returns the administrative RPCs.
func Methods() []service.Method {
	issuer := new(credentialIssuer)
	imports := &importer{claimed: map[job.ID]chan struct{}{}}
	return []service.Method{
		service.Unary(api.MethodImport, imports.importJobs),
		service.Stream(api.MethodBackup, backup),
		service.Unary(api.MethodRecordBackup, recordBackup),
		service.Unary(api.MethodControllers, changeControllers),
		service.Unary(api.MethodConfirmTime, confirmTime),
		service.Unary(api.MethodVersions, listVersions),
		service.Unary(api.MethodLocalVersions, listLocalVersions),
		service.Unary(api.MethodFinalize, finalizeUpgrade),
		service.Unary(api.MethodUpgradeDrain, drainForUpgrade),
		service.Unary(api.MethodTokens, manageTokens),
		service.Unary(api.MethodUserToken, issuer.createUserToken),
		service.Unary(api.MethodWebLink, issuer.createWebLink),
		service.Unary(api.MethodWebSession, issuer.changeWebSession),
		service.Unary(api.MethodRevoke, revoke),
		service.Unary(api.MethodRenameUser, renameUser),
		service.Unary(api.MethodLogLevel, setLogLevel),
		service.Unary(api.MethodLocalLogLevel, setLocalLogLevel),
		service.Unary(api.MethodResetStats, resetStats),
		service.Unary(api.MethodJoin, join),
	}
}
