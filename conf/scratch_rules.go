package conf

import (
	"strings"
	"time"

	"muster/conf/settings"
	"muster/internal/version"
	"muster/job"
)

// keepUnsaved is how long nodes keep unsaved results while they have room.
const keepUnsaved = 30 * 24 * time.Hour

// ScratchRules is the [scratch] table as it takes effect.
type ScratchRules struct {
	settings.Scratch
	// IsPrivateByDefault is set if Private holds the default directories.
	IsPrivateByDefault bool
	// KeepLeftovers is the number of seconds for which nodes keep the files that a job leaves in its private directories. It
	// is 0 in cluster version 1.
	KeepLeftovers uint32
}

// ScratchRulesOf returns the rules of a cluster at a version. From version 2 on, omitted keys have other values than those that
// are stored. Only the text of the file tells an omitted key from one that states such a value, so this parses it.
func ScratchRulesOf(c *settings.Cluster, v version.Cluster) *ScratchRules {
	rules := &ScratchRules{Scratch: c.Scratch}
	if v < 2 {
		return rules
	}
	var stated map[string]any
	// Parsing thousands of node tables takes a second, and most files have neither key. A backslash could escape one.
	if strings.Contains(c.Source, "private") || strings.Contains(c.Source, "keep_unsaved") || strings.Contains(c.Source, `\`) {
		values, _ := Values(c.Source) // the cluster has accepted the text
		stated, _ = values["scratch"].(map[string]any)
	}
	rules.KeepLeftovers = uint32(job.LeftoverRetention / time.Second)
	if stated["private"] == nil && len(rules.Private) == 0 {
		rules.Private = job.DefaultPrivateDirs()
		rules.IsPrivateByDefault = true
	}
	if stated["keep_unsaved"] == nil {
		rules.KeepUnsaved = uint32(keepUnsaved / time.Second)
	}
	return rules
}
