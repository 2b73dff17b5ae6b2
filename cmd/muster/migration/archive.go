// Package migration implements muster migrate, which exports a Slurm cluster to an archive, imports
// the archive, and compares the result with Slurm's figures.
//
// The archive is a ZIP file with what Slurm's commands printed, and is interpreted only by the import:
//
//	manifest.json   see Manifest
//	config/PATH     Slurm's configuration files, without passwords
//	tables/NAME     a header and rows of Go string literals, separated by tabs
//	history/START   the output of sacct for the jobs that ended in one period
package migration

import (
	"archive/zip"
	"compress/flate"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"muster/accounting"
	"muster/slurm/sacctfile"
)

const (
	archiveFormat = 1
	maxEntryBytes = 256 << 20 // of an entry that is read into memory, which history is not
	manifestName  = "manifest.json"
	configPrefix  = "config/"
	tablePrefix   = "tables/"
	// HistoryPrefix starts the names of the entries that hold sacct output. They are imported in the
	// order of their names.
	HistoryPrefix = "history/"
)

// Manifest describes an archive.
type Manifest struct {
	Format  int       `json:"format"`
	Cluster string    `json:"cluster"`
	Time    time.Time `json:"time"`    // of the usage figures, and the end of the history
	Omitted []string  `json:"omitted"` // what the export left out
	Entries []string  `json:"entries"` // the names of all other entries
}

// Row is one row of a table, keyed by the lower-case names of its columns.
type Row = map[string]string

// Writer writes an archive.
type Writer struct {
	zip   *zip.Writer
	names []string
}

// NewWriter returns a Writer that writes to w.
func NewWriter(w io.Writer) *Writer {
	z := zip.NewWriter(w)
	z.RegisterCompressor(zip.Deflate, func(w io.Writer) (io.WriteCloser, error) { return flate.NewWriter(w, flate.BestSpeed) })
	return &Writer{zip: z}
}

// Add adds an entry with the contents of r.
func (w *Writer) Add(name string, r io.Reader) error {
	entry, err := w.create(name)
	if err == nil {
		_, err = io.Copy(entry, r)
	}
	return err
}

func (w *Writer) create(name string) (io.Writer, error) {
	header := &zip.FileHeader{Name: name, Method: zip.Deflate, Modified: time.Now()}
	header.SetMode(0o600)
	w.names = append(w.names, name)
	return w.zip.CreateHeader(header)
}

// AddTable adds a table.
func (w *Writer) AddTable(name string, rows []Row) error {
	all := Row{}
	for _, r := range rows {
		for column := range r {
			all[column] = column
		}
	}
	columns := slices.Sorted(maps.Keys(all))
	var text strings.Builder
	for _, r := range slices.Concat([]Row{all}, rows) {
		values := make([]string, len(columns))
		for i, column := range columns {
			values[i] = strconv.Quote(r[column])
		}
		text.WriteString(strings.Join(values, "\t") + "\n")
	}
	return w.Add(tablePrefix+name, strings.NewReader(text.String()))
}

// Close completes the archive.
func (w *Writer) Close(m Manifest) error {
	m.Format = archiveFormat
	m.Entries = w.names
	text, err := json.MarshalIndent(m, "", "  ")
	if err != nil {
		return err
	}
	return errors.Join(w.Add(manifestName, strings.NewReader(string(text))), w.zip.Close())
}

// archive is an open archive whose checksums are correct.
type archive struct {
	*zip.ReadCloser
	Manifest
	tables   map[string][]Row // a table that was not exported is nil
	progress io.Writer        // shows how far the history has been read
}

// openArchive reads the whole archive once, so that a damaged one is refused before it is used.
func openArchive(path string, progress io.Writer) (*archive, error) {
	z, err := zip.OpenReader(path)
	if _, ok := errors.AsType[*fs.PathError](err); ok {
		return nil, err
	}
	a := &archive{ReadCloser: z, tables: map[string][]Row{}, progress: progress}
	if err == nil {
		if err = a.load(); err != nil {
			z.Close()
		}
	}
	if err != nil {
		return nil, fmt.Errorf("%s is truncated, damaged or not an archive of muster migrate export (%w); copy or export it again", path, err)
	}
	return a, nil
}

