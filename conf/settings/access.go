package settings

import (
	"time"

	"muster/job"
)

// Access says which features a site offers to its users, and where.
type Access struct {
	NoScrontab   bool `wire:"1" toml:"access.scrontab" type:"negated" default:"true" doc:"Whether users may install crontabs (ScronParameters=enable). Existing entries keep running, and can still be removed."`
	NoX11        bool `wire:"2" toml:"access.x11" type:"negated" default:"true" doc:"Whether jobs may request --x11 (PrologFlags=X11)."`
	NoContainers bool `wire:"3" toml:"access.containers" type:"negated" default:"true" doc:"Whether jobs and steps may use --container-image, --container-name and --container."`
	NoMetrics    bool `wire:"4" toml:"access.metrics" type:"negated" default:"true" doc:"Whether controllers and nodes serve Prometheus metrics and service discovery, which need no authentication (MetricsType)."`
	NoUserTokens bool `wire:"5" toml:"access.user_tokens" type:"negated" default:"true" doc:"Whether all users may run scontrol token, muster web and muster service key create (AuthAltTypes=auth/jwt). If false, only administrators may. Existing tokens, portal tokens and single sign-on are not affected."`

	SubmitOnNodes bool `wire:"8" toml:"access.submit_on_nodes" default:"false" doc:"Whether users may submit and manage their jobs from any compute node, as in a lab without a login host. Root on a node can then run jobs as any user but system accounts, operators and administrators. If false, a node acts only for the users that have a job on it."`

	LoginHosts string `wire:"9" toml:"access.login_hosts" type:"hostlist" doc:"Hostlist of the login hosts that may join with login.secret. Removing a name does not revoke its certificate."`

	MaxTokenLifespan uint32 `wire:"6" toml:"access.max_token_lifespan" type:"seconds" default:"0" doc:"Longest lifespan of the tokens from scontrol token, of service keys, and of the sessions from muster web, of users other than administrators. 0 allows the maximum of 366 days."`
	KeepEnvironments uint32 `wire:"7" toml:"access.keep_environments" type:"seconds" default:"168h" doc:"How long the environment of a job is kept after its end, for sacct --env-vars and muster rerun (AccountingStoreFlags=job_env). With 0, it ends with the job."`
}

// EnvironmentRetention returns KeepEnvironments as a duration.
func (a *Access) EnvironmentRetention() time.Duration {
	return time.Duration(a.KeepEnvironments) * time.Second
}

// KeepsEnvironment reports whether the environment of a job that ended at end is still kept at now.
func (a *Access) KeepsEnvironment(end, now job.Time) bool {
	return now.Sub(end) < a.EnvironmentRetention()
}
