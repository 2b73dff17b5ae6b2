package requestfuzz

import (
	"context"
	"runtime"
	"slices"
	"strings"
	"testing"

	"muster/api"
	"muster/ctld/service"
	"muster/internal/panics"
)

const faultVariable = "REQUESTFUZZ_FAULT"

// plantFault replaces all handlers with one that has the named fault. "" changes nothing.
func plantFault(c *controller, fault string) {
	if fault == "" {
		return
	}
	c.checker.private = true
	for i := range c.Methods {
		c.Methods[i].Handle = func(context.Context, service.Core, *service.Request) error {
			switch fault {
			case "panic":
				panic("planted")
			case "recovered panic":
				return &panics.Error{Unit: "handler", Value: "planted"}
			case "huge allocation":
				runtime.KeepAlive(make([]byte, 2*maxProcessData))
			case "endless allocation":
				for {
					runtime.KeepAlive(make([]byte, 64*mib))
				}
			}
			return api.Invalid(users[0].marker() + users[1].marker())
		}
	}
}

func TestDetectsPlantedFaults(t *testing.T) {
	for fault, want := range map[string]string{
		"panic":              "crash in",
		"recovered panic":    "recovered panic in",
		"huge allocation":    "crash in",
		"endless allocation": "excessive cost of handler",
		"leak":               "private data in",
	} {
		o := runSequence(t.Context(), 1, fault)
		if !slices.ContainsFunc(o.findings, func(f finding) bool { return strings.HasPrefix(f.kind, want) }) {
			t.Errorf("%s: got %v, want a finding that begins with %q", fault, o.findings, want)
		}
	}
}

func TestSeedIsReproducible(t *testing.T) {
	first := runSequence(t.Context(), 1, "")
	second := runSequence(t.Context(), 1, "")
	if first.progress.Requests == 0 || first.output != second.output {
		t.Errorf("two runs of one seed are incomplete or differ:\n%s\n%s", first.output, second.output)
	}
}
