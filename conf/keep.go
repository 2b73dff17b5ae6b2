package conf

import (
	"fmt"
	"slices"
	"strings"

	"github.com/BurntSushi/toml"

	"muster/conf/settings"
)

// defaultsKey is the top-level key that selects the defaults, and keepDefaults its value that selects those that are in effect.
const (
	defaultsKey  = "defaults"
	keepDefaults = "keep"
)

// KeepsDefaults reports whether text is a cluster file with defaults = "keep".
func KeepsDefaults(text string) bool {
	values, _ := Values(text) // Parse reports the error
	word, _ := values[defaultsKey].(string)
	return strings.EqualFold(word, keepDefaults)
}

// ResolveKeep returns the text that stands for a file with defaults = "keep" in a cluster with the given configuration.
//
// The chart and the Ansible example of release 0.1.0 stated the recommended values, in clusters that have Slurm's defaults.
// Their successors omit those keys, so ResolveKeep copies them from the active text. The result needs no new cluster
// version, because the chart applies it before it upgrades the controllers. Any other text is returned as it is.
func ResolveKeep(text, activeText string, defaults settings.Defaults) (string, error) {
	if defaults != settings.SlurmDefaults || !KeepsDefaults(text) {
		return text, nil
	}
	active, err := ParseAccepted("the active configuration", []byte(activeText), defaults)
	if err != nil {
		return "", err
	}
	lines := strings.SplitAfter(text, "\n")
	lines[scanLines(text)[defaultsKey]-1] = "\n" // so that the other keys keep their line numbers
	text = strings.Join(lines, "")
	next, err := ParseAccepted("the cluster file", []byte(text), defaults)
	if err != nil {
		return "", err
	}
	omitted := omittedSettings(active, next)
	for _, skipsConflicts := range []bool{false, true} {
		kept := text
		for _, o := range omitted {
			longer, err := withSetting(kept, o.table, o.setting)
			if err != nil {
				return "", err
			}
			if !skipsConflicts || isValid(longer, defaults) {
				kept = longer
			}
		}
		if isValid(kept, defaults) {
			return kept, nil
		}
	}
	return text, nil // it has mistakes of its own, which Parse reports
}

func isValid(text string, defaults settings.Defaults) bool {
	_, err := ParseUnder("", []byte(text), defaults)
	return err == nil
}

// placedSetting is a setting with the path of its table, such as "policy" or "partition#0".
type placedSetting struct {
	table string
	setting
}

// omittedSettings returns the keys with a recommended value that active states and next does not.
func omittedSettings(active, next *File) []placedSetting {
	var out []placedSetting
	add := func(table string, old, s setting) {
		if s.key.isRecommended() && old.stated != nil && s.stated == nil {
			out = append(out, placedSetting{table, old})
		}
	}
	for i, s := range next.settings {
		old := active.settings[i]
		add(s.key.table, old, s)
		byName := make(map[string][]setting, len(old.entries))
		for _, entry := range slices.Backward(old.entries) { // the first with a name wins
			byName[entry[0].value] = entry
		}
		for at, entry := range s.entries {
			table := tablePath(s.key.path(), at)
			for k, was := range byName[entry[0].value] {
				add(table, was, entry[k])
			}
		}
	}
	return out
}

// withSetting returns text, which must be valid TOML, with a stated setting added to a table.
func withSetting(text, table string, s setting) (string, error) {
	line, err := toml.Marshal(map[string]any{s.key.name: s.stated})
	if err != nil {
		return "", err
	}
	text = strings.TrimSuffix(text, "\n") + "\n"
	header, hasHeader := scanLines(text)[table]
	if lines := strings.SplitAfter(text, "\n"); hasHeader {
		text = strings.Join(slices.Insert(lines, header, string(line)), "")
	} else {
		text += fmt.Sprintf("\n[%s]\n%s", table, line)
	}
	if _, err := Values(text); err != nil || scanLines(text)[joinPath(table, s.key.name)] == 0 {
		return "", fmt.Errorf("cannot keep %s: write %s with a header of its own, or set the key", s.key.name, tableName(table))
	}
	return text, nil
}
