package conf

import (
	"muster/conf/settings"
)

type accessTable struct {
	Scrontab         bool    `toml:"scrontab" default:"true" doc:"Whether users may install crontabs (ScronParameters=enable). Existing entries keep running, and can still be removed."`
	X11              bool    `toml:"x11" default:"true" doc:"Whether jobs may request --x11 (PrologFlags=X11)."`
	Containers       bool    `toml:"containers" default:"true" doc:"Whether jobs and steps may use --container-image, --container-name and --container."`
	Metrics          bool    `toml:"metrics" default:"true" doc:"Whether controllers and nodes serve Prometheus metrics and service discovery, which need no authentication (MetricsType)."`
	UserTokens       bool    `toml:"user_tokens" default:"true" doc:"Whether all users may run scontrol token, muster web and muster service key create (AuthAltTypes=auth/jwt). If false, only administrators may. Existing tokens, portal tokens and single sign-on are not affected."`
	MaxTokenLifespan seconds `toml:"max_token_lifespan" default:"0" doc:"Longest lifespan of the tokens from scontrol token, of service keys, and of the sessions from muster web, of users other than administrators. 0 allows the maximum of 366 days."`
	KeepEnvironments seconds `toml:"keep_environments" default:"168h" doc:"How long the environment of a job is kept after its end, for sacct --env-vars and muster rerun (AccountingStoreFlags=job_env). With 0, it ends with the job."`
}

func (b *builder) buildAccess() {
	t := &b.schema.Access
	b.file.Cluster.Access = settings.Access{
		NoScrontab:       !t.Scrontab,
		NoX11:            !t.X11,
		NoContainers:     !t.Containers,
		NoMetrics:        !t.Metrics,
		NoUserTokens:     !t.UserTokens,
		MaxTokenLifespan: uint32(t.MaxTokenLifespan),
		KeepEnvironments: uint32(t.KeepEnvironments),
	}
}
