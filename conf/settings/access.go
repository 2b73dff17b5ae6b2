package settings

import (
	"time"

	"muster/job"
)

// Access lists the features that a site withholds from its users.
type Access struct {
	NoScrontab   bool `wire:"1"`
	NoX11        bool `wire:"2"`
	NoContainers bool `wire:"3"`
	NoMetrics    bool `wire:"4"` // controllers and nodes refuse Prometheus scrapes
	// NoUserTokens reserves scontrol token, service keys and web sign-in links for administrators.
	NoUserTokens bool `wire:"5"`
	// MaxTokenLifespan limits the tokens, the service keys and the sessions from sign-in links of users other than
	// administrators, in seconds. 0 means no limit.
	MaxTokenLifespan uint32 `wire:"6"`
	// KeepEnvironments is how long a job's environment outlasts it, in seconds.
	KeepEnvironments uint32 `wire:"7"`
}

// EnvironmentRetention returns KeepEnvironments as a duration.
func (a *Access) EnvironmentRetention() time.Duration {
	return time.Duration(a.KeepEnvironments) * time.Second
}

// KeepsEnvironment reports whether the environment of a job that ended at end is still kept at now.
func (a *Access) KeepsEnvironment(end, now job.Time) bool {
	return now.Sub(end) < a.EnvironmentRetention()
}
