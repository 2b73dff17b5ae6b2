package accounts

import (
	"errors"
	"fmt"
	"io/fs"
	"strings"

	"muster/api"
	"muster/cmd/slurm/cli"
	"muster/internal/sharedpath"
	"muster/internal/textfile"
	"muster/slurm/dumpfile"
)

// dumpFileHeader is the comment at the top of a dump file.
const dumpFileHeader = `# The accounts, users and QOS of a cluster, written by sacctmgr dump and read by sacctmgr load.
# Each line is KIND - 'NAME', followed by colon-separated options. sacctmgr load keeps what is omitted; muster accounts apply removes it.
# QOS lines come first, then the Cluster line. Parent - 'ACCOUNT' sets the parent account of the lines that follow.
# Account - 'NAME' creates an account, and User - 'NAME' adds a user to the parent account.
`

// parseDumpArgs splits the arguments of dump and load into file=, cluster= and the rest.
func parseDumpArgs(list []string) (file, cluster string, others []string) {
	for _, w := range list {
		key, value, ok := strings.Cut(w, "=")
		value = strings.Trim(value, `"'`)
		key = strings.ToLower(key)
		switch {
		case ok && strings.HasPrefix("file", key):
			file = value
		case ok && len(key) > 1 && strings.HasPrefix("clusters", key):
			cluster = value
		default:
			others = append(others, w)
		}
	}
	return file, cluster, others
}

// runDump implements "sacctmgr dump", which writes all accounts, users and QOS to a file.
func runDump(in *cli.Invocation, list []string) int {
	file, cluster, others := parseDumpArgs(list)
	if cluster == "" && len(others) > 0 {
		cluster = others[0]
		others = others[1:]
	}
	switch {
	case len(others) > 0:
		fmt.Fprintf(in.Stderr, " Unknown option: %s\n", others[0])
		return 1
	case cluster == "":
		fmt.Fprintln(in.Stderr, " We need a cluster to dump.")
		return 1
	}
	if code := in.VerifyClusters(cluster); code != 0 {
		return code
	}
	records, code := in.FetchAccounting(api.AccountingListQuery{Kinds: api.ListDump})
	if code != 0 {
		return code
	}
	if file == "" {
		file = "./" + cluster + ".cfg"
		fmt.Fprintf(in.Stdout, " No filename given, using %s.\n", file)
	}
	if err := sharedpath.WriteFile(file, []byte(dumpFileHeader+records.Dump), 0o666); err != nil {
		in.Errorf("the dump is incomplete: %v", err)
		return 1
	}
	return 0
}

// runLoad implements "sacctmgr load".
func runLoad(in *cli.Invocation, list []string, o *tableOptions) int {
	if o.has("readonly") {
		in.Errorf("Can't run this command in readonly mode.")
		return 1
	}
	file, cluster, others := parseDumpArgs(list)
	req := &api.AccountingChange{Verb: "load", Entity: "tree"}
	if cluster != "" {
		req.Names = []string{"cluster=" + strings.ToLower(cluster)}
	}
	for _, w := range others {
		switch word := strings.ToLower(w); {
		case word == api.LoadClean, strings.HasPrefix(word, api.LoadClean+"="), word == api.LoadForce && file != "":
			req.Names = append(req.Names, word)
		case file == "":
			file = w
		default:
			fmt.Fprintf(in.Stderr, " Unknown option: %s\n", w)
			return 1
		}
	}
	if file == "" {
		fmt.Fprintln(in.Stderr, " No filename given, specify one with file=''")
		return 1
	}
	var err error
	if req.Text, err = readDumpFile(file); err != nil {
		fmt.Fprintf(in.Stderr, " Unable to read %q: %v\n", file, err)
		return 1
	}
	return commitChange(in, req, o)
}

func readDumpFile(name string) (string, error) {
	b, err := textfile.ReadFile(name, dumpfile.MaxBytes)
	if e, ok := errors.AsType[*fs.PathError](err); ok {
		err = e.Err
	}
	return string(b), err
}
