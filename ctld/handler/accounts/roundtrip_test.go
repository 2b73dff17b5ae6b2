package accounts

import (
	"bytes"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"muster/api"
	"muster/internal/wire"
	"muster/test/framework/handlertest"
)

// registryGenerator makes random changes to a registry, as an administrator would with sacctmgr.
type registryGenerator struct {
	*rand.Rand
	t    *testing.T
	core *handlertest.Core
}

func (g *registryGenerator) oneOf(values ...string) string { return values[g.IntN(len(values))] }

func (g *registryGenerator) count() string {
	return g.oneOf("0", "1", "-1", fmt.Sprint(g.IntN(1_000_000)))
}

func (g *registryGenerator) tres() string {
	memory := g.oneOf("0", "1536G", "1.5T", "1049088", "1025G", "2P", fmt.Sprint(g.IntN(1<<30)), fmt.Sprint(512*g.IntN(1<<22)))
	items := []string{"mem=" + memory, "cpu=" + g.count(), "gres/gpu=" + g.count(), "gres/gpu:h100=" + g.count(), "node=" + g.count()}
	return strings.Join(items[:1+g.IntN(len(items))], ",")
}

func (g *registryGenerator) wall() string {
	return g.oneOf("0", "90", "1-00:00:00", "-1", "365-00:00:00")
}

func (g *registryGenerator) text() string {
	return g.oneOf("plain", "Two Words", "it's", `a "b" c`, `it's "both"`, "a''b", "a:b=c,d", "#1 - x", "größe `x`", `back\slash`, "gres/gpu:x")
}

// pairs returns about half of the named settings with random values.
func (g *registryGenerator) pairs(names string, value func() string) (list []api.Pair) {
	for name := range strings.FieldsSeq(names) {
		if g.IntN(2) == 0 {
			list = append(list, api.Pair{Name: name, Value: value()})
		}
	}
	return list
}

func (g *registryGenerator) choices(name string, values ...string) []api.Pair {
	return g.pairs(name, func() string { return g.oneOf(values...) })
}

func (g *registryGenerator) limits() []api.Pair {
	return slices.Concat(
		g.pairs("grpjobs grpsubmitjobs grpjobsaccrue minpriothreshold", g.count), g.pairs("maxwall grpwall", g.wall),
		g.pairs("grptres grptresmins grptresrunmins maxtres maxtresmins maxtrespernode", g.tres),
	)
}

func (g *registryGenerator) association() []api.Pair {
	return slices.Concat(
		g.limits(), g.pairs("maxjobs maxsubmitjobs maxjobsaccrue priority", g.count), g.pairs("comment", g.text),
		g.choices("fairshare", "0", "7", "parent"), g.choices("qos", "normal", "normal,q0", "normal,q0,q1"),
	)
}

func (g *registryGenerator) add(entity, name string, settings ...[]api.Pair) {
	g.t.Helper()
	request := &api.AccountingChange{Verb: "add", Entity: entity, Names: []string{name}, Set: slices.Concat(settings...), Commit: true}
	if err := g.core.Call(g.t, 0, api.MethodAccountingChange, request, &api.AccountingChangeReply{}); err != nil {
		g.t.Fatalf("add %s %s %v: %v", entity, name, request.Set, err)
	}
}

func (g *registryGenerator) populate() {
	for _, name := range []string{"q0", "q1"} {
		g.add("qos", name, g.limits(), g.pairs("description", g.text),
			g.pairs("maxjobspu maxjobspa maxsubmitjobspu maxsubmitjobspa maxjobsaccruepu maxjobsaccruepa", g.count),
			g.pairs("maxtrespu maxtrespa mintres maxtresrunminspu maxtresrunminspa", g.tres),
			g.choices("priority gracetime preemptexempttime", "0", "1", "300"), g.choices("usagefactor limitfactor usagethreshold", "0", "0.125", "2.5"),
			g.choices("flags", "DenyOnLimit", "NoDecay,OverPartQOS"), g.choices("preempt", "normal"), g.choices("preemptmode", "requeue", "within,cancel", "cluster"))
	}
	accounts := []string{"root"}
	for _, name := range []string{"a0", "a-1", "a.2"} {
		g.add("account", name, g.association(), g.pairs("description organization", g.text), g.choices("parent", accounts...), g.choices("flags", "UsersAreCoords"))
		accounts = append(accounts, name)
	}
	for _, name := range []string{"ann", "bob"} {
		g.add("user", name, []api.Pair{{Name: "account", Value: "a0"}}, g.association(), g.choices("adminlevel", "operator", "admin"), g.choices("wckeys", "k", "k,l"))
		g.add("user", name, []api.Pair{{Name: "account", Value: g.oneOf(accounts[2:]...)}}, g.association(), g.choices("partition", "debug"))
	}
	mustChange(g.t, g.core, "add coordinator account="+g.oneOf(accounts[1:]...)+" names=bob")
}

// encodeAll returns the canonical encoding of records.
func encodeAll[M wire.Message](records []M) (b []byte) {
	for _, m := range records {
		b = append(b, wire.Encode(nil, m)...)
	}
	return b
}

// Loading a dump into an empty cluster restores every record exactly.
func TestDumpAndLoad_LoseNothing(t *testing.T) {
	for seed := range uint64(60) {
		g := &registryGenerator{Rand: rand.New(rand.NewPCG(seed, 0)), t: t, core: newCore(t)}
		g.populate()
		text := dump(g.core)
		restored := newCore(t)
		if _, err := load(t, restored, 0, text); err != nil {
			t.Fatalf("seed %d: %v\n%s", seed, err, text)
		}
		want, got := g.core.Snapshot().Registry(), restored.Snapshot().Registry()
		for kind, isSame := range map[string]bool{
			"QOS":          bytes.Equal(encodeAll(got.QOS), encodeAll(want.QOS)),
			"accounts":     bytes.Equal(encodeAll(got.Accounts), encodeAll(want.Accounts)),
			"users":        bytes.Equal(encodeAll(got.Users), encodeAll(want.Users)),
			"associations": bytes.Equal(encodeAll(got.Assocs), encodeAll(want.Assocs)),
		} {
			if !isSame {
				t.Fatalf("seed %d: the %s differ after loading\n%s\nwhich gave\n%s", seed, kind, text, dump(restored))
			}
		}
	}
}
