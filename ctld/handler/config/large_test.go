package config

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"

	"muster/api"
	"muster/conf"
	"muster/test/framework/handlertest"
)

// inventoryConfig returns a file with a table for each node, as a template over an inventory produces.
func inventoryConfig(nodes int) string {
	var text strings.Builder
	text.WriteString("name = 'test'\n[[partition]]\nname = 'main'\n")
	for i := range nodes {
		fmt.Fprintf(&text, "[[node]]\nnames = 's%d'\ncores = 8\nmemory = %d\n", i, 63000-i%977)
	}
	return text.String()
}

func TestPreview_StopsWhenItIsAbandoned(t *testing.T) {
	c := handlertest.NewFromConfig(t, activeConfig, Methods())
	after, err := conf.Parse("new.toml", []byte(edited("n[1-3]", "n[1-4]").Source))
	if err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	p := preview{snap: c.Snapshot(), after: after}
	if err := p.compute(ctx); !errors.Is(err, context.Canceled) || p.before != nil {
		t.Errorf("got error %v and changes %q, want no work", err, p.changes)
	}
}

func BenchmarkConfigure_OneLineOfTenThousandTables(b *testing.B) {
	text := inventoryConfig(10000)
	c := handlertest.NewFromConfig(b, text, Methods())
	for i := 0; b.Loop(); i++ {
		request := &api.ConfigureRequest{Source: strings.Replace(text, "63000", fmt.Sprint(70000+i), 1), Commit: true}
		if err := c.Call(b, 0, api.MethodConfigure, request, new(api.ConfigureReply)); err != nil {
			b.Fatal(err)
		}
	}
}
