package main

import "testing"

func TestCountIntactLines(t *testing.T) {
	for out, want := range map[string]int{
		"0: 1\n1: 1\n1: 2\n0: 2\n": 4,
		"0: 2\n1: 1\n":             2, // lost
		"0: 1\n0: 1\n":             1, // repeated
		"0: 2\n0: 1\n":             1, // reordered
		"0: 11: 1\n2: 1\n1: 3\n":   0, // damaged
	} {
		if got := countIntactLines(out, 2, 2); got != want {
			t.Errorf("%q has %d intact lines, want %d", out, got, want)
		}
	}
}

func TestSelectWorkloads(t *testing.T) {
	for names, want := range map[string]int{"all": len(workloads), "idle,data": 2, shortWorkloads: 4} {
		if got, err := selectWorkloads(names); len(got) != want || err != nil {
			t.Errorf("%q selects %d workloads, want %d: %v", names, len(got), want, err)
		}
	}
	if _, err := selectWorkloads("idle,typo"); err == nil {
		t.Error("an unknown workload was accepted")
	}
}