func (a *archive) load() error {
	a.File = slices.DeleteFunc(a.File, func(f *zip.File) bool { return f.Mode().IsDir() }) // added by zip -r
	found := map[string]bool{}
	for _, f := range a.File {
		found[f.Name] = true
		if err := readEntry(f, func(r io.Reader) error { return a.loadEntry(f, r) }); err != nil {
			return err
		}
	}
	if a.Format != archiveFormat {
		return fmt.Errorf("its format is %d, not %d", a.Format, archiveFormat)
	}
	for _, name := range a.Entries {
		if !found[name] {
			return fmt.Errorf("%s is missing", name)
		}
	}
	if err := a.eachJob("checking", func(*sacctfile.Reader, []string) error { return nil }); err != nil {
		return err
	}
	return errors.Join(checkTree(a.tables["associations"]), checkTree(a.tables["limits"]))
}

func (a *archive) loadEntry(f *zip.File, r io.Reader) error {
	if strings.HasPrefix(f.Name, HistoryPrefix) {
		return nil // eachJob streams it
	}
	if f.UncompressedSize64 > maxEntryBytes { // r fails if the entry is longer than it claims
		return fmt.Errorf("larger than %d MiB", maxEntryBytes>>20)
	}
	text, err := io.ReadAll(r)
	table, isTable := strings.CutPrefix(f.Name, tablePrefix)
	switch {
	case err != nil:
	case isTable:
		a.tables[table], err = parseTable(string(text))
	case f.Name == manifestName:
		err = json.Unmarshal(text, &a.Manifest)
	}
	return err
}

// checkTree returns an error unless every association descends from the root account.
func checkTree(associations []Row) error {
	parents := map[string]string{}
	for _, r := range associations {
		if r["user"] != "" {
			continue
		}
		if _, ok := parents[r["account"]]; ok {
			return fmt.Errorf("account %q appears twice", r["account"])
		}
		parents[r["account"]] = r["parentname"]
	}
	for _, r := range associations {
		for above, depth := r["account"], 0; above != accounting.RootAccount; above, depth = parents[above], depth+1 {
			if depth > len(parents) {
				return fmt.Errorf("%s is not below the root account", associationKey(r))
			}
		}
	}
	return nil
}

// entries returns the entries whose names start with prefix, sorted by name.
func (a *archive) entries(prefix string) []*zip.File {
	list := slices.DeleteFunc(slices.Clone(a.File), func(f *zip.File) bool { return !strings.HasPrefix(f.Name, prefix) })
	slices.SortFunc(list, func(x, y *zip.File) int { return strings.Compare(x.Name, y.Name) })
	return list
}

func readEntry(f *zip.File, read func(io.Reader) error) error {
	r, err := f.Open()
	if err == nil {
		defer r.Close()
		err = read(r)
	}
	if err != nil {
		return fmt.Errorf("%s: %w", f.Name, err)
	}
	return nil
}

func parseTable(text string) ([]Row, error) {
	rows := []Row{}
	var columns []string
	for line := range strings.Lines(text) {
		values := strings.FieldsFunc(line, func(r rune) bool { return r == '\t' || r == '\n' })
		for i := range values {
			var err error
			if values[i], err = strconv.Unquote(values[i]); err != nil {
				return nil, err
			}
		}
		if columns == nil {
			columns = values
			continue
		}
		if len(values) != len(columns) {
			return nil, errors.New("a row does not match the header")
		}
		r := Row{}
		for i, value := range values {
			if value != "" {
				r[columns[i]] = value
			}
		}
		rows = append(rows, r)
	}
	return rows, nil
}
