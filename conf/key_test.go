package conf

import (
	"errors"
	"fmt"
	"reflect"
	"regexp"
	"slices"
	"strings"
	"testing"

	"muster/conf/settings"
	"muster/health"
	"muster/partition"
)

// The compiler does not check tags.
func TestKeys_AreWellDeclared(t *testing.T) {
	docs := tableDocs()
	for _, k := range keysOf(reflect.TypeFor[schema]()) {
		name := k.table
		if k.isTableArray() {
			name = k.path()
		}
		if !slices.ContainsFunc(docs, func(d tableDoc) bool { return d.name == name }) {
			t.Errorf("%s: describe the table %s in schema.go", k.path(), name)
		}
	}
	for _, table := range docs {
		seen := map[string]bool{}
		for _, k := range table.keys {
			if err := checkDeclaration(&k); err != nil {
				t.Errorf("%s %s: %v", table.header(), k.name, err)
			}
			if seen[k.name] {
				t.Errorf("%s %s is declared twice", table.header(), k.name)
			}
			seen[k.name] = true
		}
	}
}

func checkDeclaration(k *key) error {
	known := regexp.MustCompile(`^((wire|toml|doc|type|values|default|recommended|min|max|hint|names|empty|common|subject|since):"(\\.|[^"\\])*" ?)+$`)
	switch {
	case !known.MatchString(string(k.Tag)):
		return errors.New("unknown tag")
	case k.Tag.Get("doc") == "":
		return errors.New("no doc tag")
	case k.syntax.name == "":
		return errors.New("unknown type")
	case k.Type.Kind() == reflect.Map:
		return nil
	}
	value, _ := k.syntax.parse("") // only its type matters
	target := k.Type
	if k.isList() || target.Kind() == reflect.Pointer && value.Kind() != reflect.Pointer {
		target = target.Elem()
	}
	if !value.CanConvert(target) || (value.Kind() == reflect.String) != (target.Kind() == reflect.String) {
		return fmt.Errorf("its type yields %s, but the field holds %s", value.Type(), target)
	}
	if k.rangeText() != "" && !value.CanUint() {
		return errors.New("only numbers have a range")
	}
	for _, tag := range []string{"default", "recommended", "min", "max"} {
		if k.tagValue(tag) == nil {
			continue
		}
		for _, raw := range asList(k.tagValue(tag)) {
			if _, err := k.parse(raw); err != nil {
				return fmt.Errorf("%s: %w", tag, err)
			}
		}
	}
	return nil
}

func TestKeys_DetectsBadDeclarations(t *testing.T) {
	type bad struct {
		Tag     uint32 `toml:"a" minimum:"1" doc:"x"`
		Doc     uint32 `toml:"b"`
		Type    uint32 `toml:"c" type:"second" doc:"x"`
		Field   string `toml:"d" type:"seconds" doc:"x"`
		Range   string `toml:"e" min:"1" doc:"x"`
		Default uint32 `toml:"f" default:"0" min:"1" doc:"x"`
	}
	for _, k := range keysOf(reflect.TypeFor[bad]()) {
		if checkDeclaration(&k) == nil {
			t.Errorf("the bad %s was accepted", k.Name)
		}
	}
}

// A tag cannot refer to a constant.
func TestKeys_BoundsMatchConstants(t *testing.T) {
	for path, limit := range map[string]int{
		"limits.max_node_count":   settings.MaxNodeCount,
		"gres.imex_channel_count": partition.MaxIMEXChannel,
		"health.repair.attempts":  health.MaxRepairAttempts,
	} {
		parse(t, fmt.Sprintf("%s = %d\n", path, limit))
		if _, err := Parse("c", fmt.Appendf(nil, "%s = %d\n", path, limit+1)); err == nil {
			t.Errorf("%s may exceed %d", path, limit)
		}
	}
}

func TestParse_ReportsOneProblemPerMistake(t *testing.T) {
	for text, want := range map[string]string{
		"[web]\ncert_file = 'c'\nkey_file = '/k'": `c:2: cert_file: "c": want an absolute path or an empty string`,
		"[limits]\nmax_script = 4097":             "c:2: max_script: want 1M to 13M, got 4097",
		"[health]\nattempts = 1":                  "c:2: unknown key attempts in [health]; it belongs in [health.repair]",
		"[health]\nbreaker_max_nodes = 2001":      "c:2: breaker_max_nodes: want at most 2000, got 2001; set breaker = false to disable the breaker",
		"[[health.rule]]\naction = 'drian'":       `c:2: action: unknown value "drian"; did you mean drain?`,
	} {
		if _, err := Parse("c", []byte(text)); err == nil || err.Error() != want {
			t.Errorf("got %v, want %s", err, want)
		}
	}
}

func TestReference_StartsWithCommonKeys(t *testing.T) {
	first := strings.Split(Reference(), "\n## ")[1]
	if !strings.Contains(first, "`[[node]] names`") || strings.Contains(first, "kill_wait") {
		t.Errorf("the first section is:\n%s", first)
	}
}

func TestDecode_StoresNoDefaultOfANewKey(t *testing.T) {
	var table struct {
		Released uint32 `toml:"released" default:"30"`
		Added    uint32 `toml:"added" default:"30" since:"2"`
	}
	new(decoder).decodeTable("", nil, &table)
	if table.Released != 30 || table.Added != 0 {
		t.Errorf("got %+v, want only the default of the released key", table)
	}
}
