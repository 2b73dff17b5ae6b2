package slurm

import (
	"strings"
	"testing"
)

// The expected values are the SLURM_MEM_BIND* variables; "" means an error.
func TestMemBind(t *testing.T) {
	for value, want := range map[string]string{
		"local":              "quiet,local||local|quiet",
		"v,no":               "verbose,none||none|verbose",
		"verbose":            "verbose|||verbose",
		"rank,prefer":        "quiet,prefer,rank||rank|quiet|prefer",
		"v,map_mem:0,1":      "verbose,map_mem:0,1|0,1|map_mem:|verbose",
		"p,mask_mem:0x3,1*2": "quiet,prefer,mask_mem:0x3,1*2|0x3,1*2|mask_mem:|quiet|prefer",
		"mapmem=0,1,v":       "verbose,map_mem:0,1|0,1|map_mem:|verbose",
		"map_mem":            "",
		"map_mem:a":          "",
		"rubbish":            "",
	} {
		b, err := ParseMemBind(value)
		var got []string
		if err == nil {
			for _, v := range b.Variables() {
				_, v, _ = strings.Cut(v, "=")
				got = append(got, v)
			}
			if again, err := ParseMemBind(b.String()); err != nil || again.String() != b.String() {
				t.Errorf("--mem-bind=%s: round trip of %q gave %q, %v", value, b.String(), again.String(), err)
			}
		}
		if s := strings.Join(got, "|"); s != want {
			t.Errorf("--mem-bind=%s: %q (%v), want %q", value, s, err, want)
		}
	}
}
