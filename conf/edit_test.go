package conf

import (
	"slices"
	"strings"
	"testing"
)

const editedFile = `name = "lab"

[[controller]]
name = "c1"
addresses = [
  "c1",
]
port = 7000 # comment

# The nodes.
[[node]]
names = "n1"
cpus = 1
memory = 100

[policy]
`

func parseEdited(t *testing.T, text string) *File {
	t.Helper()
	file, err := Parse("edited", []byte(text))
	if err != nil {
		t.Fatalf("%v\n%s", err, text)
	}
	return file
}

func TestWithJoinedControllers(t *testing.T) {
	text := editedFile
	var joined []Daemon
	for i, wantVoters := range []int{1, 3, 3, 5} {
		joined = append(joined, Daemon{Name: "j" + string(rune('a'+i)), Port: 7000, HTTPPort: 8000})
		text = WithJoinedControllers(text, joined)
		file := parseEdited(t, text)
		voters := slices.DeleteFunc(slices.Clone(file.Controllers), func(d Daemon) bool { return !d.Voter })
		if len(voters) != wantVoters || len(file.JoinedControllers()) != i+1 {
			t.Errorf("got %d voters and %d joined controllers, want %d and %d:\n%s", len(voters), len(file.JoinedControllers()), wantVoters, i+1, text)
		}
		if !strings.HasSuffix(text, editedFile[strings.Index(editedFile, "# The nodes."):]) {
			t.Errorf("the other tables changed:\n%s", text)
		}
		if got := CopyJoinedControllers(editedFile, text); got != text {
			t.Errorf("copying the controllers to the original gives:\n%s\nwant:\n%s", got, text)
		}
	}
	if got := WithJoinedControllers(text, nil); got != editedFile {
		t.Errorf("removing the joined controllers gives:\n%s", got)
	}
}

func TestEdits(t *testing.T) {
	text := SetString(editedFile, "name", "other")
	text = SetString(text, "user", "muster")
	text = SetPort(text, "controller", "port", 7817)
	text = SetPort(text, "node", "port", 7818)
	file := parseEdited(t, text)
	if file.Cluster.Name != "other" || file.User != "muster" || file.Controllers[0].Port != 7817 || file.Nodes[0].Port != 7818 {
		t.Errorf("edits are missing from:\n%s", text)
	}
	for _, source := range []string{editedFile, "name = \"lab\""} {
		file = parseEdited(t, WithOnlyController(source, Daemon{Name: "head"}))
		if len(file.Controllers) != 1 || file.Controllers[0].Name != "head" {
			t.Errorf("want only controller head in:\n%s", file.Cluster.Source)
		}
	}
}

func TestWithAdministrators(t *testing.T) {
	const node = "[[node]]\nnames = 'n1'\ncpus = 1\nmemory = 100"
	for text, want := range map[string][]string{
		node: {"me"},
		"[policy] # site\norder = 'slurm'\n" + node:                {"me"},
		node + "\n[policy]":                                        {"me"},
		"[policy]\nadministrators = [\n  'alice', # ]\n]\n" + node: {"alice", "me"},
		node + "\n[policy]\nadministrators = ['me', 'alice']":      {"me", "alice"},
		"policy = {order = 'slurm'}\n" + node:                      nil,
	} {
		given, err := Parse("given", []byte(text))
		if err != nil {
			t.Fatal(err)
		}
		edited, err := given.WithAdministrators([]string{"me"})
		if (err != nil) != (want == nil) {
			t.Errorf("%q: got the error %v, want the administrators %v", text, err, want)
		}
		if err != nil {
			continue
		}
		file, err := Parse("edited", []byte(edited))
		if err != nil {
			t.Fatal(err)
		}
		policy := &file.Cluster.Policy
		if !slices.Equal(policy.Permissions.Administrators, want) || policy.Order != given.Cluster.Policy.Order || len(file.Cluster.Nodes) != 1 {
			t.Errorf("want the administrators %v and no other change:\n%s", want, edited)
		}
	}
}
