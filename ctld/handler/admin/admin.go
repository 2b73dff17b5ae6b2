// Package admin answers the calls that administer the cluster as a whole: its controllers,
// join tokens, backups, history from elsewhere and log levels.
package admin

import (
	"muster/api"
	"muster/ctld/service"
)

// Methods are the calls that administer the cluster.
func Methods() []service.Method {
	return []service.Method{
		{Name: api.MethodImport, Leader: true, Site: true, Handle: importJobs},
		{Name: api.MethodBackup, Leader: true, Site: true, Handle: backup},
		{Name: api.MethodControllers, Leader: true, Site: true, Handle: controllers},
		{Name: api.MethodTokens, Leader: true, Site: true, Handle: tokens},
		{Name: api.MethodUserToken, Site: true, Handle: userToken},
		{Name: api.MethodRevoke, Leader: true, Site: true, Handle: revoke},
		{Name: api.MethodLogLevel, Leader: true, Site: true, Handle: logLevel},
		{Name: api.MethodOwnLogLevel, Controllers: true, Handle: ownLogLevel},
		{Name: api.MethodResetStats, Leader: true, Handle: resetStats},
		{Name: api.MethodJoin, Leader: true, Controllers: true, Handle: join},
	}
}
