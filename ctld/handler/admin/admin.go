// Package admin handles the RPCs that administer the cluster as a whole: controller membership,
// join and user tokens, certificate revocation, backups, history import and log levels.
package admin

import (
	"muster/api"
	"muster/ctld/service"
)

// Methods returns the administrative RPCs.
func Methods() []service.Method {
	return []service.Method{
		{Name: api.MethodImport, Leader: true, Site: true, Handle: importJobs},
		{Name: api.MethodBackup, Leader: true, Site: true, Handle: backup},
		{Name: api.MethodControllers, Leader: true, Site: true, Handle: changeControllers},
		{Name: api.MethodTokens, Leader: true, Site: true, Handle: manageTokens},
		{Name: api.MethodUserToken, Site: true, Handle: createUserToken},
		{Name: api.MethodRevoke, Leader: true, Site: true, Handle: revoke},
		{Name: api.MethodLogLevel, Leader: true, Site: true, Handle: setLogLevel},
		{Name: api.MethodOwnLogLevel, Controllers: true, Handle: setLocalLogLevel},
		{Name: api.MethodResetStats, Leader: true, Handle: resetStats},
		{Name: api.MethodJoin, Leader: true, Controllers: true, Handle: join},
	}
}
