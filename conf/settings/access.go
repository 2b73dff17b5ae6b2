package settings

// Access lists the features that a site withholds from its users. The zero value allows them all.
type Access struct {
	NoScrontab   bool `wire:"1"`
	NoX11        bool `wire:"2"`
	NoContainers bool `wire:"3"`
	NoMetrics    bool `wire:"4"` // controllers and nodes refuse Prometheus scrapes
	// NoUserTokens reserves scontrol token and web sign-in links for administrators.
	NoUserTokens bool `wire:"5"`
	// MaxTokenLifespan limits the tokens and the sessions from sign-in links of users other than
	// administrators, in seconds. 0 means no limit.
	MaxTokenLifespan uint32 `wire:"6"`
}
