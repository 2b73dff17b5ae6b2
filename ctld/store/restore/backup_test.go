package restore

import (
	"bytes"
	"compress/gzip"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"pgregory.net/rapid"

	"muster/api"
	"muster/api/identity"
	"muster/ctld/store"
	"muster/internal/version"
	"muster/internal/wire"
	"muster/state"
)

// writeBackup returns a backup of the given parts. If incomplete is set, the checksum is omitted.
func writeBackup(t rapid.TB, incomplete bool, parts ...*api.BackupPart) []byte {
	var b bytes.Buffer
	w, err := NewWriter(&b)
	for _, p := range parts {
		if err == nil {
			err = w.Add(wire.Encode(nil, p))
		}
	}
	if err == nil && incomplete {
		err = w.zip.Close()
	} else if err == nil {
		err = w.Close()
	}
	if err != nil {
		t.Fatal(err)
	}
	return b.Bytes()
}

// A backup round-trips, and any flipped bit or truncation of its uncompressed contents is
// detected.
func TestRead_DetectsCorruption(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		var parts []*api.BackupPart
		for i := range rapid.IntRange(0, 5).Draw(t, "parts") {
			parts = append(parts, &api.BackupPart{Kind: api.BackupState, First: uint64(i),
				Data: rapid.SliceOfN(rapid.Byte(), 1, 40).Draw(t, "data")})
		}
		file := writeBackup(t, false, parts...)
		var got []*api.BackupPart
		keep := func(p *api.BackupPart) error {
			got = append(got, p)
			return nil
		}
		if err := Read(t.Context(), bytes.NewReader(file), keep); err != nil {
			t.Fatal(err)
		}
		same := func(a, b *api.BackupPart) bool { return a.First == b.First && bytes.Equal(a.Data, b.Data) }
		if !slices.EqualFunc(parts, got, same) {
			t.Fatalf("read %d parts, wrote %d", len(got), len(parts))
		}
		zip, err := gzip.NewReader(bytes.NewReader(file))
		if err != nil {
			t.Fatal(err)
		}
		inside, err := io.ReadAll(zip)
		if err != nil {
			t.Fatal(err)
		}
		at := rapid.IntRange(0, len(inside)-1).Draw(t, "at")
		bad := inside[:at]
		if rapid.Bool().Draw(t, "flip") {
			bad = bytes.Clone(inside)
			bad[at] ^= 1 << rapid.IntRange(0, 7).Draw(t, "bit")
		}
		var b bytes.Buffer
		w := gzip.NewWriter(&b)
		w.Write(bad) // in memory, cannot fail
		w.Close()
		if err := Read(t.Context(), &b, func(*api.BackupPart) error { return nil }); err == nil {
			t.Fatalf("corruption at byte %d of %d was not detected", at, len(inside))
		}
	})
}

// A failed restore leaves no files behind, whatever is wrong with the backup.
func TestRestore_CleansUpOnError(t *testing.T) {
	const file = "name = \"test\"\n[[controller]]\nname = \"c1\"\n[[node]]\nnames = \"n1\"\ncpus = 1\nmemory = \"100M\"\n"
	head := &api.BackupPart{Kind: api.BackupHead, Version: version.Newest, Name: "test", First: 7, Data: []byte(file)}
	state := &api.BackupPart{Kind: api.BackupState, Data: []byte("no snapshot")}
	for name, c := range map[string]struct {
		backup []byte
		as     string
		want   string
	}{
		"not a backup":           {[]byte("hello"), "c1", "not a backup"},
		"empty":                  {writeBackup(t, false), "c1", "empty"},
		"incomplete":             {writeBackup(t, true, head), "c1", "incomplete"},
		"no header":              {writeBackup(t, false, state), "c1", "begin"},
		"unknown controller":     {writeBackup(t, false, head), "c9", "c9"},
		"invalid state snapshot": {writeBackup(t, false, head, state), "c1", "snapshot"},
		"unknown part":           {writeBackup(t, false, head, &api.BackupPart{Kind: "moon"}), "c1", "moon"},
		"a gap in the ledger":    {writeBackup(t, false, head, &api.BackupPart{Kind: api.BackupLedger, First: 9, List: []api.BackupRecord{{Data: []byte("x")}}}), "c1", ""},
		"path traversal":         {writeBackup(t, true, head, &api.BackupPart{Kind: api.BackupFile, Name: "../../evil", Data: []byte("x")}), "c1", "incomplete"},
	} {
		t.Run(name, func(t *testing.T) {
			parent := t.TempDir()
			_, err := Restore(t.Context(), bytes.NewReader(c.backup), restoreInto(filepath.Join(parent, "new"), c.as))
			if err == nil || !strings.Contains(err.Error(), c.want) {
				t.Errorf("error %v, want one with %q", err, c.want)
			}
			if left, _ := os.ReadDir(parent); len(left) > 0 {
				t.Errorf("left behind: %v", left)
			}
			if _, err := os.Lstat(filepath.Join(filepath.Dir(parent), "evil")); err == nil {
				t.Error("a file was written outside of the directory")
			}
		})
	}
}

