// Package admin handles the RPCs that administer the cluster as a whole: controller membership,
// tokens, browser sessions, certificate revocation, backups, history import and log levels.
package admin

import (
	"muster/api"
	"muster/ctld/service"
)

// Methods returns the administrative RPCs.
func Methods() []service.Method {
	issuer := new(credentialIssuer)
	return []service.Method{
		{Name: api.MethodImport, LeaderOnly: true, ClusterWide: true, Handle: importJobs},
		{Name: api.MethodBackup, LeaderOnly: true, ClusterWide: true, Handle: backup},
		{Name: api.MethodControllers, LeaderOnly: true, ClusterWide: true, Handle: changeControllers},
		{Name: api.MethodTokens, LeaderOnly: true, ClusterWide: true, Handle: manageTokens},
		{Name: api.MethodUserToken, LeaderOnly: true, ClusterWide: true, Handle: issuer.createUserToken},
		{Name: api.MethodWebLink, LeaderOnly: true, ClusterWide: true, Handle: issuer.createWebLink},
		{Name: api.MethodWebSession, LeaderOnly: true, ControllersOnly: true, Handle: issuer.changeWebSession},
		{Name: api.MethodRevoke, LeaderOnly: true, ClusterWide: true, Handle: revoke},
		{Name: api.MethodLogLevel, LeaderOnly: true, ClusterWide: true, AllowsTokens: true, Handle: setLogLevel},
		{Name: api.MethodLocalLogLevel, ControllersOnly: true, Handle: setLocalLogLevel},
		{Name: api.MethodResetStats, LeaderOnly: true, AllowsTokens: true, Handle: resetStats},
		{Name: api.MethodJoin, LeaderOnly: true, ControllersOnly: true, Handle: join},
	}
}
