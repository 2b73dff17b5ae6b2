package query

import (
	"fmt"

	"muster/api"
	"muster/conf/settings"
)

// programSettings returns one numbered parameter, such as Prolog[0], for each prolog and epilog.
func programSettings(p *settings.Programs) []api.ConfigPair {
	var pairs []api.ConfigPair
	add := func(name string, programs []string) {
		for i, program := range programs {
			pairs = append(pairs, api.ConfigPair{Key: fmt.Sprintf("%s[%d]", name, i), Value: program, Parameter: name, Items: []string{program}})
		}
	}
	add("Epilog", p.Epilog)
	add("EpilogSlurmctld", p.EpilogSlurmctld)
	add("Prolog", p.Prolog)
	add("PrologSlurmctld", p.PrologSlurmctld)
	return pairs
}

// exitCodeRanges formats ascending exit codes as ranges, such as 1-9 and 18.
func exitCodeRanges(codes []uint32) []string {
	var ranges []string
	for len(codes) > 0 {
		n := 1
		for n < len(codes) && codes[n] == codes[n-1]+1 {
			n++
		}
		text := fmt.Sprint(codes[0])
		if n > 1 {
			text += fmt.Sprintf("-%d", codes[n-1])
		}
		ranges = append(ranges, text)
		codes = codes[n:]
	}
	return ranges
}
