package gres

import (
	"slices"
	"strings"
	"testing"
)

func TestMatchDetected_ByPartOfTheType(t *testing.T) {
	gpus := func(types string) (list []Device) {
		for typ := range strings.FieldsSeq(types) {
			list = append(list, Device{Name: GPU, Type: typ})
		}
		return list
	}
	for declared, detected := range map[string]string{
		"a6000 3090":                  "rtx_3090 rtx_a6000",
		"RTXA6000 small":              "rtx_3090 rtx_a6000",
		"big nvidia_geforce_rtx_3090": "rtx_3090 rtx_a6000",
		"nvidia_a100-pcie-40gb small": "a10 a100",
		"L40 L40S":                    "l40s l40",
	} {
		if got := MatchDetected(gpus(declared), gpus(detected)); !slices.Equal(got, []int{1, 0}) {
			t.Errorf("%s on %s: got %v, want [1 0]", declared, detected, got)
		}
	}
}