func restoreInto(dir, name string) RestoreOptions {
	return RestoreOptions{Name: name, Data: filepath.Join(dir, "data"), Config: filepath.Join(dir, "cluster.toml"),
		Certs: filepath.Join(dir, "certs"), Log: slog.New(slog.DiscardHandler)}
}

// A restore keeps the host's own certificate and cluster file, and never overwrites data.
func TestRestore_OntoInstalledHost(t *testing.T) {
	dir := t.TempDir()
	opts := restoreInto(dir, "c1")
	data := opts.Data
	opts.Data = "" // the cluster file names it
	opts.NextJob = 777
	ca, err := identity.NewAuthority("test", time.Now())
	if err != nil {
		t.Fatal(err)
	}
	if err := errors.Join(os.Mkdir(opts.Certs, 0o700), ca.Save(opts.Certs), ca.Issue(opts.Certs, identity.Controller, "c1", time.Now()),
		os.WriteFile(opts.Config, []byte("old"), 0o644), os.Mkdir(data, 0o700)); err != nil {
		t.Fatal(err)
	}
	read := func(path ...string) []byte {
		b, err := os.ReadFile(filepath.Join(path...))
		if err != nil {
			t.Fatal(err)
		}
		return b
	}
	key := read(opts.Certs, "key.pem")
	var snapshot bytes.Buffer
	if err := state.New().Snapshot().WriteSnapshot(&snapshot); err != nil {
		t.Fatal(err)
	}
	file := fmt.Sprintf("name = \"test\"\n[[controller]]\nname = \"c1\"\ndata_dir = %q\n[[node]]\nnames = \"n1\"\ncpus = 1\nmemory = \"100M\"\n", data)
	backup := writeBackup(t, false,
		&api.BackupPart{Kind: api.BackupHead, Version: version.Newest, Name: "test", Data: []byte(file)},
		&api.BackupPart{Kind: api.BackupState, Data: snapshot.Bytes()},
		&api.BackupPart{Kind: api.BackupFile, Name: caCertFile, Data: read(opts.Certs, caCertFile)},
		&api.BackupPart{Kind: api.BackupFile, Name: caKeyFile, Data: read(opts.Certs, caKeyFile)})
	r, err := Restore(t.Context(), bytes.NewReader(backup), opts)
	if err != nil {
		t.Fatal(err)
	}
	if r.NextJob != 777 || string(read(opts.Config)) != file || string(read(r.OldConfig)) != "old" || !bytes.Equal(read(opts.Certs, "key.pem"), key) {
		t.Errorf("wrong next job ID, cluster file or key: %+v", r)
	}
	if _, err := Restore(t.Context(), bytes.NewReader(backup), opts); err == nil || !strings.Contains(err.Error(), "already exists") {
		t.Errorf("restoring onto existing data: error %v", err)
	}
	if _, name, err := store.Owner(data); name != "c1" {
		t.Errorf("the data directory belongs to %q (%v), want c1", name, err)
	}
}

func TestVerify_FindsWhatRestoreWouldReject(t *testing.T) {
	const file = "name = \"test\"\n[[controller]]\nname = \"c1\"\n[[node]]\nnames = \"n1\"\ncpus = 1\nmemory = \"100M\"\n"
	var snapshot bytes.Buffer
	if err := state.New().Snapshot().WriteSnapshot(&snapshot); err != nil {
		t.Fatal(err)
	}
	head := &api.BackupPart{Kind: api.BackupHead, Version: version.Newest, Data: []byte(file)}
	newerHead := &api.BackupPart{Kind: api.BackupHead, Version: version.Newest + 1, Data: []byte("new_key = 1")}
	whole := &api.BackupPart{Kind: api.BackupState, Data: snapshot.Bytes()}
	certs := t.TempDir()
	ca, err := identity.NewAuthority("test", time.Now())
	if err != nil {
		t.Fatal(err)
	}
	saveErr := ca.Save(certs)
	certPEM, certErr := os.ReadFile(filepath.Join(certs, caCertFile))
	keyPEM, keyErr := os.ReadFile(filepath.Join(certs, caKeyFile))
	if err := errors.Join(saveErr, certErr, keyErr); err != nil {
		t.Fatal(err)
	}
	cert := &api.BackupPart{Kind: api.BackupFile, Name: caCertFile, Data: certPEM}
	for want, parts := range map[string][]*api.BackupPart{
		"ca-key.pem is damaged":           {head, whole, cert, {Kind: api.BackupFile, Name: caKeyFile, Data: keyPEM[:100]}},
		"":                                {head, whole, cert, {Kind: api.BackupFile, Name: caKeyFile, Data: keyPEM}},
		newerHead.Version.Check().Error(): {newerHead, whole},
		"history record 7":                {head, {Kind: api.BackupLedger, First: 7, List: []api.BackupRecord{{Data: []byte{0xff}}}}, whole},
		"snapshot is corrupt":             {head, {Kind: api.BackupState, Data: whole.Data[:len(whole.Data)-1]}},
		"bad magic number":                {head},
	} {
		err := Verify(t.Context(), bytes.NewReader(writeBackup(t, false, parts...)))
		if (err == nil) != (want == "") || err != nil && !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want %q", err, want)
		}
	}
}
