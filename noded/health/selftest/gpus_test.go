package selftest

import (
	"fmt"
	"strings"
	"testing"

	"muster/health"
)

func TestJudge(t *testing.T) {
	saw := func(gpu int, uuid, model string) sight {
		return sight{Opened: []int{gpu}, Probed: true, Listed: []listedGPU{{uuid, model}}}
	}
	first, second := saw(0, "a", "NVIDIA RTX 3090"), saw(1, "b", "NVIDIA RTX A6000")
	for name, c := range map[string]struct {
		types  [2]string
		sights []sight
		want   string
	}{
		"in any order":     {[2]string{"rtx_3090", "a6000"}, []sight{second, first}, "<nil>"},
		"the site's names": {[2]string{"small", "large"}, []sight{first, second}, "<nil>"},
		"swapped types":    {[2]string{"a6000", "3090"}, []sight{first, second}, "has the type a6000, but is a NVIDIA RTX 3090"},
		"a missing task":   {sights: []sight{first}, want: "0 tasks got /dev/nvidia1"},
		"one GPU twice":    {sights: []sight{first, first}, want: "2 tasks got /dev/nvidia0"},
		"an unlisted GPU":  {sights: []sight{first, {Opened: []int{1}, Probed: true}}, want: "the driver lists 0 GPUs"},
	} {
		_, err := judge([]health.BuiltinGPU{{Type: c.types[0], File: "/dev/nvidia0", UUID: "a"}, {Type: c.types[1], File: "/dev/nvidia1", UUID: "b"}}, c.sights)
		if !strings.Contains(fmt.Sprint(err), c.want) {
			t.Errorf("%s: got %v, want %s", name, err, c.want)
		}
	}
}
