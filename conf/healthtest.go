package conf

import (
	"path/filepath"
	"slices"
	"strings"

	"muster/health"
	"muster/job"
)

// maxHealthTests bounds the [[health.test]] tables, because every node stores a result of each.
const maxHealthTests = 32

type healthTestTable struct {
	Test    health.Test
	Program string   `toml:"program" doc:"Absolute path of the program on the nodes. It passes by exiting with status 0, and may end its output with a line such as \"result: 24.6 GB/s\". Required."`
	Args    []string `toml:"args" doc:"Arguments of the program."`
	Nodes   string   `toml:"nodes" default:"ALL" doc:"Host list of the nodes that the test applies to, or ALL."`
}

// buildHealthTests builds the tests. The nodes must have been built.
func (b *builder) buildHealthTests() {
	c := &b.file.Cluster.Health
	for i := range b.schema.HealthTests {
		path := tablePath("health.test", i)
		if i == maxHealthTests {
			b.fail(path, "there are more than %d health tests; combine some in one program", maxHealthTests)
			return
		}
		name := b.schema.HealthTests[i].Test.Name
		if b.checkName(path, "health test", name) && b.define(path, "health test", name) {
			c.Tests = append(c.Tests, b.healthTest(path, &b.schema.HealthTests[i]))
		}
	}
}

func (b *builder) healthTest(path string, t *healthTestTable) health.Test {
	test := t.Test
	test.Program = append([]string{t.Program}, t.Args...)
	if !filepath.IsAbs(t.Program) {
		b.fail(path+".program", "health test %s: program must be an absolute path; put its arguments in args", test.Name)
	}
	if strings.Contains(strings.Join(test.Program, ""), "\x00") {
		b.fail(path+".program", "health test %s: program and args must not contain a NUL character", test.Name)
	}
	if test.Limit == job.Unlimited {
		b.fail(path+".time_limit", "time_limit: a health test needs a finite limit, such as 10 minutes")
	}
	if health.IsBuiltinName(test.Name) {
		b.fail(path+".name", "health test %s: the name is reserved for the built-in test; choose another", test.Name)
	}
	if test.User == "" {
		b.fail(path+".user", "user: want a user name; omit the key to run the test as root")
	}
	if !strings.EqualFold(t.Nodes, "ALL") {
		test.Nodes = b.healthTestNodes(path, t)
	}
	if test.Pair && len(test.Nodes) == 1 {
		b.fail(path+".nodes", "nodes: a test with pair = true needs at least two nodes")
	}
	return test
}

// healthTestNodes returns the sorted names of a test's nodes.
func (b *builder) healthTestNodes(path string, t *healthTestTable) []string {
	if t.Nodes == "" {
		b.fail(path+".nodes", "nodes: want a host list or ALL")
	}
	names := b.expand(path, "nodes", t.Nodes)
	b.checkNodeNames(path, names)
	return slices.Compact(slices.Sorted(slices.Values(names)))
}
